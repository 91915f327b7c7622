import assert from 'node:assert/strict';
import { test } from 'node:test';

import { validateCaches, type CacheLimit } from './cache-limits.ts';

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
