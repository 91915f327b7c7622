import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { test, type TestContext } from 'node:test';

import { noDot } from '../../core/record/dot.ts';
import type { Mutation, UpdateOutcome } from '../../node/requests/api/update-request.ts';
import type { WriteOutcome } from '../../node/requests/api/request-outcomes.ts';
import {
  executeOperation,
  createNodeAccess,
  type NodeAccess,
  type AccessMode,
  type Operation,
} from './execute-operation.ts';
import { startTestNode, type TestNode } from '../../../test/support/node/test-node.ts';
import { quorumNotMet } from '../../../test/support/node/intercepted-requests.ts';

const key = Buffer.from('cart');
const put: Mutation = { kind: 'put', value: Buffer.from('new'), expiresAtMs: 2e12 };

async function storeWithCart(t: TestContext): Promise<NodeAccess & { readonly node: TestNode }> {
  const node = await startTestNode(t);
  await node.put({ key, value: Buffer.from('old'), contentType: 'text/plain' });
  node.wallMs += 60_000;
  const after: NodeAccess['after'] = (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  };
  return { ...createNodeAccess(node, () => node.wallMs), node, after };
}

/** An operation that returns the value that it reads. */
function workOf(mode: AccessMode, mutation?: Mutation): Operation<string> {
  const mutations = mutation === undefined ? [] : [{ key, mutation }];
  return {
    mode,
    key,
    decide: (held) => ({ mutations, result: Buffer.from(held(key)?.value ?? []).toString() }),
    client: undefined,
  };
}

const answerOf = (outcome: UpdateOutcome<string>): string =>
  outcome.kind === 'done' ? outcome.result : outcome.kind;

test('each mode reads and writes as specified', async (t) => {
  for (const [way, change, seen, left, asked] of [
    ['update', put, 'old', 'new', { changes: 1, gets: 0 }],
    ['read', undefined, 'old', 'old', { changes: 0, gets: 1 }],
    ['plain read', undefined, 'old', 'old', { changes: 0, gets: 1 }],
    ['plain write', put, '', 'new', { changes: 0, gets: 0 }],
    ['plain delete', { kind: 'delete' }, 'old', '', { changes: 0, gets: 1 }],
    ['touch', put, 'old', 'old', { changes: 0, gets: 1 }],
    ['no key', undefined, '', 'old', { changes: 0, gets: 0 }],
  ] as const) {
    const store = await storeWithCart(t);
    const { node } = store;
    assert.equal(answerOf(await executeOperation(store, workOf(way, change))), seen, way);
    assert.deepEqual({ changes: node.updates.length, gets: node.gets.length }, asked, way);
    const version = node.records.get('cart')?.version;
    assert.equal(Buffer.from(version?.value ?? []).toString(), left, way);
    assert.equal(version?.expiresAtMs, change === put ? 2e12 : 0, way);
  }
});

test('an unfinished operation continues in every mode', async (t) => {
  for (const mode of ['update', 'read', 'plain read', 'plain write', 'no key'] as const) {
    let parts = 3;
    const { decide } = workOf(mode);
    const work: Operation<string> = {
      mode,
      key,
      decide: (...run) => (parts-- > 0 ? 'unfinished' : decide(...run)),
      client: undefined,
    };
    assert.equal((await executeOperation(await storeWithCart(t), work)).kind, 'done', mode);
    assert.ok(parts < 0, mode);
  }
});

test('nothing is decided or written after a read that too few replicas answered', async (t) => {
  for (const mode of ['read', 'plain read', 'plain delete', 'touch'] as const) {
    const store = await storeWithCart(t);
    store.node.read = () => Promise.resolve(quorumNotMet);
    const outcome = await executeOperation(store, {
      mode,
      key,
      decide: () => assert.fail('it was decided'),
      client: undefined,
    });
    assert.equal(outcome.kind === 'refused' && outcome.code, 'QUORUM_NOT_MET', mode);
  }
});

test('a plain write on which the node has thrown may have been stored', async (t) => {
  const store = await storeWithCart(t);
  store.node.write = () => assert.fail('broken');
  assert.equal(answerOf(await executeOperation(store, workOf('plain write', put))), 'unknown');
});

test('no other frontend file calls the node for an atomic update or a multi-key read', () => {
  const source = path.join(import.meta.dirname, '../..');
  const asking = globSync('{http,redis,serving,values,diagnosis}/**/*.ts', { cwd: source }).filter(
    (file) =>
      !file.endsWith('.test.ts') &&
      /\.(?:updateKeys|readSnapshot)\(|node\.update\(/.test(readFileSync(path.join(source, file), 'utf8')),
  );
  assert.deepEqual(asking, [path.join('serving', 'operations', 'execute-operation.ts')]);
});

test('plain writes of several keys share a batch, each has its own outcome, and any unknown outcome makes the result unknown', async (t) => {
  const store = await storeWithCart(t);
  const outcomes: Record<string, WriteOutcome> = {
    a: { kind: 'refused', code: 'OVERLOADED', message: '' },
    b: { kind: 'unknown', code: 'QUORUM_NOT_MET', dot: noDot, acknowledged: 1, required: 2, message: '' },
    c: { kind: 'stored', dot: noDot, acknowledged: 2, required: 2 },
  };
  store.node.batchSizes.length = 0;
  store.node.write = (request) => Promise.resolve(outcomes[String(request.key)] ?? assert.fail());
  const mutations = Object.keys(outcomes).map((name) => ({ key: Buffer.from(name), mutation: put }));
  const told: WriteOutcome[] = [];
  const outcome = await executeOperation(store, {
    mode: 'plain write',
    key,
    decide: () => ({ mutations, result: '' }),
    onWritten: (written, at) => void (told[at] = written),
    client: undefined,
  });
  assert.deepEqual([outcome.kind, told, store.node.batchSizes], ['unknown', Object.values(outcomes), [3]]);
});
