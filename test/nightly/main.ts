/**
 * `npm run nightly -- [JOB or GROUP...]` runs the nightly jobs (`jobs.ts`), and ends with a table. It exits with 1 unless all have passed.
 *
 *     --seed FIRST         the first seed; random by default
 *     --seeds N            the number of simulator seeds; 2,000 by default
 *     --since COMMIT       only the mutants of the files that differ from COMMIT
 *     --kubernetes=FLAGS   the flags of test/deploy/kubernetes/main.ts, which name a cluster and its images
 *     --publish            the jobs that measure published figures write them to benchmark/report
 *     --list               prints the jobs as JSON, and runs nothing
 */

import { execFileSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';

import { listJobs } from './jobs.ts';
import { formatResults, runJobs, selectJobs } from './run-jobs.ts';

const folder = '.tmp/nightly';
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seed: { type: 'string', default: String(randomInt(100_000, 2 ** 31)) },
    seeds: { type: 'string', default: '2000' },
    since: { type: 'string' },
    kubernetes: { type: 'string' },
    publish: { type: 'boolean', default: false },
    list: { type: 'boolean', default: false },
  },
});
if (![values.seed, values.seeds].every((text) => /^[1-9]\d*$/.test(text)))
  throw new RangeError('--seed and --seeds must be whole numbers above 0');
const jobs = selectJobs(listJobs({ ...values, folder }), positionals);

if (values.list)
  console.log(JSON.stringify(jobs.map(({ name, tools, needsRoot }) => ({ name, tools, needsRoot }))));
else {
  execFileSync(process.execPath, ['scripts/test/install-test-tools.mjs'], { stdio: 'inherit' });
  const commit = execFileSync('git', ['describe', '--always', '--dirty'], { encoding: 'utf8' }).trim();
  const interruption = new AbortController();
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(name, () => interruption.abort());
  const results = await runJobs(jobs, { folder, signal: interruption.signal, print: console.log });
  console.log(`\nCommit ${commit}, with --seed ${values.seed}:\n\n${formatResults(results)}`);
  process.exitCode = results.every(({ verdict }) => verdict === 'passed') ? 0 : 1;
}
