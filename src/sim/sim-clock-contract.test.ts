import {
  testClockContract,
  testTimerPunctuality,
  type WithClock,
} from '../../test/support/ports/clock-contract.ts';
import { inMacrotask } from './kernel/drain.ts';
import { ProcessScope } from './kernel/process-scope.ts';
import { SimClock, SimClockHardware } from './kernel/sim-clock.ts';
import { runWorld } from './kernel/simulation.ts';

for (const driftPerMillion of [0, -500, 500]) {
  const withClock: WithClock = async (body) => {
    await inMacrotask(() =>
      runWorld({ seed: 1 }, async ({ scheduler, random }) => {
        const hardware = new SimClockHardware({ scheduler, driftPerMillion });
        const scope = new ProcessScope('n1', scheduler);
        await body(new SimClock({ hardware, scheduler, random, scope }));
      }),
    );
  };
  testClockContract(`simulated clock, drift ${driftPerMillion}`, withClock);
  testTimerPunctuality(`simulated clock, drift ${driftPerMillion}`, withClock);
}
