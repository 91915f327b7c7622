import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { compareBytes } from '../bytes/bytes.ts';
import { keyBytes } from '../record/key-bytes.ts';
import { branchLength } from './key-branch.ts';
import { classifyBranch, isInScope, toKeyIntervals, type KeyScope } from './key-scope.ts';

const toBytes = (text: string): Uint8Array => Buffer.from(text, 'latin1');
const texts = fc.string({ unit: fc.constantFrom('a', ':', '/', '@', '@db1', '@db1/', '\xff'), maxLength: 4 });
const excluded = ['@db1/', '@db11/'];

function createScope(prefixes: readonly string[]): KeyScope {
  const extendsAnother = (prefix: string): boolean =>
    [...excluded, ...prefixes.filter((other) => other !== prefix)].some((other) => prefix.startsWith(other));
  return {
    prefixes: prefixes.filter((prefix) => !extendsAnother(prefix)).map(toBytes),
    excludedPrefixes: excluded.map(toBytes),
  };
}

const scopes = fc.uniqueArray(texts, { maxLength: 3 }).map(createScope);
const keyLists = fc.array(texts.map(toBytes), { minLength: 20, maxLength: 20 });

test('a branch decides only what is true of each of its keys, except the prefixes themselves', () =>
  fc.assert(
    fc.property(scopes, keyLists, (scope, keys) => {
      for (const key of keys) {
        if ([...scope.prefixes, ...scope.excludedPrefixes].some((each) => compareBytes(each, key) === 0))
          continue;
        const overlap = classifyBranch(scope, key.subarray(0, branchLength(keyBytes(key))));
        assert.notEqual(overlap, isInScope(scope, key) ? 'none' : 'all');
      }
    }),
  ));

test('each key of a scope is in exactly one of its intervals, and no other key is in any', () =>
  fc.assert(
    fc.property(scopes, keyLists, (scope, keys) => {
      for (const key of keys) {
        const intervals = toKeyIntervals(scope).filter(
          ({ start, end }) =>
            compareBytes(start, key) <= 0 && (end === undefined || compareBytes(key, end) < 0),
        );
        assert.equal(intervals.length, Number(isInScope(scope, key)));
      }
    }),
  ));
