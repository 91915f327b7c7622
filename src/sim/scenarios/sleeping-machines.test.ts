/** Chosen sleeps for the rules on pauses in docs/internals/clocks-and-rebuilds.md; `mini-dynamo simulate` draws others at random. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { History } from '../clients/history.ts';
import { inMacrotask } from '../kernel/drain.ts';
import { runWorld } from '../kernel/simulation.ts';
import { createStoreOpener } from '../plans/run-seed.ts';
import { runSleep, sleepingMachines, type SleepCase } from './sleeping-machines.ts';

const second = 1_000_000;
const freeze: SleepCase = {
  who: 'one',
  kind: 'freeze',
  durationMicros: 1.8 * second,
  wallLateMicros: 3 * second,
  isBusy: false,
  hasMachineDown: false,
  losesMessages: false,
};
const ofAll = { who: 'all', wallLateMicros: undefined } as const;

const cases: Record<string, Partial<SleepCase> & { readonly nodes?: number; readonly workers?: number }> = {
  'a freeze of 1.8 s': {},
  'a freeze of 1.8 s without messages [slow]': { losesMessages: true },
  'a freeze of two workers [slow]': { workers: 2 },
  'a freeze of two workers without messages [slow]': { workers: 2, losesMessages: true },
  'a freeze of a second in an idle cluster [slow]': { durationMicros: second },
  'a freeze of a second without messages [slow]': { durationMicros: second, losesMessages: true },
  'a freeze while another node is down [slow]': { hasMachineDown: true },
  'a freeze of 4 s under load [slow]': { durationMicros: 4 * second, isBusy: true },
  'a freeze of one of 12 nodes [slow]': { durationMicros: 4 * second, nodes: 12 },
  'a freeze of ten minutes without messages [slow]': { durationMicros: 600 * second, losesMessages: true },
  'a stop of all nodes for ten minutes [slow]': { ...ofAll, kind: 'stop', durationMicros: 600 * second },
  'a suspend of all nodes for a night [slow]': { ...ofAll, kind: 'suspend', durationMicros: 28_800 * second },
};

for (const [title, { workers = 1, nodes = 3 * workers, ...sleep }] of Object.entries(cases)) {
  test(`requests succeed, locks have one holder and old writes lose after ${title}`, async () => {
    const plan = { ...sleepingMachines.adaptPlan(benchmarkPlan), nodes, workers };
    const run = { plan, openStore: createStoreOpener(plan), history: new History() };
    await inMacrotask(() =>
      runWorld({ seed: 1, sleepMicrosMax: sleep.durationMicros }, async (world) => {
        const { violations } = await runSleep({ ...run, world }, { ...freeze, ...sleep });
        assert.deepEqual(violations, []);
        assert.ok(world.coverage.read('sleep.locks') > 0, 'locks were granted');
      }),
    );
  });
}
