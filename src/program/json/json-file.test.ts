import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';

import fc from 'fast-check';

import { parseJson, readJsonText } from './json-file.ts';

let folder = '';
before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'json-file-'));
});
after(() => rm(folder, { recursive: true }));

async function read(bytes: Uint8Array): Promise<unknown> {
  const path = join(folder, 'file.json');
  await writeFile(path, bytes);
  return parseJson(await readJsonText(path, 'A hint.'), path);
}

test('a file has the same content in each encoding of an editor', async () => {
  const content = { zone: 'Köln 東京 🚀', nodes: [1, { a: 'b' }] };
  const text = JSON.stringify(content, undefined, 2).replaceAll('\n', '\r\n');
  for (const mark of ['', '\uFEFF']) {
    const utf16 = Buffer.from(mark + text, 'utf16le');
    const savings = { utf8: Buffer.from(mark + text), utf16, swapped: Buffer.from(utf16).swap16() };
    for (const [name, bytes] of Object.entries(savings)) {
      assert.deepEqual(await read(bytes), content, `${name} ${mark === '' ? 'without' : 'with'} a mark`);
    }
  }
});

test('text of another encoding is refused, not guessed', async () => {
  await assert.rejects(read(Buffer.from('{"zone":"Köln"}', 'latin1')), {
    code: 'CONFIG_INVALID',
    message: /file\.json cannot be read: it is not valid UTF-8; save it as UTF-8\nA hint\./,
  });
});

test('an unreadable file is refused with its path and the reason', async () => {
  await assert.rejects(
    readJsonText(join(folder, 'none.json'), ''),
    /none\.json cannot be read: it does not exist \(ENOENT\)/,
  );
  await assert.rejects(readJsonText(folder, ''), /cannot be read: it is a folder \(EISDIR\)/);
});

test('comments and trailing commas are allowed, and strings are left unchanged', () => {
  const text = `// The cluster of "shop"
  { "url": "http://a//b, /* c */", /* two
     lines */ "list": [1, 2, ], // "list": 3
    "quote": "\\"//", }`;
  assert.deepEqual(parseJson(text, 'nodes.json'), {
    url: 'http://a//b, /* c */',
    list: [1, 2],
    quote: '"//',
  });
  assert.throws(() => parseJson('{ /* x\n */ "a" 1 }', 'nodes.json'), /line 2 column 9/);
  for (const wrong of ['[1,,2]', '[,]', '{"a":1 /* }']) {
    assert.throws(() => parseJson(wrong, 'nodes.json'), /nodes\.json is not valid JSON/);
  }
});

test('a field that is given twice is refused by its name, wherever it is', () => {
  const text = String.raw`{"n":1,"nodes":[{"id":"n1"},{"id":"a,\"id\":","x":{"id":1},"\u0069d":"n2"}],"n":3}`;
  assert.throws(() => parseJson(text, 'nodes.json'), {
    code: 'CONFIG_INVALID',
    message:
      'nodes.json: nodes[1].id is given twice; keep one of them\n' +
      'nodes.json: n is given twice; keep one of them',
  });
});

test('JSON.stringify never repeats a field', () => {
  fc.assert(
    fc.property(fc.jsonValue(), (value) => {
      const text = JSON.stringify(value, undefined, 1);
      assert.deepEqual(parseJson(text, 'any.json'), JSON.parse(text));
    }),
    { seed: 1 },
  );
});
