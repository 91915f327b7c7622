import assert from 'node:assert/strict';
import { test } from 'node:test';

import { KeyScope, type ScopeOptions } from '../../redis-migration/key-scope.ts';
import { selectScope } from './past-scope.ts';

test('the nodes are asked only for the prefixes that cover the selected keys', () => {
  const cover = (options: ScopeOptions, keys?: readonly string[]): readonly string[] =>
    selectScope(KeyScope.parse(options), keys).prefixes;
  assert.deepEqual(cover({ db: ['0', '3'] }), ['', '@db3/']);
  assert.deepEqual(cover({}, ['cart:17', 'cart:18', '@db1/café']), ['cart:1', '@db1/caf']);
  assert.deepEqual(cover({ db: ['3'] }, ['one']), ['@db3/one']);
  assert.deepEqual(cover({ db: ['3'], prefix: ['a:'] }, ['one']), ['@db3/a:', '@db3/one']);
  assert.equal(cover({}).length, 16);
});

test('internal keys must be named, and ledgers are in no scope', () => {
  const has = (options: ScopeOptions, key: string): boolean =>
    selectScope(KeyScope.parse(options), undefined).has(Buffer.from(key));
  assert.equal(has({}, '@db0/functions'), false);
  assert.equal(has({ prefix: ['@db0/'] }, '@db0/functions'), true);
  assert.equal(has({ prefix: ['@db0/'] }, '@db0/steps/n1/0'), false);
});
