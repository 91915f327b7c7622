import assert from 'node:assert/strict';
import { test } from 'node:test';

import { KeyspaceEvents } from '../../redis/server/pubsub/keyspace-events.ts';
import { KeyScope } from '../../tools/redis-migration/key-scope.ts';
import type { MigrationPlan } from '../../tools/redis-migration/plan/migration-plan.ts';
import { formatMigrationPlan, isPlanClear } from './migration-plan-text.ts';

const clear: MigrationPlan = {
  scope: KeyScope.whole,
  databases: [0],
  leftBehind: [],
  lacksFlushAll: false,
  unsupported: [],
  flushes: [],
  needsMonitor: [],
  needsAdmin: [],
  modules: [],
  groups: [],
  ungrouped: new Map(),
  scannedCount: 1,
  refusedCount: 0,
  refused: new Map(),
  unread: new Map(),
  unchecked: new Map(),
  shard: undefined,
  replicaOf: undefined,
  replicationRefusal: undefined,
  eviction: undefined,
  eventFlags: undefined,
};

test("a plan escapes the server's text, and its command still names the same group", () => {
  const text = formatMigrationPlan({
    ...clear,
    modules: ['two\nlines'],
    groups: ['jobs\u009b:'],
    eventFlags: 'Ex\u001b',
    unread: new Map([['a key', 'NOPERM \u001b[2J']]),
  });
  assert.doesNotMatch(text, /(?!\n)\p{Cc}|^lines/mu);
  assert.match(text, /--groups .\[.*"jobs['\\]+u009b:"\]/);
});

test('a finding that leaves the exit code alone still ends the claim that nothing was found', () => {
  assert.match(formatMigrationPlan(clear), /Found nothing/);
  const findings: readonly Partial<MigrationPlan>[] = [
    { needsMonitor: [{ command: 'CLIENT LIST', calls: 1 }] },
    { needsAdmin: [{ command: 'FUNCTION LOAD', calls: 1 }] },
    { modules: ['cell'] },
    { shard: { otherMasters: [] } },
    { replicaOf: 'old:6379' },
    { replicationRefusal: 'NOPERM' },
    { eviction: { policy: 'allkeys-lru', bytes: undefined } },
    { eventFlags: 'Ex' },
    { lacksFlushAll: true },
    { leftBehind: [{ database: 0, prefix: 'sio:', count: 1 }] },
    { cluster: { sharedChannels: ['news'] } },
    { cluster: { renamedChannels: new Map([['__keyevent@0__:del', '__keyevent@3__:del']]) } },
    { unchecked: new Map([['eviction', 'NOPERM']]) },
  ];
  for (const finding of findings) {
    assert.doesNotMatch(formatMigrationPlan({ ...clear, ...finding }), /nothing|--admin|"admin"|--replace/);
    assert.ok(isPlanClear({ ...clear, ...finding }));
  }
});

test('a plan says that flushes are refused and slow, whether or not the server has seen one', () => {
  for (const flushes of [[], [{ command: 'FLUSHDB', calls: 1 }]]) {
    const text = formatMigrationPlan({ ...clear, flushes });
    assert.match(text, /refused by default.*--app-flush.*\n.*as long as writing its keys.*timeout of 1 s/);
    assert.equal(isPlanClear({ ...clear, flushes }), flushes.length === 0);
  }
});

test('eviction gets one template, and only allkeys policies mention the empty prefix', () => {
  for (const policy of ['allkeys-lfu', 'volatile-lru']) {
    const text = formatMigrationPlan({ ...clear, eviction: { policy, bytes: 2 ** 31 } });
    assert.deepEqual(text.match(/(?<=--caches .).*(?=.)/g), ['<prefix>=2GiB']);
    assert.equal(/empty prefix.*evicts sessions and queues/.test(text), policy === 'allkeys-lfu');
  }
});

test('the advice sets exactly the event classes that a node supports, and names the others', () => {
  for (const flag of 'abcdefghijklmnopqrstuvwxyzAKST$') {
    const text = formatMigrationPlan({ ...clear, eventFlags: `E${flag}` });
    const isValid = KeyspaceEvents.isValidFlags(flag) && !'nm'.includes(flag);
    assert.equal(/SET notify-keyspace-events \W?([\w$]+)/.exec(text)?.[1], isValid ? `E${flag}` : 'E');
    assert.equal(text.includes(`not supported: ${flag}`), !isValid);
  }
});

const second: MigrationPlan = {
  ...clear,
  scope: KeyScope.parse({ db: ['0:3'] }),
  databases: [3],
  eventFlags: 'xE',
  eviction: { policy: 'allkeys-lru', bytes: 2 ** 31 },
  groups: ['mail:', 'shop:jobs:'],
  flushes: [{ command: 'FLUSHDB', calls: 1 }],
  replicationRefusal: 'NOPERM',
};

test("the commands for an existing cluster keep its settings, and the application's scope", () => {
  const cache = { prefix: 'page:', bytes: 1_999_999, used_bytes: null, gone_before_ms: null };
  const cluster = { eventFlags: 'g$K', groups: ['shop:'], caches: [cache] };
  const text = formatMigrationPlan({ ...second, cluster });
  for (const command of [
    "SET notify-keyspace-events 'g$KxE'",
    "settings --caches 'page:=1999999,@db3/<prefix>=2GiB'",
    'settings --groups shop:,mail:',
    "--db 3 --write '' --channels '' --flush --token",
    'import dump.rdb --db 0:3',
  ])
    assert.ok(text.includes(` ${command}\n`), command);
  assert.match(text, /events of database 0 move to __keyspace@3__/);
  assert.doesNotMatch(text, /--app-flush|empty prefix/);
  const withComma = formatMigrationPlan({ ...second, cluster: { caches: [{ ...cache, prefix: 'a,b' }] } });
  assert.ok(withComma.includes(`--caches '{"a,b":"1999999","@db3/<prefix>":"2GiB"}'`));
});

test('no command sets what the cluster has already, or what could not be read', () => {
  for (const cluster of [{}, { eventFlags: 'AKE', groups: ['mail:', 'shop:'] }])
    assert.doesNotMatch(formatMigrationPlan({ ...second, cluster }), /CONFIG SET|settings --/);
});

test('an application that shares its database is advised no flush, and a user for its prefixes only', () => {
  const plan = { ...second, scope: KeyScope.parse({ db: ['0:3'], prefix: ['shop:'] }), cluster: {} };
  assert.doesNotMatch(formatMigrationPlan(plan), /-flush/);
  const needsMonitor = [{ command: 'CLIENT LIST', calls: 1 }];
  assert.match(
    formatMigrationPlan({ ...plan, flushes: [], needsMonitor }),
    /--db 3 --write shop: --channels '' --monitor/,
  );
});
