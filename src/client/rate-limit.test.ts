import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { startHarness } from '../../test/support/frontends/test-harness.ts';
import { connect, type Client, type LimitOptions } from './client.ts';

/** A client that shares the node's clocks, which only `pass` advances. */
async function createHarness(
  t: TestContext,
): Promise<{ readonly db: Client; readonly pass: (ms: number) => void }> {
  const { port, node } = await startHarness(t);
  const now = (): number => node.wallMs;
  const environment = { fetch, now, wallNow: now, after: () => () => undefined, random: () => 0 };
  const db = connect(`http://127.0.0.1:${port}`, { environment });
  return { db, pass: (ms) => void (node.wallMs += ms) };
}

const allowed = (left: number): object => ({ isAllowed: true, left, retryAfterMs: 0 });
const refused = (retryAfterMs: number): object => ({ isAllowed: false, left: 0, retryAfterMs });

test('a limit allows count uses, does not count rejected uses, and resets after its window', async (t) => {
  const { db, pass } = await createHarness(t);
  const rule = { count: 3, perMs: 60_000 };
  const uses = await Promise.all(Array.from({ length: 5 }, () => db.limit('ada', rule)));
  assert.deepEqual(
    uses.flatMap(({ isAllowed, left }) => (isAllowed ? left : [])).sort((a, b) => a - b),
    [0, 1, 2],
  );
  assert.deepEqual(await db.limit('bob', rule), allowed(2));
  pass(59_000);
  assert.deepEqual(await db.limit('ada', rule), refused(1_000));
  pass(1_001);
  assert.deepEqual(await db.limit('ada', rule), allowed(2));
});

test('a counter that was reset by put starts a window with its next use', async (t) => {
  const { db, pass } = await createHarness(t);
  const rule = { count: 2, perMs: 1_000 };
  await db.put('ada', 0);
  assert.deepEqual(await db.limit('ada', rule), allowed(1));
  pass(600);
  assert.deepEqual([await db.limit('ada', rule), await db.limit('ada', rule)], [allowed(0), refused(400)]);
  pass(401);
  assert.deepEqual(await db.limit('ada', rule), allowed(1));
});

test('a used-up counter with no expiry, or a later expiry, expires at the reported retry time', async (t) => {
  const { db, pass } = await createHarness(t);
  const rule = { count: 1, perMs: 2_000 };
  for (const key of ['stuck', 'stuck long ago']) await db.put(key, -1);
  for (const key of ['hour', 'hour long ago']) await db.limit(key, { count: 1, perMs: 3_600_000 });
  for (const leftMs of [1_500, 1_000]) {
    pass(500);
    for (const key of ['stuck', 'hour']) assert.deepEqual(await db.limit(key, rule), refused(leftMs), key);
  }
  pass(1_001);
  for (const key of ['stuck', 'hour', 'stuck long ago', 'hour long ago']) {
    assert.deepEqual(await db.limit(key, rule), allowed(0), key);
    assert.deepEqual(await db.limit(key, rule), refused(2_000), key);
  }
});

test('a rule may be given as strings, and a missing or non-numeric rule is rejected', async (t) => {
  const { db } = await createHarness(t);
  const limit = (rule: object): Promise<unknown> => db.limit('ada', rule as LimitOptions);
  for (const perMs of [undefined, null, '', 'soon', 0, -1, NaN])
    await assert.rejects(limit({ count: 1, perMs }), { name: 'RangeError', message: /^perMs/ });
  for (const count of [undefined, '', 1.5, -1])
    await assert.rejects(limit({ count, perMs: 1 }), { name: 'RangeError', message: /^count/ });
  assert.equal(await db.has('ada'), false);
  assert.deepEqual(await limit({ count: 0, perMs: 500 }), refused(500));
  assert.deepEqual(await limit({ count: '5', perMs: '60000' }), allowed(4));
  const quota = { count: 1, perMs: Infinity };
  assert.deepEqual(
    [await db.limit('bob', quota), await db.limit('bob', quota)],
    [allowed(0), refused(Infinity)],
  );
});

test('a call counts its cost, and a refused cost consumes nothing', async (t) => {
  const { db, pass } = await createHarness(t);
  const use = (cost: number): Promise<unknown> => db.limit('ada', { count: 10, perMs: 1_000, cost });
  assert.deepEqual(await use(7), allowed(3));
  pass(400);
  assert.deepEqual(await use(4), { ...refused(600), left: 3 });
  assert.equal((await db.get('ada'))?.value, -7, 'the counter counts down, as in earlier releases');
  assert.deepEqual([await use(3), await use(0), await use(1)], [allowed(0), allowed(0), refused(600)]);
  pass(601);
  assert.deepEqual(await use(10), allowed(0));
});

test('a cost starts the window of a counter that was reset by put', async (t) => {
  const { db } = await createHarness(t);
  await db.put('ada', 0);
  await db.limit('ada', { count: 10, perMs: 1_000, cost: 5 });
  assert.notEqual((await db.get('ada'))?.expiresAtMs, undefined);
});

test('a cost must be an integer from 0 to count, and may be given as a string', async (t) => {
  const { db } = await createHarness(t);
  const use = (cost: unknown): Promise<unknown> =>
    db.limit('ada', { count: 10, perMs: 1_000, cost } as LimitOptions);
  for (const cost of [11, -1, 0.5, NaN, Infinity, '', 'much', null])
    await assert.rejects(use(cost), { name: 'RangeError', message: /^cost/ });
  assert.equal(await db.has('ada'), false);
  assert.deepEqual([await use('2'), await use(undefined)], [allowed(8), allowed(7)]);
});
