/**
 * A step that may take seconds, such as a script that tidies up a queue, or a transaction with thousands of commands.
 *
 * Its node does something else every few milliseconds. Whoever wants its result calls `goOn` until that is there. A step
 * rests on one version of its keys: with another one it begins anew, and with the same one the result stays as it is.
 */

import { isInParts, type MaybeParts, type Parts } from '../../core/parts.ts';
import { MissingPages } from '../../core/pages/page-tree.ts';
import { clientLimits } from '../client-limits.ts';
import { CommandError, StoppedStep } from './reply.ts';

/**
 * The clocks that decide when a script or transaction pauses, and when it is stopped. They measure work inside one turn of
 * the event loop, which takes no virtual time, so the simulator stops them (sim/kernel/alarm.ts).
 */
export const stepClock = {
  /** Milliseconds on a clock that never jumps. */
  monotonicMs: (): number => performance.now(),
  /** CPU time of this thread, so that what other processes take from it does not count; on Node 20 and 22 that of all. */
  processorMs: (): number => {
    const { user, system } = Object.hasOwn(process, 'threadCpuUsage')
      ? process.threadCpuUsage()
      : process.cpuUsage();
    return (user + system) / 1_000;
  },
};

/** See `KeysToChange.versionOf`. */
type VersionOf = () => string | undefined;

export class LongStep<Result> {
  /** Set once a part is done. */
  #versionOf: VersionOf | undefined;
  #parts: Parts<Result> | undefined;
  #done: { readonly result: Result } | undefined;
  /** Processor time behind the first part, also of what was in vain. */
  #usedMs = 0;

  /**
   * Returns the result, if the step comes to its end by now. Otherwise returns `unfinished` after some milliseconds, and
   * throws `StoppedStep` once it has taken too long. Without a version, all is done at once.
   */
  goOn(versionOf: VersionOf | undefined, begin: () => MaybeParts<Result>): Result | 'unfinished' {
    if (versionOf === undefined) {
      this.end();
      return atOnce(begin());
    }
    if (this.#versionOf === undefined || !isSame(this.#versionOf, versionOf)) {
      this.end();
      const work = begin();
      const first = isInParts(work) ? work.next() : { done: true as const, value: work };
      this.#versionOf = versionOf;
      if (first.done === true) return (this.#done = { result: first.value }).result;
      this.#parts = work as Parts<Result>;
      return 'unfinished';
    }
    if (this.#done !== undefined) return this.#done.result;
    try {
      return this.#nextPart();
    } catch (error) {
      this.end();
      // It has found out with the pages of an earlier look what those of this one lack.
      if (error instanceof MissingPages) return this.goOn(versionOf, begin);
      throw error;
    }
  }

  #nextPart(): Result | 'unfinished' {
    const beganMs = stepClock.processorMs();
    const part = this.#parts?.next();
    this.#usedMs += stepClock.processorMs() - beganMs;
    if (part?.done === true) return (this.#done = { result: part.value }).result;
    if (this.#usedMs > clientLimits.stepMsMax) throw tookTooLong(clientLimits.stepMsMax);
    return 'unfinished';
  }

  /** Has the next call begin anew. */
  end(): void {
    // The step gives back what it has borrowed.
    this.#parts?.return(undefined as Result);
    this.#versionOf = this.#parts = this.#done = undefined;
  }
}

/** Does all parts without a pause. Throws `StoppedStep` if they take too long. */
function atOnce<Result>(work: MaybeParts<Result>): Result {
  if (!isInParts(work)) return work;
  const untilMs = stepClock.processorMs() + clientLimits.unpausedMsMax;
  for (;;) {
    const part = work.next();
    if (part.done === true) return part.value;
    if (stepClock.processorMs() <= untilMs) continue;
    work.return(undefined as Result);
    throw tookTooLong(clientLimits.unpausedMsMax);
  }
}

function isSame(one: VersionOf, other: VersionOf): boolean {
  const version = one();
  return version !== undefined && version === other();
}

function tookTooLong(limitMs: number): StoppedStep {
  const seconds = limitMs / 1_000;
  return new StoppedStep(
    new CommandError(
      `ERR a script or transaction may take ${seconds} s of processor time. This one was stopped, and has changed ` +
        'nothing: let it do less at once',
    ),
  );
}
