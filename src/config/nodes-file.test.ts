import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

import { defaultTiming } from '../core/config.ts';
import { StoreError } from '../core/errors.ts';
import { storageLimits } from '../storage/storage-limits.ts';
import { programLimits } from '../program/program-limits.ts';
import { formatAddress } from '../program/address.ts';
import { createNodeConfig, findNode, type ClusterSettings } from './cluster-settings.ts';
import { parseNodesFile, readNodesFile } from './nodes-file.ts';

const three = [
  { id: 'n1', addr: '127.0.0.1:9001' },
  { id: 'n2', addr: '127.0.0.1:9002' },
  { id: 'n3', addr: '127.0.0.1:9003' },
];
const base = { nodes: three, vnodes: 64, n: 3, r: 2, w: 2 };

/** Reads the text of a file, or the ordinary one with other fields; those that are undefined are left out. */
function read(content: string | object): ClusterSettings {
  const text = typeof content === 'string' ? content : JSON.stringify({ ...base, ...content });
  return parseNodesFile(text, 'nodes.json');
}

function refusalOf(content: string | object): string {
  try {
    read(content);
  } catch (error) {
    assert.ok(error instanceof StoreError);
    assert.equal(error.code, 'CONFIG_INVALID');
    return error.message;
  }
  assert.fail(`accepted: ${JSON.stringify(content)}`);
}

function withNode(changes: Readonly<Record<string, unknown>>): object {
  return { nodes: [three[0], { ...three[1], ...changes }, three[2]] };
}

test('a nodes.json with only nodes, vnodes, n, r and w is read as it is', () => {
  const settings = read({});
  assert.deepEqual(
    settings.nodes.map((node) => [node.id, formatAddress(node.address)]),
    three.map((node) => [node.id, node.addr]),
  );
  assert.equal(settings.config.partitions, 256);
  assert.deepEqual(settings.config.quorum, { n: 3, r: 2, w: 2 });
  assert.equal(settings.config.quorumMode, 'strict');
  assert.deepEqual(settings.durability, { mode: 'always' });
  assert.deepEqual(settings.config.timing, defaultTiming);
  assert.deepEqual(settings.warnings, []);
});

test('every optional field is read', () => {
  const settings = parseNodesFile(
    JSON.stringify({
      clusterName: 'shop.eu-1',
      nodes: [
        { id: 'a', addr: '[::1]:9001', peerAddr: '[::1]:9101', zone: 'Zürich 1', weight: 2.5 },
        { id: 'b', addr: 'b.example.org:9001' },
      ],
      partitions: 16,
      n: 2,
      r: 1,
      w: 2,
      quorumMode: 'strict',
      valueBytesMax: 1024,
      timing: { heartbeatMs: 100, requestTimeoutMs: 500 },
      antiEntropy: false,
      hintedHandoff: false,
      scrubDays: 1.5,
      historyHours: 0.5,
      redisFlush: true,
      redisTransactions: 'one-key',
      redisUnordered: ['rl:', 'cache:'],
      upgrade: 'manual',
      engine: 'classic-level',
      durability: 'interval:25',
    }),
    'nodes.json',
  );
  const config = createNodeConfig(settings, findNode(settings, 'a').id);
  assert.deepEqual(config, {
    id: 'a',
    clusterName: 'shop.eu-1',
    members: [
      { id: 'a', zone: 'Zürich 1', weight: 2.5 },
      { id: 'b', zone: '', weight: 1 },
    ],
    partitions: 16,
    quorum: { n: 2, r: 1, w: 2 },
    quorumMode: 'strict',
    valueBytesMax: 1024,
    timing: { ...defaultTiming, heartbeatMs: 100, requestTimeoutMs: 500 },
    antiEntropy: false,
    hintedHandoff: false,
    scrubMs: 129_600_000,
    historyMs: 1_800_000,
    upgrade: 'manual',
  });
  assert.deepEqual(settings.nodes[0]?.peerAddress, { host: '::1', port: 9101 });
  assert.equal(settings.redisFlush, true);
  assert.equal(settings.redisTransactions, 'one-key');
  assert.deepEqual(settings.redisUnordered, ['rl:', 'cache:']);
  assert.match(settings.warnings.join(), /the log is now the only storage engine/);
  assert.deepEqual(settings.durability, { mode: 'interval', intervalMs: 25 });
});

/** Each message must name the field, its value and the allowed values. */
const refusals: readonly (readonly [name: string, content: string | object, message: RegExp])[] = [
  ['no JSON', '{"nodes":', /^nodes\.json is not valid JSON: /],
  ['a list', '[]', /nodes\.json: the file is \[\], but must be an object with "nodes"/],
  ['null', 'null', /the file is null, but must be an object/],
  ['no nodes', { nodes: undefined }, /nodes is missing; it must be a list of 1 to 256 nodes/],
  ['an empty list of nodes', { nodes: [] }, /nodes is \[\], but must be a list of 1 to 256 nodes/],
  ['nodes as an object', { nodes: {} }, /nodes is \{\}, but must be a list/],
  ['a node as text', { nodes: ['n1'] }, /nodes\[0\] is "n1", but must be an object such as/],
  [
    'an unknown field',
    { quorum: 2 },
    /quorum is not a known setting; the allowed settings are clusterName, nodes, /,
  ],
  [
    'an unknown field of a node',
    withNode({ adr: 'x' }),
    /nodes\[1\]\.adr is not a known setting; the allowed settings are id, addr, /,
  ],
  [
    'an unknown timing',
    { timing: { heartbeat: 1 } },
    /timing\.heartbeat is not a known setting; the allowed settings are requestTimeoutMs, /,
  ],
  [
    'a field named __proto__',
    '{"nodes":[{"id":"n1","addr":"h:1"}],"n":1,"r":1,"w":1,"__proto__":{}}',
    /__proto__ is not a known setting/,
  ],
  ['a field with a line break', { 'a\nb': 1 }, /\["a\\nb"\] is not a known setting/],
  [
    'an empty unordered prefix',
    { redisUnordered: ['rl:', ''] },
    /redisUnordered\[1\] is "", but must not be empty.* never for locks or queues/,
  ],
  [
    'an unordered pattern',
    { redisUnordered: ['rl:*'] },
    /is "rl:\*", but must be a key prefix, not a pattern/,
  ],
  ['an unordered prefix of one database', { redisUnordered: ['@db1/rl:'] }, /must not name a database/],
  ['unordered prefixes as text', { redisUnordered: 'rl:' }, /redisUnordered is "rl:", but must be a list/],
  ['a path as id', withNode({ id: '../x' }), /nodes\[1\]\.id is "\.\.\/x", but must be 1 to 64 letters/],
  ['an empty id', withNode({ id: '' }), /nodes\[1\]\.id is "", but must be 1 to 64 letters/],
  ['an id that is a number', withNode({ id: 2 }), /nodes\[1\]\.id is 2, but must be 1 to 64 letters/],
  [
    'an address twice, by its name',
    withNode({ addr: 'LocalHost:9001' }),
    /nodes\[1\]\.addr is "localhost:9001", but must differ from nodes\[0\]\.addr/,
  ],
  ['an id twice', withNode({ id: 'n1' }), /nodes\[1\]\.id is "n1", but must differ from nodes\[0\]\.id/],
  [
    'ids that differ in case only',
    withNode({ id: 'N1' }),
    /nodes\[1\]\.id is "N1", but must differ from nodes\[0\]\.id/,
  ],
  [
    'an address twice',
    withNode({ addr: '127.0.0.1:9001' }),
    /nodes\[1\]\.addr is "127\.0\.0\.1:9001", but must differ from nodes\[0\]\.addr/,
  ],
  [
    'an address twice, spelt differently',
    withNode({ addr: '127.1:9001' }),
    /must differ from nodes\[0\]\.addr/,
  ],
  [
    'a peer address that is an address',
    withNode({ peerAddr: '127.0.0.1:9003' }),
    /nodes\[2\]\.addr is "127\.0\.0\.1:9003", but must differ from nodes\[1\]\.peerAddr/,
  ],
  [
    'an address without a port',
    withNode({ addr: '127.0.0.1' }),
    /nodes\[1\]\.addr is "127\.0\.0\.1", but must be host:port/,
  ],
  ['a missing address', withNode({ addr: undefined }), /nodes\[1\]\.addr is missing; it must be host:port/],
  ['an address as a URL', withNode({ addr: 'http://127.0.0.1:9001' }), /nodes\[1\]\.addr is "http:/],
  [
    'an address to bind only',
    withNode({ addr: '0.0.0.0:9001' }),
    /nodes\[1\]\.addr is "0\.0\.0\.0:9001", but must be an address that other nodes can connect to/,
  ],
  ['a weight of zero', withNode({ weight: 0 }), /nodes\[1\]\.weight is 0, but must be a number above 0/],
  ['a weight that is text', withNode({ weight: 'two' }), /nodes\[1\]\.weight is "two", but must be a number/],
  ['an empty zone', withNode({ zone: '' }), /nodes\[1\]\.zone is "", but must be 1 to 64 printable/],
  ['n above the nodes', { n: 4 }, /n is 4, but must be at most 3, the number of nodes/],
  [
    'the default n above the nodes',
    { nodes: three.slice(0, 2), n: undefined },
    /n is 3 \(the default\), but must be at most 2/,
  ],
  ['r above n', { r: 4 }, /r is 4, but must be at most n, which is 3/],
  ['w above n', { n: 2, r: 2, w: 3 }, /w is 3, but must be at most n, which is 2/],
  ['w of zero', { w: 0 }, /w is 0, but must be an integer from 1 to 256/],
  ['r as text', { r: 'two' }, /r is "two", but must be an integer from 1/],
  ['a broken n', { n: 2.5 }, /n is 2\.5, but must be an integer from 1/],
  ['vnodes of zero', { vnodes: 0 }, /vnodes is 0, but must be an integer from 1 to 65536/],
  [
    'partitions that are no power of two',
    { partitions: 100 },
    /partitions is 100, but must be a power of two/,
  ],
  ['fewer partitions than nodes', { partitions: 2 }, /partitions is 2, but must be at least 3/],
  [
    'too many partitions',
    { partitions: 131072 },
    /partitions is 131072, but must be an integer from 1 to 65536/,
  ],
  ['an unknown mode', { quorumMode: 'loose' }, /quorumMode is "loose", but must be "sloppy" or "strict"/],
  ['an unknown engine', { engine: 'rocksdb' }, /engine is "rocksdb", but must be "log" or "classic-level"/],
  [
    'an unknown durability',
    { durability: 'interval:0' },
    /durability is "interval:0", but must be always, interval/,
  ],
  [
    'a value limit above the ceiling',
    { valueBytesMax: storageLimits.valueBytesCeiling + 1 },
    /valueBytesMax is \d+, but must be an integer/,
  ],
  ['a name with a space', { clusterName: 'my shop' }, /clusterName is "my shop", but must be 1 to 64/],
  [
    'heartbeats too rare',
    { timing: { heartbeatMs: 1600 } },
    /timing\.peerDownAfterMs is 1600, but must be above timing\.heartbeatMs/,
  ],
  [
    'retries upside down',
    { timing: { hintRetryMsMin: 20_000 } },
    /timing\.hintRetryMsMax is 10000, but must be at least/,
  ],
  [
    'prefixes of siblings of which one begins with the other',
    { siblings: ['cart/b', { prefix: 'cart/', redis: 'newest' }] },
    /siblings\[0\] is "cart\/b", but must not begin with siblings\[1\], which already covers its keys/,
  ],
  [
    'a prefix of siblings that is there twice',
    { siblings: ['cart/', 'cart/'] },
    /^nodes.json: siblings\[1\] is "cart\/", but must not begin with siblings\[0\][^\n]*$/,
  ],
  [
    'an empty prefix of siblings',
    { siblings: [''] },
    /siblings\[0\] is "", but must be a key prefix of 1 to 256 characters/,
  ],
  [
    'a prefix of siblings with a star',
    { siblings: [{ prefix: 'cart/*' }] },
    /siblings\[0\]\.prefix is "cart\/\*", but must be a key prefix .* without a trailing \*/,
  ],
  [
    'another answer to Redis clients',
    { siblings: [{ prefix: 'cart/', redis: 'oldest' }] },
    /siblings\[0\].* is .*oldest.*, but must be .*"refuse" or "newest"/,
  ],
  ['siblings without a list', { siblings: 'cart/' }, /siblings is "cart\/", but must be a list of 1/],
  ['an empty list of siblings', { siblings: [] }, /siblings is \[\], .* omit the field/],
  [
    'groups of which one has the keys of another',
    { groups: ['bull:', 'bull:mail'] },
    /groups is \["bull:","bull:mail"\], but it has "bull:mail", which overlaps "bull:"/,
  ],
  [
    'groups without a list',
    { groups: '{}' },
    /groups is "\{\}", but must be a list of key prefixes, such as \["\{\}", "bull:"\]/,
  ],
  [
    'a cache without a size',
    { caches: { 'cache:': 'much' } },
    /caches\["cache:"\] is "much", but must be a size such as "2 GB"/,
  ],
  [
    'a cache of keys that keep siblings',
    { caches: { '': '2 GB' }, siblings: ['notes/'] },
    /caches is invalid: "" has keys under "notes\/", which keep siblings/,
  ],
  ['a long value', { engine: 'x'.repeat(500) }, /engine is "x{76}…, but must be/],
  ['scrub days below 0', { scrubDays: -1 }, /scrubDays.* must be a number of days from 0 \(never\) to 365/],
];

for (const [name, content, message] of refusals) {
  test(`a nodes file is refused for ${name}`, () => {
    assert.match(refusalOf(content), message);
  });
}

test('all problems are named at once, each with the file', () => {
  const lines = refusalOf({ n: 'three', nodes: [{ id: '/', addr: 'x', color: 1 }] }).split('\n');
  assert.equal(lines.length, 4);
  for (const line of lines) assert.match(line, /^nodes\.json: /);
});

test('numbers, true and false may stand in quotation marks', () => {
  const settings = read({ n: '3', r: ' 2', antiEntropy: 'false', ...withNode({ id: '7', weight: '1.5' }) });
  const [, { id, weight } = { id: '', weight: 0 }] = settings.nodes;
  assert.deepEqual([settings.config.quorum, id, weight], [{ n: 3, r: 2, w: 2 }, '7', 1.5]);
  assert.equal(createNodeConfig(settings, findNode(settings, '7').id).antiEntropy, false);
  assert.match(refusalOf({ r: '' }), /r is "", but must be an integer/);
});

test('a cache that can evict nothing is allowed with a warning, so that its node still starts', () => {
  for (const prefix of ['{user', '{shop}:page:', '@db3/bull:', '@db0/']) {
    const { warnings } = read({ caches: { [prefix]: '2 GB' }, groups: ['{}', 'bull:'] });
    assert.match(warnings.join(), /the cache ".*" evicts nothing/);
  }
});

test('a cache whose keys would begin with a star is allowed with a warning', () => {
  assert.match(read({ caches: { 'cache:*': '2 GB' } }).warnings.join(), /use "cache:" to match all keys/);
});

test('a quorum that may miss its own writes is allowed with a warning', () => {
  const settings = read({ r: 1, w: 2 });
  assert.match(settings.warnings.join(), /r \+ w is 3, not above n \(3\)/);
});

test('quorums with which only atomic updates need every replica are allowed with a warning', () => {
  assert.match(read({ r: 1, w: 3 }).warnings.join(), /atomic updates need all 3 replicas/);
  assert.deepEqual(read({ n: 1, r: 1, w: 1 }).warnings, []);
});

test('groups reach the nodes, and those that join', () => {
  const settings = read({ groups: ['{}', ''] });
  const [{ id } = { id: '' as never }] = settings.nodes;
  assert.deepEqual(
    [createNodeConfig(settings, id).groups, settings.sharedFields['groups']],
    [
      ['{}', ''],
      ['{}', ''],
    ],
  );
});

test('caches reach the nodes with their sizes in bytes', () => {
  const settings = read({ caches: { 'cache:': '2 GB', 'page:': 5_000 } });
  const [{ id } = { id: '' as never }] = settings.nodes;
  assert.deepEqual(createNodeConfig(settings, id).caches, [
    { prefix: 'cache:', bytes: 2e9 },
    { prefix: 'page:', bytes: 5_000 },
  ]);
});

test('keys that keep siblings are refused to Redis clients unless the file says otherwise', () => {
  const siblings = ['cart/', { prefix: 'profile/', redis: 'newest' }];
  const settings = read({ siblings });
  const [{ id } = { id: '' as never }] = settings.nodes;
  assert.deepEqual(createNodeConfig(settings, id).siblings, [
    { prefix: 'cart/', redis: 'refuse' },
    { prefix: 'profile/', redis: 'newest' },
  ]);
  assert.deepEqual(settings.sharedFields['siblings'], siblings, 'a node that joins gets them too');
});

test('an unknown node is refused with a list of the known ones', () => {
  const settings = read({});
  assert.throws(() => findNode(settings, 'n9'), /no node "n9" in nodes\.json; its nodes are n1, n2, n3/);
});

test('a missing or oversized file is refused', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'nodes-file-'));
  try {
    await assert.rejects(readNodesFile(join(folder, 'none.json')), /none\.json cannot be read: .*ENOENT/);
    const large = join(folder, 'large.json');
    await writeFile(large, ' '.repeat(programLimits.nodesFileBytesMax + 1));
    await assert.rejects(readNodesFile(large), /large\.json cannot be read: it has 1048577 bytes/);
  } finally {
    await rm(folder, { recursive: true });
  }
});

test('peerTls needs all of its files, and a refusal names the missing or wrong one', () => {
  const files = { ca: 'ca.crt', cert: '{id}.crt', key: '{id}.key' };
  assert.equal(read({ peerTls: files }).peerTls?.mode, 'required');
  for (const missing of ['ca', 'cert', 'key']) {
    const { [missing]: _, ...others }: Record<string, string> = files;
    assert.match(
      refusalOf({ peerTls: others }),
      new RegExp(`^nodes.json: peerTls\\.${missing} is missing; it must be the path of a PEM file`),
    );
  }
  assert.match(refusalOf({ peerTls: { ...files, key: '' } }), /peerTls\.key is "", but must be the path/);
  assert.match(refusalOf({ peerTls: true }), /peerTls is true, but must be an object such as/);
  assert.match(refusalOf({ peerTls: { ...files, mode: 'on' } }), /must be "required" or "optional"/);
  assert.match(refusalOf({ peerTls: { ...files, crl: 'x' } }), /peerTls\.crl is not a known setting/);
});

test('a dot that may separate thousands is never silently taken for a decimal point', () => {
  const advice = /is "2\.000.*", but must be unambiguous: .* write 2000 or 2$/;
  const withText = (field: string): string => `${JSON.stringify(base).slice(0, -1)}, ${field}}`;
  for (const field of [
    '"timing": {"requestTimeoutMs": "2.000"}',
    '"timing": {"heartbeatMs": 2.000}',
    '"valueBytesMax": 2.000',
    '"caches": {"a": 2.000}',
    '"caches": {"a": "2.000 MB"}',
  ]) {
    assert.match(refusalOf(withText(field)), advice);
  }
  assert.match(refusalOf({ valueBytesMax: '1.000.000' }), /must be an integer/);
  assert.match(refusalOf({ caches: { a: '1.500' } }), /write 1500 or 1\.5$/);
  const fraction = read({ caches: { a: '1.500 GB' } });
  assert.equal(fraction.config.caches?.[0]?.bytes, 1.5e9);
  assert.match(fraction.warnings.join(), /is read as 1\.5: write 1500/);
  // Only one reading is allowed here.
  assert.equal(read({ r: '2.000' }).config.quorum.r, 2);
  assert.equal(read(withText('"scrubDays": 2.000')).config.scrubMs, 2 * 86_400_000);
  assert.equal(read({ clusterName: 'v2.000' }).config.clusterName, 'v2.000');
});

test('r and w default to a majority of n', () => {
  const nodes = [1, 2, 3, 4, 5].map((number) => ({ id: `n${number}`, addr: `127.0.0.1:${number}` }));
  const quorumOf = (fields: object): string =>
    Object.values(parseNodesFile(JSON.stringify({ nodes, ...fields }), 'nodes.json').config.quorum).join('/');
  assert.deepEqual(
    [1, 2, 3, 4, 5].map((n) => quorumOf({ n })),
    ['1/1/1', '2/2/2', '3/2/2', '4/3/3', '5/3/3'],
  );
  assert.equal(quorumOf({ n: 5, w: 4 }), '5/3/4');
});
