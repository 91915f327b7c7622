import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';

import { MemoryNode, tooFewAnswered } from '../../test/support/frontends/memory-node.ts';
import type { Change } from '../replica/requests/change-request.ts';
import { carryOut, storeOf, type Outcome, type Store, type Way, type Work } from './carry-out.ts';

const key = Buffer.from('cart');
const put: Change = { kind: 'put', value: Buffer.from('new'), expiresAtMs: 2e12 };

async function storeWithCart(): Promise<Store & { readonly node: MemoryNode }> {
  const node = new MemoryNode();
  await node.put({ key, value: Buffer.from('old'), contentType: 'text/plain' });
  node.wallMs += 60_000;
  const after: Store['after'] = (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  };
  return { ...storeOf(node, () => node.wallMs), node, after };
}

/** Work that answers with the value that it sees. */
function workOf(way: Way, change?: Change): Work<string> {
  const changes = change === undefined ? [] : [{ key, change }];
  return {
    way,
    key,
    decide: (held) => ({ changes, answer: Buffer.from(held(key)?.value ?? []).toString() }),
  };
}

const answerOf = (outcome: Outcome<string>): string =>
  outcome.kind === 'done' ? outcome.answer : outcome.kind;

test('each way shows the work what it says, and writes what it says', async () => {
  for (const [way, change, seen, left, asked] of [
    ['change', put, 'old', 'new', { changes: 1, gets: 0 }],
    ['read', undefined, 'old', 'old', { changes: 0, gets: 1 }],
    ['plain read', undefined, 'old', 'old', { changes: 0, gets: 1 }],
    ['plain write', put, '', 'new', { changes: 0, gets: 0 }],
    ['plain delete', { kind: 'delete' }, 'old', '', { changes: 0, gets: 1 }],
    ['touch', put, 'old', 'old', { changes: 0, gets: 1 }],
    ['no key', undefined, '', 'old', { changes: 0, gets: 0 }],
  ] as const) {
    const store = await storeWithCart();
    const { node } = store;
    assert.equal(answerOf(await carryOut(store, workOf(way, change))), seen, way);
    assert.deepEqual({ changes: node.changes.length, gets: node.gets.length }, asked, way);
    const version = node.records.get('cart')?.version;
    assert.equal(Buffer.from(version?.value ?? []).toString(), left, way);
    assert.equal(version?.expiresAtMs, change === put ? 2e12 : 0, way);
  }
});

test('work that is unfinished goes on, on every way', async () => {
  for (const way of ['change', 'read', 'plain read', 'plain write', 'no key'] as const) {
    let parts = 3;
    const { decide } = workOf(way);
    const work: Work<string> = {
      way,
      key,
      decide: (...run) => (parts-- > 0 ? 'unfinished' : decide(...run)),
    };
    assert.equal((await carryOut(await storeWithCart(), work)).kind, 'done', way);
    assert.ok(parts < 0, way);
  }
});

test('nothing is decided or written after a read that too few replicas answered', async () => {
  for (const way of ['read', 'plain read', 'plain delete', 'touch'] as const) {
    const store = await storeWithCart();
    store.node.read = () => Promise.resolve(tooFewAnswered);
    const outcome = await carryOut(store, { way, key, decide: () => assert.fail('it was decided') });
    assert.equal(outcome.kind === 'refused' && outcome.code, 'QUORUM_NOT_MET', way);
  }
});

test('a plain write on which the node has thrown may have been stored', async () => {
  const store = await storeWithCart();
  store.node.write = () => assert.fail('broken');
  assert.equal(answerOf(await carryOut(store, workOf('plain write', put))), 'unknown');
});

test('no other file of the frontends asks the node for a change, or for keys at one moment', () => {
  const asking = readdirSync(import.meta.dirname, { recursive: true, encoding: 'utf8' }).filter(
    (file) =>
      /(?<!\.test)\.ts$/.test(file) &&
      /\.(?:changeTogether|readTogether)\(|node\.change\(/.test(
        readFileSync(path.join(import.meta.dirname, file), 'utf8'),
      ),
  );
  assert.deepEqual(asking, ['carry-out.ts']);
});
