/**
 * A helper process for a test cluster. It kills the nodes after the test run, and simulates network partitions between them.
 *
 * Cleanup happens here because a killed test runner cannot clean up. However the runner exits, the IPC channel to this process closes,
 * which triggers the cleanup.
 *
 * Nodes reach each other through TCP proxies in this process, one for each direction, so simulating a partition needs no special
 * privileges. A cut link forwards nothing but keeps its connections open, as in a real partition. Restoring the link closes those
 * connections.
 */

import { rm } from 'node:fs/promises';
import { createServer, connect, type AddressInfo, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

import { killNode } from '../server/local-cluster/stop-process.ts';
import { openLocalCluster, findProcesses } from '../server/local-cluster/local-cluster.ts';

/** A one-way link: `from` connects to `to`. */
export interface Link {
  readonly from: string;
  readonly to: string;
  /** The port on which `to` listens for peers. */
  readonly port: number;
}

export type SidecarRequest =
  | { readonly kind: 'connect'; readonly links: readonly Link[] }
  /** Cuts every link between the two sides and restores all others. */
  | { readonly kind: 'partition'; readonly left: readonly string[]; readonly right: readonly string[] }
  /** Names the nodes to kill and the files to remove after the test run. */
  | {
      readonly kind: 'keep';
      readonly folder: string | undefined;
      readonly dataDir: string;
      readonly configs: readonly string[];
    };

/** The reply to a message. For `connect`, it lists the proxy port of each link, in request order. For other messages it is empty. */
export type SidecarReply = readonly number[];

/** The delay before the second search for node processes. It gives a node that is still starting time to write its pid file. */
const rescanDelayMs = 500;

class LinkProxy {
  readonly #link: Link;
  readonly #sockets = new Set<Socket>();
  #isCut = false;

  constructor(link: Link) {
    this.#link = link;
  }

  async listen(): Promise<number> {
    const server = createServer((socket) => this.#proxy(socket));
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject).listen({ host: '127.0.0.1', port: 0 }, resolve);
    });
    return (server.address() as AddressInfo).port;
  }

  partition(left: readonly string[], right: readonly string[]): void {
    const { from, to } = this.#link;
    const isCut = (left.includes(from) && right.includes(to)) || (left.includes(to) && right.includes(from));
    if (isCut === this.#isCut) return;
    this.#isCut = isCut;
    for (const socket of this.#sockets) {
      if (isCut) socket.unpipe().pause();
      else socket.destroy();
    }
  }

  #proxy(inbound: Socket): void {
    const outbound = connect({ host: '127.0.0.1', port: this.#link.port });
    for (const [socket, peer] of [
      [inbound, outbound],
      [outbound, inbound],
    ] as const) {
      this.#sockets.add(socket);
      socket.setNoDelay(true);
      socket.on('error', () => undefined);
      socket.once('close', () => {
        this.#sockets.delete(socket);
        peer.destroy();
      });
      if (!this.#isCut) socket.pipe(peer);
    }
  }
}

const proxies: LinkProxy[] = [];
let cleanupTarget: Extract<SidecarRequest, { readonly kind: 'keep' }> | undefined;

async function handleRequest(request: SidecarRequest): Promise<SidecarReply> {
  switch (request.kind) {
    case 'connect':
      for (const link of request.links) proxies.push(new LinkProxy(link));
      return await Promise.all(proxies.map((link) => link.listen()));
    case 'partition':
      for (const link of proxies) link.partition(request.left, request.right);
      return [];
    case 'keep':
      cleanupTarget = request;
      return [];
  }
}

async function cleanUp(): Promise<void> {
  if (cleanupTarget === undefined) return;
  const { folder, dataDir, configs } = cleanupTarget;
  const clusters = await Promise.all(configs.map((config) => openLocalCluster({ config, dataDir })));
  // Remove the config files first, so that any node that is still starting exits.
  await Promise.all(configs.map((config) => rm(config)));
  for (let pass = 0; pass < 2; pass++) {
    if (pass > 0) await sleep(rescanDelayMs);
    const lookups = clusters.flatMap((cluster) =>
      cluster.settings.nodes.map((node) => findProcesses(cluster, node)),
    );
    await killNode((await Promise.all(lookups)).flat());
  }
  if (folder !== undefined) await rm(folder, { recursive: true, force: true });
}

process.on('message', (message: SidecarRequest) => {
  void handleRequest(message).then((ports) => process.send?.(ports));
});
process.once('disconnect', () => {
  void cleanUp().finally(() => process.exit());
});
// Ignore terminal signals such as Ctrl-C, which also reach this process. It must outlive the test run to clean up.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => undefined);
