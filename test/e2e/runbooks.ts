/**
 * Runs the commands in the operations manual verbatim, in an isolated network namespace. Requires root.
 *
 *   node test/e2e/runbooks.ts machines|migration|applications PACKAGE.tgz
 *   node test/e2e/runbooks.ts growth PACKAGE.tgz 1|2
 *   node test/e2e/runbooks.ts upgrade PACKAGE.tgz EARLIER-PACKAGE.tgz
 */

import { errorMessageOf } from '../../src/core/errors.ts';
import { exitWithParent, isInNetworkNamespace, runInNetworkNamespace } from './faults/network-namespace.ts';

if (!isInNetworkNamespace()) process.exit(await runInNetworkNamespace(process.argv.slice(1)));

exitWithParent();
process.umask(0o022);
const [where, present = '', former = ''] = process.argv.slice(2);
const { machines, stages } =
  (where === 'migration' && new (await import('./runbooks/from-redis.ts')).MigrationRunbook(present)) ||
  (where === 'applications' && new (await import('./runbooks/by-url.ts')).ApplicationsRunbook(present)) ||
  (where === 'growth' &&
    new (await import('./runbooks/to-three-copies.ts')).GrowthRunbook(present, Number(former))) ||
  (where === 'upgrade' &&
    new (await import('./runbooks/from-release.ts')).ReleaseRunbook({ present, former })) ||
  new (await import('./runbooks/on-machines.ts')).MachineRunbook(present);
for (const [name, run] of Object.entries(stages)) {
  const startMs = performance.now();
  try {
    await run();
  } catch (error) {
    console.log(
      `${name}: ${error instanceof Error ? error.stack : errorMessageOf(error)}\n${machines.logs()}`,
    );
    process.exit(1);
  }
  console.log(`${name}: done in ${Math.round((performance.now() - startMs) / 1_000)} s`);
}
process.exit(0);
