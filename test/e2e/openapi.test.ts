/** `/openapi.json` as people use it: a validator passes it, and a client that is generated from it works. */

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import path from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';

import { startCluster } from '../../src/testing/test-cluster.ts';
import { findMismatch, type ApiDocument } from '../support/frontends/openapi-conformance.ts';
import { installCached, npm } from '../support/releases/install-cache.ts';
import { systemOnly } from '../support/skips.ts';

const packages = [
  '@seriousme/openapi-schema-validator@2.11.0',
  'openapi-fetch@0.17.0',
  'openapi-typescript@7.13.0',
  // The generator needs the compiler that is written in JavaScript.
  'typescript@5.9.3',
];

const program = `import createClient from 'openapi-fetch';
import type { paths } from './api.js';

const headers = { Accept: 'application/json' };
const client = createClient<paths>({ baseUrl: process.argv[2] ?? '', headers });
const put = await client.PUT('/kv/{key}', {
  params: { path: { key: 'cart' }, query: { ttl: 60_000 } },
  body: 'apples' as never,
  bodySerializer: String,
});
const { data } = await client.GET('/keys', { params: { query: { prefix: 'ca' } } });
const changed = await client.POST('/keys', { body: { changes: [{ key: 'cart', delete: true }] } });
const refused = await client.GET('/keys', { params: { query: { limit: 0 } } });
const names: (string | undefined)[] | undefined = data?.keys.map((each) => ('key' in each ? each.key : undefined));
const code = typeof refused.error === 'string' ? refused.error : refused.error?.code;
console.log(JSON.stringify([put.response.status, names, changed.response.status, code]));
`;

/** An operation, the status that it has to answer, and the path, body and headers of the request. */
type Exchange = readonly [
  name: string,
  status: number,
  path?: string,
  body?: unknown,
  headers?: Record<string, string>,
];

const kv = '/kv/{key}';
const exchanges: readonly Exchange[] = [
  [`PUT ${kv}`, 204, '/kv/cart', 'apples'],
  [`GET ${kv}`, 200, '/kv/cart'],
  [`GET ${kv}`, 304, '/kv/cart', undefined, { 'If-None-Match': '*' }],
  [`GET ${kv}`, 404, '/kv/none'],
  [`GET ${kv}`, 400, '/kv/cart?r=9'],
  [`PUT ${kv}`, 412, '/kv/cart', 'pears', { 'If-None-Match': '*' }],
  [`PUT ${kv}`, 204, '/kv/notes/1', 'one'],
  [`PUT ${kv}`, 204, '/kv/notes/1', 'two'],
  [`GET ${kv}`, 300, '/kv/notes/1'],
  [`GET ${kv}`, 300, '/kv/notes/1', undefined, { Accept: 'multipart/mixed' }],
  [`POST ${kv}`, 200, '/kv/count?add=5'],
  [`POST ${kv}`, 409, '/kv/cart?add=5'],
  [`DELETE ${kv}`, 204, '/kv/count'],
  ['POST /keys', 204, '/keys', { changes: [{ key: 'a', value: '1' }] }],
  ['POST /keys', 412, '/keys', { changes: [{ key: 'a', if_absent: true }] }],
  ['POST /keys/batch', 200, '/keys/batch', { method: 'GET', requests: [{ path: '/kv/cart' }] }],
  ['POST /keys/about', 200, '/keys/about', { keys: [{ key: 'cart' }, { key: 'none' }] }],
  ['GET /keys/activity', 200, '/keys/activity?key=cart'],
  ['GET /debug/why', 200, '/debug/why?key=cart'],
  ['POST /messages', 200, '/messages?channel=news', 'hello'],
  [
    'POST /commands',
    200,
    '/commands',
    {
      commands: [
        ['GET', 'cart'],
        ['INCR', 'cart'],
      ],
    },
  ],
  ['POST /redis', 200, '/redis', ['GET', 'none']],
  ['POST /redis', 400, '/redis', ['INCR', 'cart']],
  [
    'POST /redis/pipeline',
    200,
    '/redis/pipeline',
    [
      ['GET', 'cart'],
      ['INCR', 'cart'],
    ],
  ],
  [
    'POST /redis/multi-exec',
    200,
    '/redis/multi-exec',
    [
      ['GET', 'cart'],
      ['INCR', 'cart'],
    ],
  ],
  ['POST /redis/multi-exec', 400, '/redis/multi-exec', [['PING'], ['BOGUS']]],
  ['GET /redis/{words}', 200, '/redis/get/cart'],
  ['POST /internal/get', 200, '/internal/get', { key: 'cart' }],
  ['POST /internal/keys', 200, '/internal/keys', {}],
];

test('real answers match the description, with and without an Accept header', async () => {
  const settings = { siblings: ['notes/'], timing: { requestTimeoutMs: 60_000 } };
  await using cluster = await startCluster({ nodes: 1, settings });
  const url = cluster.url('n1');
  const document = (await (await fetch(`${url}/openapi.json`)).json()) as ApiDocument;
  // Every other operation is asked without arguments, which gives a page or an error.
  const bare = Object.entries(document.paths).flatMap(([template, methods]) =>
    Object.keys(methods).flatMap((method): Exchange[] =>
      template.includes('{') ? [] : [[`${method.toUpperCase()} ${template}`, 0, template]],
    ),
  );
  for (const accept of ['*/*', 'application/json']) {
    for (const [name, wanted, target, value, headers] of [...exchanges, ...bare]) {
      const [method = '', template = ''] = name.split(' ');
      const body =
        typeof value === 'object' ? JSON.stringify(value) : ((value as string | undefined) ?? null);
      const answer = await fetch(url + target, { method, body, headers: { Accept: accept, ...headers } });
      const seen = {
        status: answer.status,
        contentType: answer.headers.get('content-type'),
        text: await answer.text(),
      };
      if (wanted !== 0) assert.equal(seen.status, wanted, `${method} ${target}: ${seen.text}`);
      assert.equal(findMismatch(document, name, seen), undefined);
      if (seen.status < 400 || accept !== '*/*') continue;
      // Generators read the first media type.
      const { responses = {} } = document.paths[template]?.[method.toLowerCase()] ?? {};
      const [first] = Object.keys((responses[seen.status] ?? responses['default'])?.content ?? {});
      assert.equal(seen.contentType?.split(';')[0], first, `${seen.status} of ${name}`);
    }
  }
});

test(
  'a validator passes the document, and a client that is made from it works',
  { skip: systemOnly },
  async () => {
    await using cluster = await startCluster({ nodes: 1 });
    const url = cluster.url('n1');
    const folder = await installCached('openapi-tools', async (made) => {
      await writeFile(path.join(made, 'package.json'), '{"type":"module"}');
      await npm(made, 'install', '--no-audit', '--no-fund', ...packages);
    });
    const run = async (...words: readonly string[]): Promise<string> =>
      (await promisify(execFile)(process.execPath, words, { cwd: folder })).stdout;
    const document = path.join(folder, 'openapi.json');
    await writeFile(document, await (await fetch(`${url}/openapi.json`)).text());
    await run('node_modules/@seriousme/openapi-schema-validator/bin/validate-api-cli.js', document);
    await run('node_modules/openapi-typescript/bin/cli.js', document, '--output', 'api.d.ts');
    await writeFile(path.join(folder, 'shop.ts'), program);
    const strict = ['--strict', '--target', 'es2022', '--module', 'nodenext', '--skipLibCheck'];
    const types = path.join(import.meta.dirname, '../../node_modules/@types');
    const options = [...strict, '--types', 'node', '--typeRoots', types];
    await run('node_modules/typescript/bin/tsc', ...options, 'shop.ts');
    assert.deepEqual(JSON.parse(await run('shop.js', url)), [204, ['cart'], 204, 'BAD_REQUEST']);
  },
);
