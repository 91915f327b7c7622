/** A cluster of one real node with a small heap, and with node-probe.ts preloaded. */

import { connect } from 'node:net';

import { chooseHeapOptions } from '../../src/program/semi-space.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { serveArgs, ServeProcess } from '../../test/e2e/serve-process.ts';
import { patientTiming } from '../../test/e2e/wait-timeout.ts';
import { multibulk } from './loads.ts';
import type { ProbeReport } from './node-probe.ts';

export interface SmallNode {
  readonly port: number;
  /** Rejects if the node has died. */
  report(): Promise<ProbeReport>;
}

/** Starts the node, passes it to `use` once it is ready, and then removes it. */
export async function withSmallNode(
  heapMebibytes: number,
  use: (node: SmallNode) => Promise<void>,
): Promise<void> {
  const settings = { n: 1, r: 1, w: 1, groups: ['{}'], durability: 'never', timing: patientTiming };
  const cluster = await TemporaryCluster.create({ nodes: 1, settings });
  try {
    await using node = new ServeProcess(serveArgs(cluster, 'n1'), {
      nodeOptions: [...chooseHeapOptions(1).flags, `--max-old-space-size=${heapMebibytes}`],
      probe: import.meta.resolve('./node-probe.ts'),
    });
    await cluster.waitUntilSettled();
    await use({ port: cluster.node('n1').address.port, report: () => node.askProbe() });
  } finally {
    await cluster.remove();
  }
}

/** Sends commands of ASCII words in one pipeline, on a new connection. Resolves to the first error, if there is one. */
export async function sendPipeline(
  { port }: SmallNode,
  commands: readonly (readonly string[])[],
): Promise<string | undefined> {
  const socket = connect(port, '127.0.0.1').setEncoding('latin1');
  socket.write([...commands, ['QUIT']].map(multibulk).join(''));
  let replies = '';
  socket.on('data', (more: string) => (replies += more)).on('error', () => undefined);
  await new Promise((resolve) => socket.on('close', resolve));
  return (
    /^-(.*)/m.exec(replies)?.[1] ??
    (replies.endsWith('+OK\r\n') ? undefined : 'the node has closed the connection')
  );
}
