import assert from 'node:assert/strict';
import { test } from 'node:test';

import * as fc from 'fast-check';

import { NamedGroups } from '../groups/named-groups.ts';
import { keyBytes } from '../record/key-bytes.ts';
import { explainUnevictable, validateCaches, type CacheLimit } from './cache-limits.ts';

function cachesOf(...prefixes: readonly string[]): readonly CacheLimit[] {
  return prefixes.map((prefix) => ({ prefix, bytes: 1_000 }));
}

test('a key is in at most one cache, and never in a cache if it must not be lost', () => {
  const siblings = [{ prefix: 'cart/', redis: 'refuse' as const }];
  assert.equal(validateCaches(cachesOf('cache:', 'page:'), { siblings, groups: ['{}', 'bull:'] }), undefined);
  assert.equal(validateCaches(cachesOf(''), { groups: ['{}', 'bull:'] }), undefined);
  assert.match(validateCaches(cachesOf('cache:', 'cache:a')) ?? '', /"cache:a" overlaps "cache:"/);
  assert.match(validateCaches(cachesOf('a', 'a')) ?? '', /"a" overlaps "a"/);
  assert.match(validateCaches(cachesOf(''), { siblings }) ?? '', /under "cart\/", which keep siblings/);
  assert.match(validateCaches(cachesOf('cart/old/'), { siblings }) ?? '', /keep siblings/);
  assert.match(validateCaches(cachesOf('bull:mail'), { groups: ['bull:'] }) ?? '', /group "bull:"/);
  assert.match(validateCaches(cachesOf('a'), { groups: [''] }) ?? '', /group ""/);
  assert.match(validateCaches([{ prefix: 'a', bytes: 0 }]) ?? '', /above 0/);
  assert.notEqual(
    validateCaches(cachesOf(...Array.from({ length: 17 }, (_, index) => `${index}:`))),
    undefined,
  );
});

test('a cache can evict nothing if its keys are all in groups, or internal', () => {
  const listUnevictable = (prefixes: readonly string[], groups: readonly string[]): readonly string[] =>
    prefixes.filter((prefix) => explainUnevictable(prefix, groups) !== undefined);
  const tagged = ['{', '{user', '{shop}', '{shop}:page:', 'product:{', '@db1/{shop}'];
  const grouped = ['bull:', 'bull:mail', '@db3/bull:', '@db0/', '@db0/cache:'];
  const plain = ['', 'cache:', 'bull', '@db3/', 'a{}b{', '}'];
  const all = [...tagged, ...grouped, ...plain];
  assert.deepEqual(listUnevictable(all, ['{}', 'bull:']), [...tagged, ...grouped]);
  assert.deepEqual(listUnevictable(all, ['bull:']), grouped);
  assert.deepEqual(listUnevictable(all, ['']), all);
  assert.equal(
    validateCaches(cachesOf('{user', '@db3/bull:', '@db0/'), { groups: ['{}', 'bull:'] }),
    undefined,
  );
});

test('a cache that can evict matches no hash-tag or catch-all group with a key outside its prefix', async () => {
  const name = fc
    .array(fc.constantFrom('{', '}', 'a', 'b', '@db1/'), { maxLength: 6 })
    .map((parts) => parts.join(''));
  await fc.assert(
    fc.property(name, fc.nat(4), fc.subarray(['{}', '']), (key, length, groups) => {
      const recordKey = new NamedGroups(groups).recordKeyOf(keyBytes(new TextEncoder().encode(key)));
      const prefix = (recordKey === undefined ? key : new TextDecoder().decode(recordKey)).slice(0, length);
      return key.startsWith(prefix) || explainUnevictable(prefix, groups) !== undefined;
    }),
    { seed: 1, numRuns: 1_000 },
  );
});
