import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readdir } from 'node:fs/promises';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';

import {
  startStoredNode,
  temporaryFolder,
  type StoredNode,
} from '../../../test/support/frontends/stored-node.ts';
import { SystemClock } from '../../platform/system-clock.ts';
import { WritePause } from '../../node/replica/write-pause.ts';
import { callRoute } from '../../program/api-client/typed-request.ts';
import { takeBackup } from './take-backup.ts';

/** The node behind a link on which all bytes take this long, in each direction. */
async function withLatency(context: TestContext, node: StoredNode, delayMs: number): Promise<StoredNode> {
  const sockets = new Set<Socket>();
  const pass = (from: Socket, to: Socket): void => {
    sockets.add(from.setNoDelay());
    from.on('data', (part: Buffer) => setTimeout(() => to.write(part), delayMs));
    from.on('close', () => setTimeout(() => to.end(), delayMs)).on('error', () => undefined);
  };
  const server = createServer((client) => {
    const onward = connect(node.address.port, node.address.host);
    pass(client, onward);
    pass(onward, client);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  context.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return { ...node, address: { ...node.address, port: (server.address() as AddressInfo).port } };
}

function backUp(folder: string, nodes: readonly StoredNode[]): ReturnType<typeof takeBackup> {
  return takeBackup({ folder: join(folder, 'backup'), nodes, writeQuorum: 2, onNode: () => undefined });
}

test('a backup from 300 ms away marks all copies while all nodes pause their writes [slow]', async (context) => {
  const folder = await temporaryFolder(context);
  const holding = new Set<string>();
  const holdingAtLastMark = new Map<string, number>();
  const start = async (id: string): Promise<StoredNode> => {
    const hold = new WritePause();
    const node: StoredNode = await startStoredNode(context, {
      id,
      folder,
      operator: {
        pauseWrites: async (msMax) => {
          const release = await hold.begin(new SystemClock(), msMax);
          holding.add(id);
          return () => holding.delete(id) && release();
        },
        backup: (path, meet) =>
          node.store.backup(path, async (mark) => {
            await meet?.(() => {
              holdingAtLastMark.set(id, holding.size);
              mark();
            });
          }),
      },
    });
    return await withLatency(context, node, 150);
  };
  const nodes = [await start('n1'), await start('n2'), await start('n3')];
  assert.deepEqual((await backUp(folder, nodes)).missing, []);
  assert.deepEqual(Object.fromEntries(holdingAtLastMark), { n1: 3, n2: 3, n3: 3 });
  for (const { store } of nodes) await store.close();
});

test('the hold time doubles when nodes miss the common moment [slow]', async (context) => {
  const folder = await temporaryFolder(context);
  const given: number[] = [];
  const pauseWrites = (msMax: number): Promise<() => boolean> => {
    given.push(msMax);
    return Promise.resolve(() => given.length > 1);
  };
  const nodes = [
    await startStoredNode(context, { id: 'n1', folder, operator: { pauseWrites } }),
    await startStoredNode(context, { id: 'n2', folder }),
  ];
  await backUp(folder, nodes);
  const [first = 0] = given;
  assert.deepEqual(given, [first, Math.min(2 * first, 10_000)]);
  for (const { store } of nodes) await store.close();
});

test('the backup fails if a copy finishes before the common moment', async (context) => {
  const folder = await temporaryFolder(context);
  const early: StoredNode = await startStoredNode(context, {
    id: 'n1',
    folder,
    operator: { backup: (path) => early.store.backup(path) },
  });
  const nodes = [early, await startStoredNode(context, { id: 'n2', folder })];
  await assert.rejects(backUp(folder, nodes), /finished its copy before the others/);
  assert.deepEqual(await readdir(join(folder, 'backup')), []);
  for (const { store } of nodes) await store.close();
});

test('a refused backup does not abort the copy of another backup in progress', async (context) => {
  const folder = await temporaryFolder(context);
  const waiting = Promise.withResolvers<void>();
  const busy: StoredNode = await startStoredNode(context, {
    id: 'n1',
    folder,
    operator: {
      backup: (path, meet) =>
        busy.store.backup(path, async (mark) => void (await Promise.all([meet?.(mark), waiting.resolve()]))),
    },
  });
  const nodes = [busy, await startStoredNode(context, { id: 'n2', folder })];
  await callRoute(busy, 'POST /debug/backup', { query: { moment: 'common' } });
  await waiting.promise;
  await assert.rejects(backUp(folder, nodes), /^CommandFailure: n1 is busy with another backup/);
  assert.deepEqual(await callRoute(busy, 'POST /debug/backup/moment', { body: { to: 'meet' } }), {
    is: true,
  });
  await callRoute(busy, 'POST /debug/backup/moment', { body: { to: 'finish' } });
  for (const { store } of nodes) await store.close();
});
