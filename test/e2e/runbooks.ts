/**
 * Runs the commands in the operations manual verbatim. By default it emulates machines in an isolated network namespace, which requires root.
 *
 *   node test/e2e/runbooks.ts machines|service ARCHIVE.tgz [--machines LIST]
 *   node test/e2e/runbooks.ts upgrade ARCHIVE.tgz EARLIER-PACKAGE.tgz [--machines LIST]
 *   node test/e2e/runbooks.ts migration|applications ARCHIVE.tgz
 *   node test/e2e/runbooks.ts growth ARCHIVE.tgz 1|2
 *
 * `--machines admin=192.0.2.10,store-1=192.0.2.1,…` uses real machines instead. test/README.md says what they need.
 */

import { parseArgs } from 'node:util';

import { errorMessageOf } from '../../src/core/errors.ts';
import { exitWithParent, isInNetworkNamespace, runInNetworkNamespace } from './faults/network-namespace.ts';
import { EmulatedMachines } from './runbooks/emulated-machines.ts';
import type { MachineFactory } from './runbooks/machines.ts';
import { NamedMachines } from './runbooks/named-machines.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { machines: { type: 'string' } },
});
const [where = '', present = '', former = ''] = positionals;
if (values.machines === undefined) {
  if (!isInNetworkNamespace()) process.exit(await runInNetworkNamespace(process.argv.slice(1)));
  exitWithParent();
} else if (!['machines', 'service', 'upgrade'].includes(where)) {
  console.error('--machines works with machines, service and upgrade.');
  process.exit(2);
}

process.umask(0o022);
const create: MachineFactory = (ids) =>
  values.machines === undefined ? new EmulatedMachines(ids) : new NamedMachines(ids, values.machines);
const { machines, stages } =
  (where === 'migration' && new (await import('./runbooks/from-redis.ts')).MigrationRunbook(present)) ||
  (where === 'applications' && new (await import('./runbooks/by-url.ts')).ApplicationsRunbook(present)) ||
  (where === 'growth' &&
    new (await import('./runbooks/to-three-copies.ts')).GrowthRunbook(present, Number(former))) ||
  (where === 'upgrade' &&
    new (await import('./runbooks/from-release.ts')).ReleaseRunbook(create, { present, former })) ||
  (where === 'service' && new (await import('./runbooks/as-a-service.ts')).ServiceRunbook(create, present)) ||
  new (await import('./runbooks/on-machines.ts')).MachineRunbook(create, present);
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
