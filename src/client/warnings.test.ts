import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';

import { startClientHarness, collect } from '../../test/support/frontends/client-harness.ts';
import { forgetWarnings } from './warnings.ts';

test('a lost nested value or an ignored option causes one warning, and the call runs as before', async (t) => {
  const { db } = await startClientHarness(t);
  const { mock } = t.mock.method(console, 'warn', () => undefined);
  const untyped = (options: unknown): never => options as never;
  const prefix = '{ada}order/';
  const ended = await db.transact([], (tx) => tx);
  const cases: readonly [warning: RegExp, call: () => unknown][] = [
    [/Set is stored as \{\}.*"tags"/, () => db.put('k', { user: [{ tags: new Set([1]) }] })],
    [/Map is stored as \{\}/, () => db.update('k', () => ({ field: new Map([[1, 2]]) }))],
    [/Promise is stored as \{\}/, () => db.transact(['k'], (tx) => tx.set('k', [Promise.resolve()]))],
    [/NaN is stored as null/, () => db.put('k', { field: NaN })],
    [/Uint8Array is stored as a plain object/, () => db.put('k', { field: Uint8Array.of(1) })],
    [/Buffer is stored as a plain object.*"id"/, () => db.put('k', { id: Buffer.from('x') })],
    [/stream is stored without its content/, () => db.put('k', { file: Readable.from(['x']) })],
    [/"expiration": use ttlMs/, () => db.put('k', 1, untyped({ expiration: 60 }))],
    [/lists all keys.*prefix/, () => collect(db.keys(untyped('session/')))],
    [/"nx": use ifAbsent/, () => db.put('k', 1, untyped({ nx: true }))],
    [/"ex": use ttlMs/, () => db.put('k', 1, untyped({ ex: 60 }))],
    [/"expireIn": use ttlMs/, () => db.putMany([['k', 1]], untyped({ expireIn: 60 }))],
    [/"ifVersion"/, () => db.update('k', () => 2, untyped({ ifVersion: 'stale' }))],
    [/"min": use least/, () => db.add('k', -5, untyped({ min: 0 }))],
    [/"max": use most/, () => db.add('k', 0, untyped({ max: 0 }))],
    [/resembles "most"/, () => db.add('k', 0, untyped({ Most: 0 }))],
    [/entries ignores the option "offset"/, () => collect(db.entries(untyped({ prefix, offset: 5 })))],
    [/set was called after/, () => ended.set('k', 1)],
    [/delete was called after/, () => ended.delete('k')],
    [/add was called after/, () => ended.add('k')],
    [/command was called after/, () => ended.command('INCR', 'k')],
    [/"order": use reverse/, () => db.list(untyped({ prefix, order: 'desc' }))],
    [/"ScanIndexForward"/, () => db.list(untyped({ prefix, ScanIndexForward: false }))],
    [/"after": use the cursor/, () => db.list(untyped({ prefix, after: `${prefix}1` }))],
    [/"offset"/, () => db.list(untyped({ prefix, offset: 5 }))],
    [/"lt": use end/, () => db.list(untyped({ prefix, lt: `${prefix}1` }))],
    [/"start" is outside the prefix/, () => db.list({ prefix, start: '3' })],
    [/"end" is outside the prefix/, () => db.list({ prefix, end: Uint8Array.of(3) })],
    [/"start" is above "end"/, () => db.list({ prefix, start: `${prefix}é`, end: `${prefix}z` })],
    [/second argument/, () => Reflect.apply(db.list.bind(db), db, [{ prefix }, { limit: 1 }]) as unknown],
  ];
  forgetWarnings();
  const harmless = { empty: {}, none: null, at: new Date(), own: { set: new Set(), toJSON: () => 1 } };
  await db.put('k', harmless, untyped({ nx: false, shop: 'eu' }));
  await db.list({ prefix, start: prefix, end: `${prefix}é`, reverse: true });
  for (const [index, [warning, call]] of cases.entries()) {
    await call();
    await call();
    assert.equal(mock.callCount(), index + 1, warning.source);
    assert.match(String(mock.calls[index]?.arguments[0]), warning);
  }
  assert.equal((await db.get('k'))?.value, -8);
});

test('getMany warns of anything but a list of keys', async (t) => {
  const { db } = await startClientHarness(t);
  const { mock } = t.mock.method(console, 'warn', () => undefined);
  for (const [index, keys] of [[], { k: 1 }, 'key', Promise.resolve(['k']), db.keys()].entries()) {
    forgetWarnings();
    await db.getMany(keys as never);
    assert.equal(mock.callCount(), index);
  }
});

test('a call that would lose all its content is refused', async (t) => {
  const { db } = await startClientHarness(t);
  await assert.rejects(db.put('k', Readable.from(['x'])), /TypeError: a stream cannot be stored/);
  for (const entries of [{ k: 1 }, ['key', 'value'], Promise.resolve([['k', 1]]), Readable.from([['k', 1]])])
    await assert.rejects(db.putMany(entries as never), /TypeError: .*Object\.entries/);
  assert.equal(await db.has('k'), false);
  assert.deepEqual(await db.putMany(new Map()), []);
});
