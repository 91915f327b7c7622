/**
 * Lists the functions whose calls or bytes differ between this checkout and a commit, for each load. It counts both, since
 * `work-counts.txt` has only the totals of folders.
 *
 *   npm run work:compare              beside the commit that last changed `work-counts.txt`
 *   npm run work:compare -- COMMIT
 */

import { execFileSync } from 'node:child_process';
import { mkdtempDisposableSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { countWork } from './count-work.ts';
import { addWork, describeChanges, formatTotal, type Work } from './work.ts';

const repository = path.join(import.meta.dirname, '../../..');
const commit =
  process.argv[2] ??
  run('git', 'log', '-1', '--format=%h', '--', path.join(import.meta.dirname, 'work-counts.txt'));

using folder = mkdtempDisposableSync(path.join(tmpdir(), 'mini-dynamo-work-'));
const archive = path.join(folder.path, 'sources.tar');
run('git', 'archive', '--output', archive, commit, 'bin', 'src', 'package.json');
run('tar', '-xf', archive, '-C', folder.path);
symlinkSync(path.join(repository, 'node_modules'), path.join(folder.path, 'node_modules'));

const before = await countWork(folder.path);
for (const [title, work] of await countWork()) {
  const [recorded, counted] = [dropFolders(before.get(title) ?? {}), dropFolders(work)];
  console.log(`\n${title}: ${formatTotal(recorded)} at ${commit}, now ${formatTotal(counted)}`);
  for (const line of describeChanges({ recorded, counted, margin: 0.005 })) console.log(line);
}

/** Names each function by its file alone, so that a moved file makes no difference. */
function dropFolders(work: Work): Work {
  const functions: Work = {};
  for (const [name, cost] of Object.entries(work)) addWork(functions, path.posix.basename(name), cost);
  return functions;
}

function run(program: string, ...args: readonly string[]): string {
  return execFileSync(program, args, { cwd: repository, encoding: 'utf8' }).trim();
}
