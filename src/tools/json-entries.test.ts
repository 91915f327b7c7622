import assert from 'node:assert/strict';
import { test } from 'node:test';

import { splitJsonEntries } from './json-entries.ts';
import { readLines } from './line-reader.ts';

async function entriesOf(text: string): Promise<readonly (readonly [number, unknown])[]> {
  const source = async function* (): AsyncGenerator<Buffer> {
    yield await Promise.resolve(Buffer.from(text));
  };
  const entries: (readonly [number, unknown])[] = [];
  for await (const { number, bytes } of splitJsonEntries(readLines(source(), 1_000), 1_000)) {
    const isJson = /^[[{]/.test(bytes.toString().trim());
    entries.push([number, isJson ? JSON.parse(bytes.toString()) : bytes.toString()]);
  }
  return entries;
}

test('entries are the same however an editor has formatted the file', async () => {
  const values = [{ key: 'a', hash: { b: '{' } }, { key: 'é', list: ['}', ','] }, { key: 'c' }];
  const lines = values.map((value) => JSON.stringify(value));
  const files = {
    lines: lines.join('\n'),
    'an array in lines': `[\n${lines.join(',\n')}\n]\n`,
    'an array with its brackets beside the entries': `[${lines.join(', \n ')}]\n`,
    'a formatted array': JSON.stringify(values, undefined, 2),
    'a formatted array with tabs': JSON.stringify(values, undefined, '\t').replaceAll('\n', '\r\n'),
    'formatted objects': values.map((value) => JSON.stringify(value, undefined, 4)).join('\n'),
  };
  for (const [name, text] of Object.entries(files)) {
    const entries = await entriesOf(text);
    assert.deepEqual(
      entries.map(([, value]) => value),
      values,
      name,
    );
  }
});

test('an array on one line stays one entry, which the parser reports', async () => {
  assert.deepEqual(await entriesOf('[{"key":"a"}, {"key":"b"}]\n'), [[1, [{ key: 'a' }, { key: 'b' }]]]);
});

test('an entry is numbered by its first line, and a line that is not JSON by its own number', async () => {
  const text = '[\n  {\n    "key": "a"\n  },\n  wrong,\n  {\n    "key": "b"\n  }\n]';
  assert.deepEqual(await entriesOf(text), [
    [2, { key: 'a' }],
    [5, '  wrong'],
    [6, { key: 'b' }],
  ]);
  await assert.rejects(
    entriesOf(`{\n${'"a": 1,\n'.repeat(200)}`),
    /The entry that starts on line 1 is too large or has no closing brace/,
  );
});
