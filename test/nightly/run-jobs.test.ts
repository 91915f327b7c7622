import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';

import manifest from '../../package.json' with { type: 'json' };
import { withoutLinux } from '../support/skips.ts';
import { listJobs, type Job } from './jobs.ts';
import { formatResults, runJobs, selectJobs } from './run-jobs.ts';

const folder = mkdtempSync(join(tmpdir(), 'mini-dynamo-nightly-'));
after(() => rmSync(folder, { recursive: true }));
const jobs = listJobs({ seed: '1', seeds: '1', publish: false, folder: 'logs' });
const passing: Job = { name: 'group/passing', command: 'echo out; echo error >&2', minutesMax: 5 };

test('every job has its own name, and runs programs and scripts that exist', () => {
  assert.equal(new Set(jobs.map(({ name }) => name)).size, jobs.length);
  for (const { command } of jobs) {
    for (const [file] of command.matchAll(/\S+\.(?:ts|mjs)\b/g))
      assert.ok(existsSync(join(import.meta.dirname, '../..', file)), file);
    for (const [, script = ''] of command.matchAll(/npm run --silent (\S+)/g))
      assert.ok(script in manifest.scripts, script);
  }
});

test('a name selects a job or a group, and an unknown one is refused', () => {
  const names = selectJobs(jobs, ['Regions', 'memory', 'memory/replies']).map(({ name }) => name);
  assert.deepEqual(names, ['regions', 'memory/replies', 'memory/requests']);
  assert.equal(selectJobs(jobs, []), jobs);
  assert.throws(() => selectJobs(jobs, ['mem']), /no job "mem"; the jobs are mutants, /);
});

test('a run goes on after a failure, and says why a job has not passed', { skip: withoutLinux }, async () => {
  const given = [
    { ...passing, name: 'failing', command: 'exit 3' },
    { name: 'hanging', command: 'sleep 600', minutesMax: 0.001 },
    { ...passing, name: 'unsupported', checkSupport: () => 'it needs a cluster' },
    passing,
  ];
  const table = formatResults(
    await runJobs(given, { folder, signal: new AbortController().signal, print: () => undefined }),
  );
  assert.match(table, /failing \| failed .* exit code 3; see .*failing\.log/);
  assert.match(table, /hanging \| failed .* timed out/);
  assert.match(table, /unsupported \| not run .* it needs a cluster/);
  assert.match(table, /\n1 passed, 2 failed, 1 not run$/);
  assert.equal(readFileSync(join(folder, 'group/passing.log'), 'utf8'), 'out\nerror\n');
});

test('an interruption stops the running job, and starts no other', { skip: withoutLinux }, async () => {
  const interruption = new AbortController();
  const given = [{ name: 'hanging', command: 'sleep 600', minutesMax: 20 }, passing];
  const running = runJobs(given, { folder, signal: interruption.signal, print: () => undefined });
  interruption.abort();
  assert.match(formatResults(await running), /0 passed, 0 failed, 2 not run$/);
});
