import assert from 'node:assert/strict';
import { test } from 'node:test';

import * as fc from 'fast-check';

import { findCrossing, restrictToScope } from './command-effects.ts';
import { KeyScope } from './key-scope.ts';
import { toValidStoredKey, type RedisKey } from './store-keys.ts';

const keyIn = (database: number, name: string): RedisKey => ({ database, key: Buffer.from(name) });

test('a scope is refused if it is malformed, or would merge databases', () => {
  for (const db of [
    ['16'],
    ['0:16'],
    ['-1'],
    ['0:'],
    ['0,1'],
    [''],
    ['0:3', '1:3'],
    ['0:3', '0:4'],
    ['1', '1'],
  ])
    assert.throws(() => KeyScope.parse({ db }), { name: 'UsageFailure' }, db.join(' '));
  assert.throws(() => KeyScope.parse({ prefix: [''] }), /must not be empty/);
  assert.throws(() => KeyScope.parse({ prefix: ['@db1'] }), /names no database/);
  assert.throws(() => KeyScope.parse({ db: ['1'], prefix: ['@db1/a'] }), /without a database/);
});

test('a prefix may name its database, and selects an internal key only by its own name', () => {
  const stored = ['a', 'b', '@alice', '@db1/a', '@db1/b', '@db10/a', '@db0/functions'];
  for (const [options, expected] of [
    [{ db: ['0'] }, 'a b @alice'],
    [{ prefix: ['@'] }, '@alice'],
    [{ prefix: ['@db1/a'] }, '@db1/a'],
    [{ prefix: ['@db1/b', 'a'] }, 'a @db1/b'],
    [{ prefix: ['b', '@db1/'] }, 'b @db1/a @db1/b'],
    [{ prefix: ['@db0/functions'] }, '@db0/functions'],
  ] as const) {
    const scope = KeyScope.parse(options);
    for (const has of [scope.hasStoredKey, scope.toServerStoredKey, scope.toClusterStoredKey])
      assert.equal(
        stored.filter((key) => has.call<KeyScope, [Buffer], unknown>(scope, Buffer.from(key))).join(' '),
        expected,
      );
    assert.ok(expected.split(' ').every((key) => key.startsWith(scope.commonStoredPrefix)));
  }
});

test('scopes have the same id exactly if they have the same keys, and the ids of saved positions stay', async () => {
  const keys = ['a', 'b', 'c', '@db1/a', '@db1/b', '@db1/c'].map((key) => Buffer.from(key));
  const scopes = fc
    .subarray(['a', 'b', '@db1/', '@db1/a', '@db1/b'], { minLength: 1 })
    .map((prefix) => KeyScope.parse({ prefix }));
  await fc.assert(
    fc.property(scopes, scopes, (one, other) => {
      assert.equal(
        one.id === other.id,
        keys.every((key) => one.hasStoredKey(key) === other.hasStoredKey(key)),
      );
    }),
    { seed: 1, numRuns: 500 },
  );
  for (const [options, id] of [
    [{ db: ['2:1', '0:3'], prefix: ['b', 'a'] }, '[[[0,3],[2,1]],["a","b"]]'],
    [{ db: ['1'] }, '[[[1,1]],[]]'],
    [{ prefix: ['@db1/'] }, '[[[1,1]],[]]'],
    [{ prefix: ['a'] }, '[[[0,0]],["a"]]'],
  ] as const)
    assert.equal(KeyScope.parse(options).id, id);
});

test('an export gives each key of the scope the name that it had on the server, and has no other key', async () => {
  const all = Array.from({ length: 16 }, (_, index) => index);
  const numbers = fc.shuffledSubarray(all, { minLength: 3, maxLength: 3 });
  const text = fc.stringMatching(/^[ab]{1,3}$/);
  const cases = fc.tuple(
    numbers,
    numbers,
    fc.integer({ min: 1, max: 3 }),
    fc.array(text, { maxLength: 2 }),
    text,
  );
  await fc.assert(
    fc.property(cases, ([sources, targets, count, prefix, name]) => {
      const db = sources.slice(0, count).map((source, index) => `${source}:${targets[index]}`);
      const scope = KeyScope.parse({ db, prefix });
      assert.equal(KeyScope.parse({ db: db.toReversed(), prefix: prefix.toReversed() }).id, scope.id);
      const hasPrefix = prefix.length === 0 || prefix.some((start) => name.startsWith(start));
      for (const database of all) {
        const source = hasPrefix ? sources[targets.slice(0, count).indexOf(database)] : undefined;
        const stored = toValidStoredKey(keyIn(database, name));
        assert.deepEqual(
          scope.toServerStoredKey(stored),
          source === undefined ? undefined : toValidStoredKey(keyIn(source, name)),
        );
        assert.equal(scope.hasStoredKey(stored), source !== undefined);
        if (source === undefined) continue;
        assert.deepEqual(scope.toClusterKey(keyIn(source, name)), keyIn(database, name));
        assert.ok(String(stored).startsWith(scope.commonStoredPrefix));
        assert.deepEqual(scope.toClusterStoredKey(toValidStoredKey(keyIn(source, name))), stored);
      }
    }),
  );
});

test('a command affects only the scope, and crosses it if it also uses other keys, or swaps a database out', () => {
  const scope = KeyScope.parse({ db: ['0:3'], prefix: ['a'] });
  for (const [effect, expected] of [
    [{ keys: [keyIn(0, 'a1')] }, { effect: { keys: [keyIn(3, 'a1')] } }],
    [{ keys: [keyIn(0, 'b'), keyIn(3, 'a1')] }, { effect: { keys: [] } }],
    [
      { keys: [keyIn(0, 'a1'), keyIn(0, 'b')] },
      { effect: { keys: [keyIn(3, 'a1')] }, crossing: { inside: '"a1"', outside: '"b"' } },
    ],
    [{ databases: [0, 1, 2, 3] }, { effect: { databases: [3] } }],
    [{ databases: [3] }, { effect: { keys: [] } }],
    [
      { databases: [1, 0], isSwap: true },
      { effect: { databases: [3] }, crossing: { inside: 'database 0', outside: 'database 1' } },
    ],
    ['libraries', { effect: { keys: [] } }],
  ] as const)
    assert.deepEqual(
      { effect: restrictToScope(effect, scope), crossing: findCrossing([effect], scope) },
      { crossing: undefined, ...expected },
    );
});

test('an export refuses a key whose name would put it into another database', () => {
  const scope = KeyScope.parse({ db: ['0:3'] });
  assert.throws(() => scope.toServerStoredKey(Buffer.from('@db3/@db1/a')), /reserved prefix/);
});
