/** Keys with intents, left by a coordinator that stopped half-way through a transaction. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { keyOf, withSimCluster, second, type SimHarness } from '../../../test/support/node/sim-harness.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import type { Dot } from '../../core/record/dot.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import { encodeIntent } from '../../core/record/write-intent.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { encodeLedger, isLedgerKey, ledgerKey } from '../../core/transactions/ledger.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { murmurHash } from '../../core/ring/token.ts';
import { withOverrides } from '../../sim/with-overrides.ts';
import type { Store } from '../../storage/store.ts';
import { replicaLimits } from '../base/replica-limits.ts';

const keys = [keyOf(1), keyOf(2)] as const;
const ledger = ledgerKey('n9', 0);
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

/** Leaves a transaction that sets both keys to `new`, and resolves to its dot. */
async function leaveTransaction({ node, nodes }: SimHarness, isCommitted: boolean): Promise<Dot> {
  const history = { ancestors: [], isComplete: true, isRewrite: false };
  for (const key of keys) {
    const decide = (): object => ({ mutation: { kind: 'put', value: bytes('old') }, result: undefined });
    assert.equal((await node(1).update({ key, decide: decide as never })).kind, 'done');
  }
  const dot = { wallMs: node(1).wallNow() + 1, counter: 0, actor: 'n9.gone' };
  if (isCommitted) {
    const value = encodeLedger([{ dot, isCommitted, keys }]);
    const named = encodeRecord({ key: ledger, dot, value, history }, crc32, murmur3);
    for (const { store } of nodes) await store?.merge(named);
  }
  for (const key of keys) {
    const held = await node(1).get({ key });
    const before = held.kind === 'found' ? held.record : undefined;
    const after = encodeRecord({ key, dot, value: bytes('new'), history }, crc32, murmur3);
    const intent = encodeIntent({ key, token: murmurHash(key), dot }, { ledger, before, after }, crc32);
    for (const { store } of nodes) await store?.merge(intent);
  }
  return dot;
}

async function valuesAt({ node }: SimHarness, number: number): Promise<readonly string[]> {
  const reads = await Promise.all(keys.map((key) => node(number).get({ key })));
  return reads.map((read) =>
    read.kind === 'found' ? new TextDecoder().decode(read.version.value) : read.kind,
  );
}

for (const [isCommitted, value] of [
  [true, 'new'],
  [false, 'old'],
] as const) {
  test(`${isCommitted ? 'a committed' : 'an uncommitted'} transaction reads the same at all its keys, and replicas resolve it [slow]`, () =>
    withSimCluster({}, async (harness) => {
      await leaveTransaction(harness, isCommitted);
      const { node, nodes, world } = harness;
      assert.deepEqual(await valuesAt(harness, 2), [value, value]);
      const { nodes: traced, isInSync } = await node(1).operator.traceKey(keys[0]);
      const lengths = traced.map(({ reply }) => reply?.copy?.valueBytes);
      assert.deepEqual([lengths, isInSync], [[3, 3, 3], true], 'operators see no open version either');
      const outcome = await node(3).update({
        key: keys[0],
        decide: (held) => ({
          mutation: { kind: 'put', value: bytes(`${new TextDecoder().decode(held?.value)}er`) },
          result: undefined,
        }),
      });
      assert.equal(outcome.kind, 'done');
      assert.deepEqual(await valuesAt(harness, 1), [`${value}er`, value]);
      await world.sleep(120 * second);
      const held = await Promise.all(
        nodes.map(async ({ store }) => (await store?.storedPromises(9))?.length),
      );
      assert.deepEqual(held, [0, 0, 0]);
      const met = node(1).counters()['steps.met'];
      assert.deepEqual(await valuesAt(harness, 1), [`${value}er`, value]);
      assert.equal(node(1).counters()['steps.met'], met, 'nothing is open any more');
    }));
}

for (const isAborted of [false, true])
  test(`a read that finds ${isAborted ? 'an abort' : 'no record'} in the ledger may be late, and reads the key again`, () => {
    let onLedger: (() => Promise<void>) | undefined;
    const wrapStore = (store: Store): Store =>
      withOverrides(store, {
        get: async (key, token) => {
          if (isLedgerKey(keyBytes(key))) await onLedger?.();
          return await store.get(key, token);
        },
      });
    return withSimCluster({ wrapStore }, async ({ node, nodes, ...harness }) => {
      const left = await leaveTransaction({ node, nodes, ...harness }, true);
      const dot = { wallMs: node(1).wallNow() + 2, counter: 0, actor: 'n9.gone' };
      const history = { ancestors: [], isComplete: false, isRewrite: false };
      // A slow node records an abort for a transaction that it no longer finds.
      const entries = isAborted ? [{ dot: left, isCommitted: false, keys: [] }] : [];
      const closed = [
        ...keys.map((key) => encodeRecord({ key, dot, value: bytes('newer'), history }, crc32, murmur3)),
        encodeRecord({ key: ledger, dot, value: encodeLedger(entries), history }, crc32, murmur3),
      ];
      let closing: Promise<void> | undefined;
      const close = async (): Promise<void> => {
        for (const { store } of nodes) for (const record of closed) await store?.merge(record);
      };
      // Before the read reaches the ledger, the replicas get later versions, and the transaction record is removed.
      onLedger = () => (closing ??= close());
      const read = await node(2).get({ key: keys[0] });
      assert.equal(read.kind === 'found' && new TextDecoder().decode(read.version.value), 'newer');
      assert.ok(closing !== undefined);
    });
  });

test('an update stops waiting for a transaction record once the key has a later version', () =>
  withSimCluster({}, async (harness) => {
    const { node, nodes, world } = harness;
    const [key] = keys;
    const transaction = await leaveTransaction(harness, false);
    const quarterOfGrace = (replicaLimits.transactionGraceMs * 1000) / 4;
    const countEndedWaits = (): number => node(3).counters()['steps.ended'] ?? 0;
    const update = node(3).update({
      key,
      decide: () => ({ mutation: { kind: 'put', value: bytes('newest') }, result: undefined }),
    });
    await world.sleep(quarterOfGrace);
    assert.equal(countEndedWaits(), 0);
    const history = { ancestors: [], isComplete: false, isRewrite: false };
    const dot = { ...transaction, wallMs: node(3).wallNow() };
    const later = encodeRecord({ key, dot, value: bytes('newer'), history }, crc32, murmur3);
    for (const { store } of nodes) await store?.merge(later);
    await world.sleep(quarterOfGrace);
    assert.equal(countEndedWaits(), 1);
    assert.equal((await update).kind, 'done');
  }));
