/** What people type into the console, and the JSON that it shows them. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';

import { parseArgs } from '../../console/parse-args.ts';
import { quote } from '../../console/escapes.ts';
import { fromBytes, percentDecode, percentEncode, toBytes } from '../../console/key-names.ts';
import { formatRequestCount, countFailed, countSlow } from '../../console/failure-counts.ts';
import { detectLineStyle, toOneLineJson, prettyJson } from '../../console/json-text.ts';
import { mergeTexts } from '../../console/diff-merge.ts';
import { parseDurationMs } from '../../console/format.ts';
import type { RequestsPage } from '../../src/api/console-schemas.ts';

const seeded = { seed: 68, numRuns: 300 };

test('a time is understood by its whole unit, or refused', () => {
  const day = 86_400_000;
  const times = {
    '1 month': 30 * day,
    '6 Months': 180 * day,
    '2 weeks': 14 * day,
    '1y': 365 * day,
    'in 4 d 9 h': 4.375 * day,
    '1.5h': 5_400_000,
    '10 MIN': 600_000,
    '1m30s': 90_000,
    '90000 ms': 90_000,
    '5 milliseconds': 5,
    Never: Infinity,
  };
  for (const [text, ms] of Object.entries(times)) assert.equal(parseDurationMs(text), ms, text);
  const unclear = '1M|5|0 s|0.1 ms|-1 h|1.000 s|1,5 h|2 decades|3 semesters|1 microsecond|1 h or so|1e3 s';
  for (const text of unclear.split('|')) assert.equal(parseDurationMs(text), undefined, text);
});

test('a command line is split as redis-cli splits it', () => {
  assert.deepEqual(parseArgs(String.raw` SET  "a b\n\"" 'c\'\x41' "" \x41 k"\xc3\xa9"`), [
    'SET',
    'a b\n"',
    String.raw`c'\x41`,
    '',
    String.raw`\x41`,
    'ké',
  ]);
  assert.deepEqual(parseArgs(String.raw`"\xff\x00é"`).map(toBytes), [Uint8Array.of(0xff, 0, 0xc3, 0xa9)]);
  for (const line of ['SET a "b', "SET a it's", 'SET "a"b c', String.raw`SET a 'b\'`])
    assert.throws(() => parseArgs(line), /Invalid argument/, line);
});

test('any bytes can be typed with escapes', async () => {
  const property = fc.property(fc.uint8Array(), (bytes) => {
    const [word = ''] = parseArgs(`"${Buffer.from(bytes).toString('hex').replaceAll(/../g, '\\x$&')}"`);
    assert.deepEqual(toBytes(word), bytes);
  });
  await fc.assert(property, seeded);
});

test('any bytes are shown as an argument that gives the same bytes', async () => {
  const text = fc.string({ unit: 'binary' }).map((each) => new TextEncoder().encode(`\\"${each}`));
  const property = fc.property(fc.oneof(fc.uint8Array(), text), (bytes) => {
    const [word = ''] = parseArgs(quote(fromBytes(bytes)));
    assert.deepEqual(toBytes(word), bytes);
  });
  await fc.assert(property, seeded);
});

test('any name survives a URL, and typed text stands for itself', async () => {
  const property = fc.property(fc.uint8Array(), fc.string({ unit: 'binary' }), (bytes, text) => {
    assert.deepEqual(toBytes(percentDecode(percentEncode(fromBytes(bytes)))), bytes);
    for (const typed of [text, `base64:${text}`, String.raw`\xfe${text}`])
      assert.deepEqual(toBytes(typed), new TextEncoder().encode(typed));
  });
  await fc.assert(property, seeded);
});

test('any JSON is formatted as JSON.stringify does, and restored to the same text', async () => {
  const property = fc.property(fc.jsonValue(), (value) => {
    const [text, pretty] = [JSON.stringify(value), JSON.stringify(value, null, 2)];
    assert.equal(prettyJson(text), pretty);
    assert.equal(toOneLineJson(pretty, 'compact'), text);
    assert.deepEqual(JSON.parse(mergeTexts([text, text])), JSON.parse(text));
  });
  await fc.assert(property, seeded);
});

test('formatting keeps digits, escapes, the order of fields and the spacing of Python', () => {
  const text = String.raw`{"b": 1234567890123456789, "1": [1.0, "\u00e9, \/"]}`;
  assert.equal(detectLineStyle(text), 'spaced');
  assert.equal(toOneLineJson(prettyJson(text) ?? '', 'spaced'), text);
  for (const other of ['{ "a": 1 }', '{"a":', '']) assert.equal(prettyJson(other), undefined);
});

test('a merge keeps the digits of numbers, and takes the latest of single values', () => {
  const merged = mergeTexts([
    String.raw`{"id":1234567890123456789,"ids":[1234567890123456789,"\u00e9"],"state":"old"}`,
    '{"ids":[1234567890123456788,"é"],"state":"new","price":1.50}',
  ]);
  assert.equal(
    toOneLineJson(merged, 'compact'),
    String.raw`{"id":1234567890123456789,"ids":[1234567890123456789,"\u00e9",1234567890123456788],"state":"new","price":1.50}`,
  );
  assert.equal(mergeTexts(['oldest', 'older', 'latest']), 'oldest\nolder\nlatest');
  assert.equal(mergeTexts(['a\nold\nz\nkept', 'a\nnew\nz']), 'a\nold\nnew\nz\nkept');
  const deep = '['.repeat(50_000) + ']'.repeat(50_000);
  assert.equal(mergeTexts([deep, deep]), deep);
});

test('the length of a list that may be truncated is shown as a lower bound', () => {
  const pageOf = (listed: number, lastMinute: number): RequestsPage => {
    const requests = Array.from({ length: listed }, () => ({}) as RequestsPage['failed'][number]);
    return {
      failed: requests,
      slow: requests,
      failed_last_minute: lastMinute,
      more_failed: false,
      more_slow: listed === 200,
    };
  };
  const pages = [pageOf(0, 0), pageOf(12, 3), pageOf(200, 0), pageOf(50, 1_300)];
  assert.deepEqual(pages.map(countFailed).map(formatRequestCount), ['0', '12', '200+', '1,300+']);
  assert.deepEqual(pages.map(countSlow).map(formatRequestCount), ['0', '12', '200+', '50']);
});
