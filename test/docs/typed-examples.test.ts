/** The TypeScript examples of the pages compile under the strict settings that applications have. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { test } from 'node:test';

const root = path.join(import.meta.dirname, '../..');
const pages = [
  'README.md',
  'docs/guides/client-library.md',
  'docs/guides/concurrent-updates.md',
  'docs/guides/data-modelling.md',
  'docs/reference/client-api.md',
];
/** Examples that go on from the first ones of their page. */
const beginning =
  "import { connect } from 'mini-dynamo';\nconst db = connect(['http://127.0.0.1:9001'], { keysAs: 'text' });\n";

const compilerOptions = {
  strict: true,
  exactOptionalPropertyTypes: true,
  noUncheckedIndexedAccess: true,
  noEmit: true,
  target: 'es2024',
  module: 'nodenext',
  lib: ['es2025', 'esnext.disposable'],
  types: ['node'],
  typeRoots: [path.join(root, 'node_modules/@types')],
  allowImportingTsExtensions: true,
  skipLibCheck: true,
  paths: {
    'mini-dynamo': [path.join(root, 'src/client/client.ts')],
    'mini-dynamo/testing': [path.join(root, 'src/testing/test-cluster.ts')],
  },
};

test('every TypeScript example compiles in strict TypeScript [slow]', (context) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-typed-'));
  context.after(() => rmSync(folder, { recursive: true }));
  let count = 0;
  for (const page of pages) {
    const text = readFileSync(path.join(root, page), 'utf8');
    for (const [, code = ''] of text.matchAll(/```ts\n([\s\S]*?)```/g)) {
      const isWhole = !/\bdb\.|= connect\(/.test(code) || code.includes('const db =');
      const name = `${path.basename(page, '.md')}-${++count}.mts`;
      writeFileSync(path.join(folder, name), isWhole ? code : beginning + code);
    }
  }
  assert.ok(count > 15);
  for (const name of ['chat.mts', 'flags.mts', 'leader-election.mts'])
    copyFileSync(path.join(root, 'examples', name), path.join(folder, name));
  writeFileSync(path.join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions, include: ['*.mts'] }));
  const { stdout } = spawnSync(process.execPath, [path.join(root, 'node_modules/typescript/bin/tsc')], {
    cwd: folder,
    encoding: 'utf8',
  });
  assert.equal(stdout, '');
});
