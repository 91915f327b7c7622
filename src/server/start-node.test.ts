import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';

import { isNodeId } from '../core/config.ts';
import { FileDisk } from '../platform/disk/file-disk.ts';
import { saveNodeState } from '../storage/node-files/node-state.ts';
import { startNode } from './start-node.ts';

const three = ['240.0.0.1:9001', '240.0.0.2:9001', '240.0.0.3:9001'];

/** The data directory of n2 in a cluster that these three founded. */
async function dataOfSecond(context: TestContext): Promise<string> {
  const data = await mkdtemp(join(tmpdir(), 'mini-dynamo-inside-'));
  context.after(() => rm(data, { recursive: true, force: true }));
  const nodes = three.map((addr, index) => ({ id: `n${index + 1}`, addr }));
  await writeFile(join(data, 'nodes.json'), JSON.stringify({ nodes }));
  const nodeId = 'n2';
  assert.ok(isNodeId(nodeId));
  await saveNodeState(new FileDisk({ root: data }), {
    nodeId,
    clusterName: 'mini-dynamo',
    partitions: 256,
    generation: 'abcdef',
    generationSince: 0,
    incarnation: 1,
    promisedUntilWallMs: 0,
    clockBoundWallMs: 0,
  });
  return data;
}

test('a list with other founders than the first one is refused', async (t) => {
  const data = await dataOfSecond(t);
  const longer = [...three, '240.0.0.4:9001'];
  await assert.rejects(startNode({ join: longer, data, addr: '240.0.0.2:9001' }), {
    code: 'CONFIG_INVALID',
    message: /^join has 4 addresses, but this cluster was created with 3\. Restore the original list/,
  });
});

test('a founder that comes back at another address is told to change the list', async (t) => {
  const data = await dataOfSecond(t);
  await assert.rejects(startNode({ join: three, data, addr: '240.0.0.9:9001' }), {
    code: 'CONFIG_INVALID',
    message:
      /belongs to n2, whose address is join\[1\], but this instance is at 240\.0\.0\.9:9001\. Set join\[1\] to/,
  });
});

test('an instance finds itself in the list only if exactly one address belongs to its machine', async (t) => {
  const data = await dataOfSecond(t);
  const here = ['127.0.0.1:9001', '127.0.0.1:9002', '127.0.0.1:9003'];
  for (const [list, amount] of [
    [three, 'no address'],
    [here, 'more than one address'],
  ] as const) {
    const message = new RegExp(`^${amount} in join belongs to this machine: set addr`);
    await assert.rejects(startNode({ join: list, data }), { code: 'CONFIG_INVALID', message });
  }
});

test('an address that others cannot reach is refused by its name', async (t) => {
  const data = await dataOfSecond(t);
  await assert.rejects(
    startNode({ join: ['240.0.0.1'], data }),
    /join\[0\] is "240\.0\.0\.1", but must be host:port/,
  );
  await assert.rejects(
    startNode({ join: three, data, addr: '0.0.0.0:9001' }),
    /^StoreError: addr is "0\.0\.0\.0:9001"/,
  );
});
