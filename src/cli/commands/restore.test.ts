import assert from 'node:assert/strict';
import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';

import { runCommand, type CommandResult } from '../../../test/e2e/run-command.ts';
import {
  createClusterRecord,
  backUpNodes,
  startStoredNode,
  temporaryFolder,
} from '../../../test/support/frontends/stored-node.ts';
import type { StoredRecords } from '../../../test/support/node/stored-records.ts';
import { startHarness } from '../../../test/support/frontends/test-harness.ts';
import { createRecord, type RecordFields } from '../../../test/support/storage/store-contract-records.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { murmurHash } from '../../core/ring/token.ts';
import { contextForDot } from '../../core/siblings/causal-context.ts';
import { deriveJoinedDot, encodeSiblingRecord } from '../../core/siblings/sibling-record.ts';

type Fields = Omit<RecordFields, 'key'>;

const [older, backedUp, newer] = [{ wallMs: 1_000 }, { wallMs: 2_000 }, { wallMs: 3_000 }];
/** Each key's version in the backup, and in the cluster. */
const versions: Readonly<Record<string, readonly [Fields, Fields?]>> = {
  'cart/absent': [backedUp],
  'cart/older': [backedUp, older],
  'cart/deleted': [backedUp, { ...newer, tombstone: true }],
  revived: [backedUp, { ...older, tombstone: true }],
  same: [backedUp, backedUp],
  meter: [backedUp, newer],
  tombstone: [{ ...backedUp, tombstone: true }, older],
  rewritten: [{ ...backedUp, tombstone: true }, newer],
  expired: [{ ...backedUp, expiresAtMs: 5 }],
  expiring: [{ ...backedUp, expiresAtMs: 5 }, older],
};

interface Fixture {
  readonly records: StoredRecords;
  readonly restore: (...words: readonly string[]) => Promise<CommandResult>;
}

async function setUp(t: TestContext): Promise<Fixture> {
  const folder = await temporaryFolder(t);
  const source = await startStoredNode(t, { id: 'n1', folder });
  const { port, node } = await startHarness(t, { siblings: [{ prefix: 'notes/', redis: 'refuse' }] });
  for (const [key, [inBackup, inCluster]] of Object.entries(versions)) {
    await source.store.merge(createRecord({ key, ...inBackup }));
    if (inCluster !== undefined) await node.records.set(createRecord({ key, ...inCluster }));
  }
  // The backup's sibling is older than the cluster's, but concurrent with it.
  await source.store.merge(createSibling({ wallMs: 2_000, counter: 0, actor: 'n1.test' }));
  await node.records.set(createSibling({ wallMs: 3_000, counter: 0, actor: 'n2.test' }));
  const { backup } = await backUpNodes(folder, [source]);
  const restore: Fixture['restore'] = (...words) =>
    runCommand(['restore', backup, '--partial', '--addr', `127.0.0.1:${port}`, ...words]);
  return { records: node.records, restore };
}

function createSibling(dot: Parameters<typeof contextForDot>[0]): StoredRecord {
  const key = Buffer.from('notes/1');
  const siblings = [{ dot, contentType: '', expiresAtMs: 0, value: Buffer.from(dot.actor) }];
  const state = { siblings, causalContext: contextForDot(dot) };
  return encodeSiblingRecord(
    { key, token: murmurHash(key) },
    state,
    deriveJoinedDot(state, undefined),
    crc32,
  );
}

/** The keys of each tally in a JSON report. */
function readTallies({ stdout }: CommandResult): Record<string, string> {
  const fields = Object.entries(JSON.parse(stdout) as Record<string, { examples?: string[] } | null>);
  return Object.fromEntries(
    fields.flatMap(([name, tally]) => (tally?.examples ? [[name, tally.examples.sort().join(' ')]] : [])),
  );
}

test('a dry run writes nothing, and reports what the real run then does [slow]', async (t) => {
  for (const [words, expected] of [
    [
      [],
      {
        created: 'cart/absent revived',
        replaced: 'cart/older notes/1',
        deleted: 'expiring tombstone',
        left: 'cart/deleted expired meter same',
        newer: 'meter',
        deleted_later: 'cart/deleted',
        expired: 'expired',
        unreadable: '',
      },
    ],
    [
      ['--overwrite'],
      {
        created: 'cart/absent cart/deleted revived',
        replaced: 'cart/older meter notes/1 same',
        deleted: '',
        left: 'expired expiring',
        newer: 'meter',
        deleted_later: '',
        expired: 'expired expiring',
        unreadable: '',
      },
    ],
  ] as const) {
    const { records, restore } = await setUp(t);
    const listBytes = async (): Promise<Uint8Array[]> =>
      (await records.list()).map(({ bytes }) => bytes.slice());
    const before = await listBytes();
    assert.deepEqual(readTallies(await restore('--merge', '--json', '--dry-run', ...words)), expected);
    assert.deepEqual(await listBytes(), before);
    assert.deepEqual(readTallies(await restore('--merge', '--json', ...words)), expected);
  }
});

test('the hint names what else --overwrite replaces, and a selection spares it [slow]', async (t) => {
  const { records, restore } = await setUp(t);
  const meter = records.get('meter')?.bytes.slice();
  const { stdout } = await restore('--merge', '--dry-run');
  assert.match(stdout, /--overwrite also replaces the newer value of 1 key: "meter"\n$/);
  const selected = await restore(
    '--merge',
    '--overwrite',
    '--prefix',
    'cart/d',
    '--prefix',
    'sa',
    '--key',
    'met',
  );
  assert.equal(selected.stdout, '1 key created: "cart/deleted"\n1 key replaced: "same"\n0 keys left\n');
  assert.match(selected.stderr, /The backup has no value for --key "met"\./);
  assert.deepEqual(
    [selected.code, records.get('meter')?.bytes.slice(), records.has('cart/absent')],
    [1, meter, false],
  );
});

test('a merge keeps to its databases, including database 0 [slow]', async (t) => {
  const folder = await temporaryFolder(t);
  const source = await startStoredNode(t, { id: 'n1', folder });
  for (const key of ['a', 'b', '@db3/a', '@db3/b'])
    await source.store.merge(createRecord({ key, ...backedUp }));
  const { backup } = await backUpNodes(folder, [source]);
  const { port, node } = await startHarness(t);
  for (const [scope, expected, message] of [
    ['--db 0', 'a b', /missing nodes\.\n$/],
    ['--db 0:3', '@db3/a @db3/b', /missing nodes\.\n$/],
    ['--db 3 --key a', '@db3/a', /missing nodes\.\n$/],
    ['--db 3 --prefix b', '@db3/b', /missing nodes\.\n$/],
    ['--prefix a --prefix @db3/b', '@db3/b a', /missing nodes\.\n$/],
    ['--db 0 --key @db3/a', '', /no value for --key "@db3\/a"\.$/m],
    ['--db 0 --db 3:4', 'a b', /no value for --db 4\.$/m],
  ] as const) {
    await node.records.reset();
    const words = `--merge --overwrite --partial --addr 127.0.0.1:${port} ${scope}`.split(' ');
    const { stderr } = await runCommand(['restore', backup, ...words]);
    assert.equal((await node.records.keys()).join(' '), expected, scope);
    assert.match(stderr, message);
  }
});

test('a selection or dry run requires --merge, and an empty prefix is refused [slow]', async (t) => {
  const { restore } = await setUp(t);
  for (const words of [
    ['--dry-run'],
    ['--key', 'a'],
    ['--prefix', 'a'],
    ['--db', '0'],
    ['--merge', '--prefix', ''],
  ]) {
    const { code, stderr } = await restore(...words);
    assert.match(stderr, /require --merge|must not be empty/);
    assert.equal(code, 2);
  }
});

test('--to restores a node although the backup lacks one of its workers, whose data it leaves alone [slow]', async (t) => {
  const folder = await temporaryFolder(t);
  const plain = createClusterRecord(['n1', 'n1-2', 'n2']);
  const [first] = plain.members;
  assert.ok(first !== undefined);
  const members = plain.members.map((member) =>
    member.id === 'n2' ? member : { ...member, node: first.id },
  );
  const source = await startStoredNode(t, { id: 'n1', folder, record: { ...plain, members } });
  await source.store.merge(createRecord({ key: 'a', ...backedUp }));
  const { backup } = await backUpNodes(folder, [source]);
  const restore = (id: string): Promise<CommandResult> =>
    runCommand(['restore', backup, id, '--to', join(folder, `to-${id}`), '--replace', '--json']);
  const workerFolder = join(folder, 'to-n1', 'worker-2');
  await mkdir(workerFolder, { recursive: true });
  await writeFile(join(workerFolder, 'node-state.json'), '');

  const { code, stdout, stderr } = await restore('n1');
  assert.equal(code, 0, stderr);
  assert.partialDeepStrictEqual(JSON.parse(stdout), { nodes: [{ id: 'n1', starts_empty: false }] });
  assert.match(stderr, /n1-2 is not in the backup/);
  assert.deepEqual(await readdir(workerFolder), ['node-state.json']);
  assert.match((await restore('n2')).stderr, /The backup has n1, but not n2\./);
});

test('--keys-from excludes the other selections, and leaves a key whose value has expired in the backup [slow]', async (t) => {
  const { restore, records } = await setUp(t);
  const list = join(await temporaryFolder(t), 'list.jsonl');
  await writeFile(list, '{"key":"expired"}');
  for (const words of [[], ['--merge', '--overwrite'], ['--merge', '--prefix', 'cart/']])
    assert.match((await restore('--keys-from', list, ...words)).stderr, /--keys-from requires --merge/);
  const { code, stdout } = await restore('--merge', '--keys-from', list);
  assert.match(stdout, /^ {2}"expired": the backup's value has expired$/m);
  assert.deepEqual([code, records.has('expired')], [1, false]);
});
