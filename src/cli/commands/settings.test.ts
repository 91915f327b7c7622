import assert from 'node:assert/strict';
import { test } from 'node:test';

import { cachePrefixWarnings, settingsCommand } from './settings.ts';

test('a comma-separated list ignores spaces after commas, and a JSON list keeps them', () => {
  const read = (list: string): unknown => {
    settingsCommand.parseOptions(['--groups', list]);
    return settingsCommand.opts<{ readonly groups: unknown }>().groups;
  };
  assert.deepEqual(read('{}, bull: ,celery,'), ['{}', 'bull:', 'celery']);
  assert.deepEqual(read('{};bull:*'), ['{}', 'bull:']);
  assert.deepEqual(read(' ["{}", " bull:"]'), ['{}', ' bull:']);
  assert.deepEqual(read(''), []);
});

test('cache sizes are parsed as prefix=size, where the prefix may be empty, or as JSON', () => {
  const read = (list: string): unknown => {
    settingsCommand.parseOptions(['--caches', list]);
    return settingsCommand.opts<{ readonly caches: unknown }>().caches;
  };
  assert.deepEqual(read('cache:=2GB, a=b=1 MB,'), { 'cache:': '2GB', 'a=b': '1 MB' });
  assert.deepEqual(read('=20GB'), { '': '20GB' });
  assert.deepEqual(read('cache:*=2GB;page:=1GB'), { 'cache:': '2GB', 'page:': '1GB' });
  assert.deepEqual(read('cache:= 2 GB page:=1GB'), { 'cache:': '2 GB', 'page:': '1GB' });
  assert.deepEqual(read('{"cache:*": 5}'), { 'cache:*': 5 });
  assert.deepEqual(read(''), {});
  assert.throws(() => read('cache:'), /"cache:" has no size. Use prefix=size/);
  assert.deepEqual(read('{a}:=1GB'), { '{a}:': '1GB' });
  assert.throws(() => read('{"a:":"1GB","a:":"2GB"}'), /a:.* is given twice/);
  assert.throws(() => read('{"a:":"1GB" "b=":"2GB"}'), /column 13, a comma is missing/);
});

test('a cache that looks like a pattern, a quotation or two caches gets a warning', () => {
  assert.deepEqual(cachePrefixWarnings(['', 'cache:', 'a=b']), []);
  assert.equal(cachePrefixWarnings(['cache:*', 'cache:*:html', '"cache:"', 'cache:=2GB&page:']).length, 4);
  assert.match(
    cachePrefixWarnings(['cache:*']).join(),
    /^The cache prefix cache:\* matches only keys with a literal \* in them/,
  );
});

test("the plan's template as it is printed gets a warning", () => {
  assert.match(cachePrefixWarnings(['<prefix>']).join(), /a literal <prefix>/);
  assert.deepEqual(cachePrefixWarnings(['@db2/', '@db10/cache:']), []);
});

test('home regions are parsed as prefix=region', () => {
  const read = (list: string): unknown => {
    settingsCommand.parseOptions(['--home', list]);
    return settingsCommand.opts<{ readonly home: unknown }>().home;
  };
  assert.deepEqual(read('session:=any, order-us:=us'), { 'session:': 'any', 'order-us:': 'us' });
  assert.throws(() => read('session:'), /session: has no home region: write prefix=region/);
});
