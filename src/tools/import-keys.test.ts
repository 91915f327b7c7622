import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';

import { startHarness, type Harness, type Reply } from '../../test/support/frontends/test-harness.ts';
import { contextForDot } from '../core/siblings/causal-context.ts';
import { encodeSiblings, siblingsContentType } from '../core/siblings/sibling-codec.ts';
import { encodeCollection } from '../values/collection-codec.ts';
import { List } from '../values/collections/list.ts';
import { exportKeys } from './export-keys.ts';
import type { ExportedPart } from './expired-field-filter.ts';
import { toImportEntries, importKeys, type ImportEntry, type ImportResult } from './import-keys.ts';
import { formatLine } from './json-line.ts';
import { LongTask } from './long-task.ts';
import { RetryingClient } from './retrying-client.ts';
import { formatCounts } from './version-writer.ts';
import { readLines } from './line-reader.ts';

const errors: string[] = [];

async function importText(
  { port }: Harness,
  text: string,
  { from = 1, overwrites: overwrite = false, task = new LongTask() } = {},
): Promise<ImportResult> {
  using client = new RetryingClient({ host: '127.0.0.1', port });
  const source = async function* (): AsyncGenerator<Buffer> {
    yield await Promise.resolve(Buffer.from(text));
  };
  errors.length = 0;
  const onError = (name: string, reason: string): void => void errors.push(`${name}: ${reason}`);
  const entries = toImportEntries(readLines(source(), 10_000));
  return await importKeys({ client, task, from, overwrite, entries, progress: () => 0, onError });
}

async function valueOf({ request }: Harness, key: string): Promise<string> {
  return (await request('GET', `/kv/${key}`)).body.toString().trimEnd();
}

test('for a duplicate key the newer version wins, or the last line if there are no versions', async (t) => {
  const harness = await startHarness(t);
  const line = (key: string, value: string, wallMs?: number): string =>
    JSON.stringify({ key, value, ...(wallMs === undefined ? {} : { version: `${wallMs}-0-n9.x` }) });
  const text = [
    line('a', 'old', 5),
    line('a', 'new', 7),
    line('a', 'older', 4),
    line('b', '1'),
    line('b', '2'),
  ];
  const { counts } = await importText(harness, text.join('\n'));
  assert.deepEqual(counts, { written: 4, newer: 1, deleted: 0, expired: 0, refused: 0 });
  assert.deepEqual([await valueOf(harness, 'a'), await valueOf(harness, 'b')], ['new', '2']);
});

test('newer values and deletes are kept without --overwrite', async (t) => {
  const harness = await startHarness(t);
  await harness.request('PUT', '/kv/a', { body: 'newer' });
  await harness.request('PUT', '/kv/b', { body: 'x' });
  await harness.request('DELETE', '/kv/b');
  const text = ['a', 'b'].map((key) => `{"key":"${key}","value":"old","version":"5-0-n9.x"}\n`).join('');
  const { counts } = await importText(harness, text);
  assert.deepEqual(counts, { written: 0, newer: 1, deleted: 1, expired: 0, refused: 0 });
  assert.match(formatCounts(counts), /^1 key was not restored because of a later delete.*--overwrite/m);
  assert.equal(await valueOf(harness, 'a'), 'newer');
  assert.equal((await importText(harness, text, { overwrites: true })).counts.written, 2);
  assert.deepEqual([await valueOf(harness, 'a'), await valueOf(harness, 'b')], ['old', 'old']);
});

test('an expired version deletes older versions, but no newer version', async (t) => {
  const harness = await startHarness(t);
  const { wallMs } = harness.node;
  await harness.request('PUT', '/kv/newer', { body: 'x' });
  const lines = ['session', 'newer'].flatMap((key) => [
    { key, value: 'monday', version: `${wallMs - 9_000_000}-0-n9.x` },
    { key, value: 'tuesday', version: `${wallMs - 8_000_000}-0-n9.x`, expires_at_ms: wallMs - 1 },
  ]);
  const { counts } = await importText(harness, lines.map((line) => JSON.stringify(line)).join('\n'));
  assert.deepEqual(counts, { written: 1, newer: 1, deleted: 0, expired: 2, refused: 0 });
  assert.equal((await harness.request('GET', '/kv/session')).status, 404);
  assert.equal(await valueOf(harness, 'newer'), 'x');
});

test('invalid lines are reported and the rest is written; if nearly all are invalid the import stops', async (t) => {
  const harness = await startHarness(t, { valueBytesMax: 10 });
  const lines = [
    '{"key":"a","value":"1"}',
    'b',
    '{"key":"c","value":"12345678901"}',
    '{"key":"d","value":"1"}',
  ];
  const { counts, next } = await importText(harness, lines.join('\n'));
  assert.deepEqual(counts, { written: 2, newer: 0, deleted: 0, expired: 0, refused: 2 });
  assert.equal(next, undefined);
  assert.deepEqual(errors.toSorted()[0], 'Line 2: invalid JSON');
  assert.match(errors.toSorted()[1] ?? '', /^Line 3: .*10/);
  const csv = await importText(harness, 'key,value\n'.repeat(1_000));
  assert.match(csv.failure?.message ?? '', /^20 entries cannot be imported; the rest were not attempted/);
});

test('all elements of a collection are imported except oversized ones, in one part or several', async (t) => {
  const harness = await startHarness(t, { valueBytesMax: 600_000 });
  const items = ['a', 'b', 'x'.repeat(700_000), 'c', 'd'];
  const partOf = (firstIndex: number, part: readonly string[]): ImportEntry => ({
    ...{ number: firstIndex + 1, bytes: 0, name: () => `Part ${firstIndex}` },
    parse: () => ({ key: Buffer.from('l'), ...encodeCollection(new List(part), Infinity), firstIndex }),
  });
  using client = new RetryingClient({ host: '127.0.0.1', port: harness.port });
  const missing = /^Part \d: 1 element was skipped: .*585 KiB/;
  for (const parts of [[partOf(0, items)], items.map((item, index) => partOf(index, [item]))]) {
    errors.length = 0;
    const entries = Readable.from(parts) as AsyncIterable<ImportEntry>;
    const onError = (name: string, reason: string): void => void errors.push(`${name}: ${reason}`);
    const options = {
      client,
      task: new LongTask(),
      from: 1,
      overwrite: true,
      entries,
      progress: () => 0,
      onError,
    };
    assert.equal((await importKeys(options)).counts.refused, 1);
    assert.equal(errors.length, 1);
    assert.match(errors[0] ?? '', missing);
    assert.equal(await valueOf(harness, 'l'), '["a","b","c","d"]');
    await harness.request('DELETE', '/kv/l');
  }
});

test('all lines before an unreadable position are written, and the position to resume at is reported', async (t) => {
  const harness = await startHarness(t);
  const text = `{"key":"a","value":"1"}\n{"key":"b","value":"2"}\n{"key":"c","value":"${'x'.repeat(10_000)}"}`;
  const { counts, next, failure } = await importText(harness, text);
  assert.deepEqual([counts.written, next], [2, 3]);
  assert.match(failure?.message ?? '', /^Line 3 exceeds the maximum length/);
  assert.deepEqual([await valueOf(harness, 'a'), await valueOf(harness, 'b')], ['1', '2']);
});

test('an import resumes at the line where it was interrupted [slow]', async (t) => {
  const harness = await startHarness(t);
  const text = Array.from({ length: 2_500 }, (_, index) => `{"key":"${index}","value":"x"}\n`).join('');
  const task = new LongTask();
  task.progress = () => void (task.isInterrupted = true);
  const first = await importText(harness, text, { task });
  assert.ok(first.next !== undefined && first.next > 1_000 && first.next < 2_500, `${first.next}`);
  assert.equal(harness.node.records.size, first.next - 1);
  const second = await importText(harness, text, { from: first.next });
  assert.equal(first.counts.written + second.counts.written, 2_500);
  assert.equal(harness.node.records.size, 2_500);
});

test('siblings come back as they were exported, unless the key has been merged or deleted since [slow]', async (t) => {
  const siblings = [{ prefix: 'cart/', redis: 'refuse' }] as const;
  const source = await startHarness(t, { siblings });
  for (const body of ['milk', 'bread']) await source.request('PUT', '/kv/cart/1', { body });
  await source.request('PUT', '/kv/cart/2', { body: 'alone' });
  const lines: string[] = [];
  using client = new RetryingClient({ host: '127.0.0.1', port: source.port });
  const write = async (part: ExportedPart): Promise<void> =>
    void lines.push(await Promise.resolve(formatLine(part)));
  await exportKeys({
    client,
    task: new LongTask(),
    prefix: '',
    from: undefined,
    onRefused: () => undefined,
    write,
  });
  const text = lines.join('');
  assert.match(text, /"value":"alone"/);

  const target = await startHarness(t, { siblings });
  assert.equal((await importText(target, text)).counts.written, 2);
  const before = await source.request('GET', '/kv/cart/1');
  const after = await target.request('GET', '/kv/cart/1');
  assert.deepEqual([after.status, String(after.body)], [300, String(before.body)]);
  assert.equal(await valueOf(target, 'cart/2'), 'alone');
  assert.equal((await importText(source, text)).counts.newer, 2);
  for (const key of ['cart/1', 'cart/2']) await source.request('DELETE', `/kv/${key}`);
  assert.equal((await importText(source, text)).counts.deleted, 2);
  assert.equal((await source.request('GET', '/kv/cart/1')).status, 404);
  assert.equal((await importText(source, text, { overwrites: true })).counts.written, 2);
  assert.match(await valueOf(source, 'cart/1'), /^\{"siblings":\[\{"value":"milk",.*\{"value":"bread",/);

  // Values that were written there since stay beside them.
  const busy = await startHarness(t, { siblings });
  busy.node.wallMs += 1_000;
  await busy.request('PUT', '/kv/cart/1', { body: 'eggs' });
  assert.deepEqual(
    [await importText(busy, text), await importText(busy, text)].map(({ counts }) => counts.newer),
    [0, 2],
  );
  assert.match(await valueOf(busy, 'cart/1'), /"milk".*"bread".*"eggs"/);

  const plain = await startHarness(t);
  for (const overwrites of [false, true]) {
    assert.equal((await importText(plain, text, { overwrites })).counts.refused, 1);
    assert.match(errors.join(), /enable siblings for its prefix|does not have siblings enabled/);
    assert.deepEqual(await plain.node.records.keys(), ['cart/2']);
  }

  const headers = { 'X-Unless-Newer-Than': '"1800000000000-0-x"', 'Content-Type': siblingsContentType };
  const put = (body: Uint8Array): Promise<Reply> => source.request('PUT', '/kv/cart/1', { headers, body });
  assert.equal((await put(Buffer.from('no siblings'))).status, 400);
  // A value from the future would hide later writes. The node refuses it by its context.
  const wallMs = 2 ** 47;
  await put(
    encodeSiblings({ siblings: [], causalContext: contextForDot({ wallMs, counter: 0, actor: 'n1.test' }) }),
  );
  assert.equal(source.node.puts.at(-1)?.context?.wallMs, wallMs);
});
