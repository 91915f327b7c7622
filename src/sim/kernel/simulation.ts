/**
 * Runs one simulation: a seed, virtual time, and a flow, which is the async function that drives the scenario.
 *
 * The run is one synchronous call that runs the scheduler until the flow has settled. If the queue is empty before that, the flow is
 * deadlocked, and the run fails with an error. Call it from a macrotask (`inMacrotask`).
 */

import { errorMessageOf, StoreError } from '../../core/errors.ts';
import { withAlarm } from './alarm.ts';
import { provenDrain, watchingRejections } from './drain.ts';
import type { Narrator } from '../narrator.ts';
import type { OtherRelease } from '../other-release.ts';
import type { Sometimes } from '../sometimes.ts';
import type { TraceLog } from './trace-log.ts';
import { SimulatedWorld, virtualMicrosMax, type World } from './world.ts';

export type { World } from './world.ts';

export interface SimulationResult<Result> {
  readonly result: Result;
  readonly traceHash: string;
  readonly virtualMicros: number;
  readonly events: number;
}

/** Runs `body` under virtual time. Throws its errors, and also unhandled rejections. */
export function runWorld<Result>(
  options: {
    readonly seed: number;
    readonly narrator?: Narrator | undefined;
    readonly traceLog?: TraceLog | undefined;
    readonly sometimes?: Sometimes;
    readonly otherRelease?: OtherRelease | undefined;
  },
  body: (world: World) => Promise<Result>,
): SimulationResult<Result> {
  const world = new SimulatedWorld({ ...options, drain: provenDrain() });
  const { scheduler } = world;
  const unhandled: unknown[] = [];
  // Has one entry once the flow has settled.
  const settled: (
    | { readonly ok: true; readonly result: Result }
    | { readonly ok: false; readonly error: unknown }
  )[] = [];
  withAlarm(() =>
    watchingRejections(
      (reason) => unhandled.push(reason),
      () => {
        body(world).then(
          (result) => settled.push({ ok: true, result }),
          (error: unknown) => settled.push({ ok: false, error }),
        );
        const isOver = (): boolean => settled.length > 0 || unhandled.length > 0;
        const until = (): boolean => isOver() || world.isAwaited;
        for (;;) {
          const end = scheduler.run({ until, deadlineMicros: virtualMicrosMax });
          if (end !== 'done') {
            const rule =
              'a run may take at most an hour of virtual time, and may wait only for simulated events, not for a real file, a ' +
              'connection, or a promise that nobody settles';
            const place = `the simulation is stuck at ${scheduler.nowMicros} µs: ${end}`;
            throw new StoreError('INTERNAL', `${place}; ${rule}`);
          }
          if (isOver()) break;
          world.endEvent();
        }
      },
    ),
  );
  if (unhandled.length > 0) {
    const message = `a rejection was not handled by anyone: ${errorMessageOf(unhandled[0])}`;
    throw new StoreError('INTERNAL', message, { cause: unhandled[0] });
  }
  const outcome = settled[0];
  if (outcome === undefined) throw new StoreError('INTERNAL', 'the flow ended without a result');
  if (!outcome.ok) throw outcome.error;
  return {
    result: outcome.result,
    traceHash: scheduler.trace.toString(),
    virtualMicros: scheduler.nowMicros,
    events: scheduler.events,
  };
}
