import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';

import { startClientHarness, collect } from '../../test/support/frontends/client-harness.ts';
import { forgetWarnings } from './warnings.ts';

test('a call that would lose a nested value or ignore an option throws, and writes nothing', async (t) => {
  const { db } = await startClientHarness(t);
  const untyped = (options: unknown): never => options as never;
  const prefix = '{ada}order/';
  const ended = await db.transact([], (tx) => tx);
  const cases: readonly [message: RegExp, call: () => unknown][] = [
    [/"tags".*Set would become \{\}.*Array\.from/, () => db.put('k', { user: [{ tags: new Set([1]) }] })],
    [
      /Map would become \{\}.*Object\.fromEntries/,
      () => db.update('k', () => ({ field: new Map([[1, 2]]) })),
    ],
    [
      /Promise would become \{\}, so await/,
      () => db.transact(['k'], (tx) => tx.set('k', [Promise.resolve()])),
    ],
    [/NaN would become null/, () => db.put('k', { field: NaN })],
    [/Uint8Array would become a plain object/, () => db.put('k', { field: Uint8Array.of(1) })],
    [/"id".*Buffer would become/, () => db.put('k', { id: Buffer.from('x') })],
    [/stream would lose its content/, () => db.put('k', { file: Readable.from(['x']) })],
    [/"expiration": use ttlMs/, () => db.put('k', 1, untyped({ expiration: 60 }))],
    [/write keys\(\{ prefix/, () => collect(db.keys(untyped('session/')))],
    [/"nx": use ifAbsent/, () => db.put('k', 1, untyped({ nx: true }))],
    [/"ex": use ttlMs/, () => db.put('k', 1, untyped({ ex: 60 }))],
    [/"expireIn": use ttlMs/, () => db.putMany([['k', 1]], untyped({ expireIn: 60 }))],
    [/"ifVersion"/, () => db.update('k', () => 2, untyped({ ifVersion: 'stale' }))],
    [/"min": use least/, () => db.add('k', -5, untyped({ min: 0 }))],
    [/"max": use most/, () => db.add('k', 0, untyped({ max: 0 }))],
    [/did you mean "most"/, () => db.add('k', 0, untyped({ Most: 0 }))],
    [/entries has no option "offset"/, () => collect(db.entries(untyped({ prefix, offset: 5 })))],
    [/set was called after/, () => ended.set('k', 1)],
    [/delete was called after/, () => ended.delete('k')],
    [/add was called after/, () => ended.add('k')],
    [/command was called after/, () => ended.command('INCR', 'k')],
    [/"order": use reverse/, () => db.list(untyped({ prefix, order: 'desc' }))],
    [/"ScanIndexForward"/, () => db.list(untyped({ prefix, ScanIndexForward: false }))],
    [/"after": use the cursor/, () => db.list(untyped({ prefix, after: `${prefix}1` }))],
    [/"offset"/, () => db.list(untyped({ prefix, offset: 5 }))],
    [/"lt": use end/, () => db.list(untyped({ prefix, lt: `${prefix}1` }))],
    [/second argument/, () => Reflect.apply(db.list.bind(db), db, [{ prefix }, { limit: 1 }]) as unknown],
  ];
  const harmless = {
    empty: {},
    none: null,
    absent: undefined,
    at: new Date(),
    own: { set: new Set(), toJSON: () => 1 },
  };
  const { version } = await db.put('k', harmless, untyped({ nx: false, shop: 'eu' }));
  for (const [message, call] of cases)
    await assert.rejects(async () => await call(), { name: 'TypeError', message });
  assert.equal((await db.get('k'))?.version, version);
});

test('bounds that select all keys or none cause one warning each', async (t) => {
  const { db } = await startClientHarness(t);
  const { mock } = t.mock.method(console, 'warn', () => undefined);
  const prefix = '{ada}order/';
  const cases = [
    [/"start" is outside the prefix/, { start: '3' }],
    [/"end" is outside the prefix/, { end: Uint8Array.of(3) }],
    [/"start" is above "end"/, { start: `${prefix}é`, end: `${prefix}z` }],
  ] as const;
  forgetWarnings();
  await db.list({ prefix, start: prefix, end: `${prefix}é`, reverse: true });
  for (const [index, [warning, bounds]] of cases.entries()) {
    await db.list({ prefix, ...bounds });
    await db.list({ prefix, ...bounds });
    assert.equal(mock.callCount(), index + 1, warning.source);
    assert.match(String(mock.calls[index]?.arguments[0]), warning);
  }
});

test('getMany refuses anything but a list of keys', async (t) => {
  const { db } = await startClientHarness(t);
  assert.deepEqual(await db.getMany([]), []);
  for (const keys of [{ k: 1 }, 'key', Promise.resolve(['k']), db.keys()])
    await assert.rejects(db.getMany(keys as never), /TypeError: getMany needs a list/);
});

test('a call that would lose all its content is refused', async (t) => {
  const { db } = await startClientHarness(t);
  await assert.rejects(db.put('k', Readable.from(['x'])), /TypeError: a stream cannot be stored/);
  for (const entries of [{ k: 1 }, ['key', 'value'], Promise.resolve([['k', 1]]), Readable.from([['k', 1]])])
    await assert.rejects(db.putMany(entries as never), /TypeError: .*Object\.entries/);
  assert.equal(await db.has('k'), false);
  assert.deepEqual(await db.putMany(new Map()), []);
});
