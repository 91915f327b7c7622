import assert from 'node:assert/strict';
import { test } from 'node:test';

import { problemWithCaches, type CacheLimit } from './cache-limits.ts';

function cachesOf(...prefixes: readonly string[]): readonly CacheLimit[] {
  return prefixes.map((prefix) => ({ prefix, bytes: 1_000 }));
}

test('a key is in at most one cache, and never in a cache if it must not be lost', () => {
  const siblings = [{ prefix: 'cart/', redis: 'refuse' as const }];
  assert.equal(
    problemWithCaches(cachesOf('cache:', 'page:'), { siblings, groups: ['{}', 'bull:'] }),
    undefined,
  );
  assert.equal(problemWithCaches(cachesOf(''), { groups: ['{}', 'bull:'] }), undefined);
  assert.match(problemWithCaches(cachesOf('cache:', 'cache:a')) ?? '', /"cache:a" overlaps "cache:"/);
  assert.match(problemWithCaches(cachesOf('a', 'a')) ?? '', /"a" overlaps "a"/);
  assert.match(problemWithCaches(cachesOf(''), { siblings }) ?? '', /under "cart\/", which keep siblings/);
  assert.match(problemWithCaches(cachesOf('cart/old/'), { siblings }) ?? '', /keep siblings/);
  assert.match(problemWithCaches(cachesOf('bull:mail'), { groups: ['bull:'] }) ?? '', /group "bull:"/);
  assert.match(problemWithCaches(cachesOf('a'), { groups: [''] }) ?? '', /group ""/);
  assert.match(problemWithCaches([{ prefix: 'a', bytes: 0 }]) ?? '', /above 0/);
  assert.notEqual(
    problemWithCaches(cachesOf(...Array.from({ length: 17 }, (_, index) => `${index}:`))),
    undefined,
  );
});
