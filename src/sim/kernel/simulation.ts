/**
 * Runs one simulation from a seed, under virtual time. The *flow* is the async function that drives the scenario.
 *
 * The run is one synchronous call that executes events until the flow has settled. If the event queue empties first, the flow is
 * deadlocked, and the run fails with an error. Call `runWorld` from a macrotask (`inMacrotask`).
 */

import { errorMessageOf, StoreError, withAssertionListener } from '../../core/errors.ts';
import { withDeterminismGuard } from './determinism-guard.ts';
import { findWorkingDrain, withRejectionHandler } from './drain.ts';
import type { ReportViolation } from '../checkers/violation.ts';
import type { Narrator } from '../narrator.ts';
import type { OtherRelease } from '../other-release.ts';
import type { Coverage } from '../coverage.ts';
import type { TraceLog } from './trace-log.ts';
import { SimulatedWorld, virtualMicrosMax, type World } from './world.ts';

export type { World } from './world.ts';

export interface SimulationResult<Result> {
  readonly result: Result;
  readonly traceHash: string;
  readonly virtualMicros: number;
  readonly events: number;
}

/** Runs the flow `body` under virtual time. Throws if `body` rejects, a promise rejection is unhandled, or an assertion fails anywhere. */
export function runWorld<Result>(
  options: {
    readonly seed: number;
    readonly narrator?: Narrator | undefined;
    readonly traceLog?: TraceLog | undefined;
    readonly coverage?: Coverage;
    readonly otherRelease?: OtherRelease | undefined;
    readonly onViolation?: ReportViolation | undefined;
    /** Extends the limit on virtual time, for a run in which machines sleep. */
    readonly sleepMicrosMax?: number | undefined;
  },
  body: (world: World) => Promise<Result>,
): SimulationResult<Result> {
  const world = new SimulatedWorld({ ...options, drain: findWorkingDrain() });
  const { scheduler } = world;
  const deadlineMicros = virtualMicrosMax + (options.sleepMicrosMax ?? 0);
  const unhandledRejections: unknown[] = [];
  const failedAssertions: StoreError[] = [];
  // Holds the outcome of the flow; empty until the flow has settled.
  const outcomes: (
    | { readonly ok: true; readonly result: Result }
    | { readonly ok: false; readonly error: unknown }
  )[] = [];
  const run = (): void => {
    body(world).then(
      (result) => outcomes.push({ ok: true, result }),
      (error: unknown) => outcomes.push({ ok: false, error }),
    );
    const isDone = (): boolean =>
      outcomes.length > 0 || unhandledRejections.length > 0 || failedAssertions.length > 0;
    const shouldPause = (): boolean => isDone() || world.hasWaiters;
    for (;;) {
      const stopReason = scheduler.run({ until: shouldPause, deadlineMicros });
      if (stopReason !== 'done') {
        const rule =
          'A run must finish within an hour of virtual time. It may await only simulated events, not real I/O or a promise ' +
          'that never settles';
        const summary = `the simulation is stuck at ${scheduler.nowMicros} µs (scheduler result: ${stopReason})`;
        throw new StoreError('INTERNAL', `${summary}. ${rule}`);
      }
      if (isDone()) break;
      world.resumeNextWaiter();
    }
  };
  const onRejection = (reason: unknown): void => void unhandledRejections.push(reason);
  withAssertionListener(
    (error) => failedAssertions.push(error),
    () => withDeterminismGuard(() => withRejectionHandler(onRejection, run)),
  );
  if (failedAssertions[0] !== undefined) throw failedAssertions[0];
  if (unhandledRejections.length > 0) {
    const message = `unhandled promise rejection: ${errorMessageOf(unhandledRejections[0])}`;
    throw new StoreError('INTERNAL', message, { cause: unhandledRejections[0] });
  }
  const outcome = outcomes[0];
  if (outcome === undefined)
    throw new StoreError('INTERNAL', 'the simulation ended before its scenario returned a result');
  if (!outcome.ok) throw outcome.error;
  return {
    result: outcome.result,
    traceHash: scheduler.trace.toString(),
    virtualMicros: scheduler.nowMicros,
    events: scheduler.eventCount,
  };
}
