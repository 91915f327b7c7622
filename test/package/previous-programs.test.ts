/** Programs of earlier releases compile and run with the present client library, and with the one that they were written for. */

import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';

import { startHarness } from '../support/frontends/test-harness.ts';
import { withoutRelease } from '../support/releases/previous-release.ts';
import { releases } from '../support/releases/release-list.ts';

const root = path.join(import.meta.dirname, '../..');
const commits = ['db3acec4', '4a021705'];
const compilerOptions = {
  strict: true,
  // The library's own sources need it.
  exactOptionalPropertyTypes: true,
  noEmit: true,
  target: 'esnext',
  module: 'nodenext',
  lib: ['esnext'],
  types: ['node'],
  typeRoots: [path.join(root, 'node_modules/@types')],
  allowImportingTsExtensions: true,
  skipLibCheck: true,
};

/** `addLibrary` puts `src/client` into a folder. */
async function compileAndRun(
  t: TestContext,
  commit: string,
  addLibrary: (folder: string) => void,
): Promise<void> {
  const folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-program-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const program = `test/package/previous-programs/${commit}.ts`;
  addLibrary(folder);
  cpSync(path.join(root, program), path.join(folder, program));
  writeFileSync(path.join(folder, 'package.json'), '{"type":"module"}');
  writeFileSync(path.join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: [program] }));
  const compiler = path.join(root, 'node_modules/typescript/bin/tsc');
  const { stdout, status } = spawnSync(process.execPath, [compiler], { cwd: folder, encoding: 'utf8' });
  assert.deepEqual([stdout, status], ['', 0]);
  const { port } = await startHarness(t, { siblings: [{ prefix: 'notes/', redis: 'newest' }] });
  const { run } = (await import(pathToFileURL(path.join(folder, program)).href)) as {
    run: (url: string) => Promise<void>;
  };
  await run(`http://127.0.0.1:${port}`);
}

for (const release of releases.filter(({ commit }) => commits.includes(commit))) {
  const { commit } = release;
  test(`a program of ${commit} compiles and runs with the present library`, async (t) => {
    await compileAndRun(t, commit, (folder) => {
      // The library hashes keys with the code in `src/core`.
      for (const part of ['src/client', 'src/core'])
        cpSync(path.join(root, part), path.join(folder, part), { recursive: true });
    });
  });

  test(
    `the program of ${commit} compiles and runs with the library of that release`,
    { skip: withoutRelease(release) },
    async (t) => {
      await compileAndRun(t, commit, (folder) => {
        const input = execFileSync('git', ['archive', commit, 'src/client'], { cwd: root });
        execFileSync('tar', ['-x'], { cwd: folder, input });
      });
    },
  );
}
