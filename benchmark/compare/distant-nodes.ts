/** Starts three real nodes whose peer connections pass through a relay (delay-relay.ts). Clients reach the nodes without delay. */

import { join } from 'node:path';

import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { serveArgs } from '../../test/e2e/serve-process.ts';
import { fetchText, startServer, type RunningServer } from '../../test/support/servers/server-process.ts';

const nodeCount = 3;
const roundTripMs = 50;

/** Each node advertises a port of the relay as its `peerAddr`, and listens on another. So `up` cannot start them. */
export async function startDistantNodes(program: string, settings: object): Promise<RunningServer> {
  const ports = await findFreePorts(3 * nodeCount);
  const members = Array.from({ length: nodeCount }, (_, index) => {
    const [port, relayPort, peerPort] = ports.slice(3 * index);
    return {
      node: { id: `n${index + 1}`, addr: `127.0.0.1:${port}`, peerAddr: `127.0.0.1:${relayPort}` },
      peerListen: `127.0.0.1:${peerPort}`,
      route: `${relayPort}:${peerPort}`,
    };
  });
  const nodes = members.map(({ node }) => node);
  const cluster = await TemporaryCluster.create({ nodes: nodeCount, settings: { ...settings, nodes } });
  const urls = nodes.map(({ addr }) => new URL(`http://${addr}`));
  const relay = join(import.meta.dirname, 'delay-relay.ts');
  try {
    const server = await startServer({
      urls,
      program: process.execPath,
      processes: [
        [relay, String(roundTripMs / 2), ...members.map(({ route }) => route)],
        ...members.map(({ node, peerListen }) => [
          program,
          ...serveArgs(cluster, node.id),
          ...['--peer-listen', peerListen],
        ]),
      ],
      isReady: async () =>
        !(await Promise.all(urls.map((url) => fetchText(new URL('/cluster', url))))).includes(''),
      hint: 'are the ports of the distant nodes still free?',
    });
    return {
      urls,
      // The relay stands in for the network, so its CPU time does not count.
      pids: server.pids.slice(1),
      folder: cluster.local.dataRoot,
      stop: () => server.stop().then(() => cluster.remove()),
    };
  } catch (error) {
    await cluster.remove();
    throw error;
  }
}
