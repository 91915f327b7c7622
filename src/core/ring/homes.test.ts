import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { NodeId } from '../config.ts';
import { nextHistory } from '../record/history.ts';
import { keyBytes } from '../record/key-bytes.ts';
import { ledgerKey } from '../transactions/ledger.ts';
import { Homes, type Home } from './homes.ts';
import { anyRegion } from './prefix-homes.ts';
import type { PrefixHome } from './regions.ts';

const open = { from: 'eu', state: 'open', sinceMs: 5, term: 1 } as const;
const homes: readonly PrefixHome[] = [
  { prefix: 'order-', home: 'eu', ...open },
  { prefix: 'order-us:', home: 'us', ...open },
  { prefix: 'session:', home: anyRegion, ...open },
  { ...open, prefix: 'cart:', home: 'us', state: 'filling' },
  { ...open, prefix: 'box:', home: 'eu', from: 'us', state: 'stopped' },
  { ...open, prefix: 'stock:', home: 'eu', from: 'us', state: 'ending' },
];
const others = [{ name: 'eu', founding: 7, nodes: [{ id: 'e1' as NodeId, address: '' }] }];

function homeOf(key: Uint8Array | string): Home {
  const known = new Homes();
  known.follow({ here: 'us', home: 'eu', homes, others });
  return known.of(keyBytes(typeof key === 'string' ? new TextEncoder().encode(key) : key));
}

test('the longest matching prefix determines the home region of a key', () => {
  assert.deepEqual(homeOf('order-us:7'), { kind: 'here' });
  assert.deepEqual(homeOf('order-us'), { kind: 'away', region: 'eu' });
  assert.deepEqual(homeOf('user:7'), { kind: 'away', region: 'eu' });
  assert.deepEqual(homeOf('session:7'), { kind: 'free' });
  assert.deepEqual(homeOf('cart:7'), { kind: 'moving', isEnding: false });
  assert.deepEqual(homeOf('box:7'), { kind: 'moving', isEnding: false });
  assert.deepEqual(homeOf('stock:7'), { kind: 'moving', isEnding: true });
});

test('the home region of a ledger is the region of its node', () => {
  assert.deepEqual(homeOf(ledgerKey('u1', 3)), { kind: 'here' });
  assert.deepEqual(homeOf(ledgerKey('e1', 3)), { kind: 'away', region: 'eu' });
});

test('without other regions, all keys are decided locally', () => {
  assert.deepEqual(new Homes().of(keyBytes(new Uint8Array(1))), { kind: 'here' });
});

test('a region that takes over keys is busy until it has fetched them from their former home region', () => {
  const known = new Homes();
  const regions = { here: 'us', home: 'eu', others };
  known.follow({ ...regions, homes: [{ ...open, prefix: 'cart:', home: 'us', state: 'filling' }] });
  assert.deepEqual([known.isBusy, [...known.formerHomes]], [true, [['eu', 5]]]);
  known.hasFetched();
  assert.equal(known.isBusy, false);
  // The lost region can't be asked for keys that were taken by force.
  known.follow({
    ...regions,
    homes: [{ ...open, prefix: 'cart:', home: 'us', from: 'us', state: 'filling' }],
  });
  assert.equal(known.isBusy, false);
});

function versionOf(
  key: string,
  wallMs: number,
  { actor = 'e1.abc', stepMs }: { readonly actor?: string; readonly stepMs?: number } = {},
): Parameters<Homes['lateVersion']>[0] {
  const step = stepMs === undefined ? undefined : { wallMs: stepMs, counter: 0 };
  const history = { ...nextHistory(undefined), lastTransaction: step };
  return { ...keyBytes(new TextEncoder().encode(key)), wallMs, counter: 0, actor, isIntent: false, history };
}

test('a version is late if another region wrote it after the key had moved here', () => {
  const known = new Homes();
  const regions = { here: 'us', home: 'eu', others, formerNodes: ['u9' as NodeId] };
  known.follow({ ...regions, homes: [{ ...open, prefix: 'order:', home: 'us' }] }, ['u1' as NodeId]);
  const late = { sinceMs: 5, isPartOfTransaction: false, isMergeable: false };
  assert.deepEqual(known.lateVersion(versionOf('order:7', 6)), late);
  // No node here knows its writer, which joined and left while its region was cut off.
  assert.deepEqual(known.lateVersion(versionOf('order:7', 6, { actor: 'e9.abc' })), late);
  assert.equal(known.lateVersion(versionOf('order:7', 5)), undefined);
  assert.equal(known.lateVersion(versionOf('order:7', 6, { actor: 'u1.abc' })), undefined);
  assert.equal(known.lateVersion(versionOf('order:7', 6, { actor: 'u9.abc' })), undefined);
  assert.equal(known.lateVersion(versionOf('user:7', 6)), undefined);
});

test('a version from a transaction before a forced takeover is marked as possibly incomplete', () => {
  const known = new Homes();
  const taken = { ...open, prefix: 'order:', home: 'us', from: 'us', sinceMs: 50, hadUpToMs: 20 };
  known.follow({ here: 'us', home: 'eu', others, homes: [taken] });
  const isPartOfTransaction = (wallMs: number, stepMs?: number): boolean | undefined =>
    known.lateVersion(versionOf('order:7', wallMs, stepMs === undefined ? {} : { stepMs }))
      ?.isPartOfTransaction;
  assert.deepEqual(
    [
      isPartOfTransaction(30),
      isPartOfTransaction(30, 20),
      isPartOfTransaction(30, 21),
      isPartOfTransaction(60),
      isPartOfTransaction(60, 21),
    ],
    [undefined, undefined, true, false, true],
  );
});
