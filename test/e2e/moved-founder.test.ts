/** A founder moves to another address, which only its own nodes file has. */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';

import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { temporaryFolder } from '../support/frontends/stored-node.ts';
import { until } from '../support/wait.ts';
import { ServeProcess } from './serve-process.ts';

async function untilRingHas(node: string, address: string): Promise<void> {
  const readRing = async (): Promise<string> => await (await fetch(`http://${node}/ring`)).text();
  const hasAddress = async (): Promise<boolean> => (await readRing().catch(String)).includes(`"${address}"`);
  await until(hasAddress, `${node} hands out ${address}`);
}

test("a joined node hands out a founder's new address", async (t) => {
  const folder = await temporaryFolder(t);
  const [former = '', moved = '', joined = ''] = (await findFreePorts(3)).map((port) => `127.0.0.1:${port}`);
  const config = join(folder, 'nodes.json');
  const serve = (id: string, ...options: readonly string[]): ServeProcess =>
    new ServeProcess(['serve', '--id', id, '--data-dir', join(folder, id), ...options]);
  for (const addr of [former, moved]) {
    await writeFile(config, JSON.stringify({ n: 1, r: 1, w: 1, nodes: [{ id: 'n1', addr }] }));
    await using nodes = new AsyncDisposableStack();
    nodes.use(serve('n1', '--config', config));
    await untilRingHas(addr, addr);
    nodes.use(serve('n2', '--listen', joined, '--join', former));
    await untilRingHas(joined, addr);
  }
});
