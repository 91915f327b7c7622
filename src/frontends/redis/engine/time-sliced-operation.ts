/**
 * Time slicing for an operation that may take seconds, such as a script that cleans up a queue, or a transaction with thousands of
 * commands.
 *
 * The operation pauses every few milliseconds, so that the node can do other work. The caller calls `goOn` repeatedly until it gets a
 * result. If the operation's keys were modified between two calls, the operation restarts. Otherwise it resumes or, if already finished,
 * returns its cached result.
 */

import { isInParts, type MaybeParts, type Parts } from '../../../core/async/time-slicing.ts';
import { MissingPagesError } from '../../../core/btree/btree.ts';
import { clientLimits } from '../../client-limits.ts';
import { CommandError, StoppedOperation } from '../protocol/reply.ts';

/**
 * The clocks that decide when a script or transaction pauses, and when it is stopped. They measure work within one event-loop tick. A tick
 * takes no virtual time, so the simulator freezes these clocks (sim/kernel/alarm.ts).
 */
export const operationClock = {
  /** Milliseconds on the monotonic clock. */
  monotonicMs: (): number => performance.now(),
  /**
   * CPU time of this thread in milliseconds. Other processes do not affect it. On Node 20 and 22, it covers all threads of this process.
   */
  processorMs: (): number => {
    const { user, system } = Object.hasOwn(process, 'threadCpuUsage')
      ? process.threadCpuUsage()
      : process.cpuUsage();
    return (user + system) / 1_000;
  },
};

/** Returns a string that identifies the stored version of the operation's keys. See `UpdateInput.fingerprint`. */
type VersionOf = () => string | undefined;

export class LongOperation<Result> {
  /** Identifies the version of the keys on which the current run is based. Undefined until the first time slice has run. */
  #versionOf: VersionOf | undefined;
  #parts: Parts<Result> | undefined;
  #done: { readonly result: Result } | undefined;
  /** CPU time used so far, including discarded runs. The first time slice of a run is not counted. */
  #usedMs = 0;

  /**
   * Runs the next time slice. Returns the result if the operation has finished, and `unfinished` otherwise. Throws `StoppedOperation` once
   * the operation exceeds its CPU limit. If `versionOf` is undefined, runs the whole operation without pausing.
   */
  goOn(versionOf: VersionOf | undefined, begin: () => MaybeParts<Result>): Result | 'unfinished' {
    if (versionOf === undefined) {
      this.end();
      return atOnce(begin());
    }
    if (this.#versionOf === undefined || !isSame(this.#versionOf, versionOf)) {
      this.end();
      const work = begin();
      if (!isInParts(work)) {
        this.#versionOf = versionOf;
        return (this.#done = { result: work }).result;
      }
      const first = work.next();
      this.#versionOf = versionOf;
      if (first.done === true) return (this.#done = { result: first.value }).result;
      this.#parts = work;
      return 'unfinished';
    }
    if (this.#done !== undefined) return this.#done.result;
    try {
      return this.#nextPart();
    } catch (error) {
      this.end();
      // A resumed run still uses the B+tree pages that were loaded for an earlier call of `goOn`. Restart the run, so that it reports which
      // pages are missing in the current call.
      if (error instanceof MissingPagesError) return this.goOn(versionOf, begin);
      throw error;
    }
  }

  #nextPart(): Result | 'unfinished' {
    const beganMs = operationClock.processorMs();
    const part = this.#parts?.next();
    this.#usedMs += operationClock.processorMs() - beganMs;
    if (part?.done === true) return (this.#done = { result: part.value }).result;
    if (this.#usedMs > clientLimits.operationCpuMsMax) throw tookTooLong(clientLimits.operationCpuMsMax);
    return 'unfinished';
  }

  /** Discards the current run, so that the next call starts from the beginning. */
  end(): void {
    // Closing the generator releases the operation's resources.
    this.#parts?.return(undefined as Result);
    this.#versionOf = this.#parts = this.#done = undefined;
  }
}

/** Runs the work to completion without pausing. Throws `StoppedOperation` if it uses too much CPU time. */
function atOnce<Result>(work: MaybeParts<Result>): Result {
  if (!isInParts(work)) return work;
  const untilMs = operationClock.processorMs() + clientLimits.unpausedMsMax;
  for (;;) {
    const part = work.next();
    if (part.done === true) return part.value;
    if (operationClock.processorMs() <= untilMs) continue;
    work.return(undefined as Result);
    throw tookTooLong(clientLimits.unpausedMsMax);
  }
}

function isSame(one: VersionOf, other: VersionOf): boolean {
  const version = one();
  return version !== undefined && version === other();
}

function tookTooLong(limitMs: number): StoppedOperation {
  const seconds = limitMs / 1_000;
  return new StoppedOperation(
    new CommandError(
      `ERR a script or transaction may take ${seconds} s of CPU time. This one was stopped, and has changed ` +
        'nothing: split the work into smaller calls',
    ),
  );
}
