/**
 * The tally of one call's failed attempts: whether its write may have been applied, and what a retry must send so that the write is not
 * applied twice. It does no I/O. `ClientSession.send` (`failover.ts`) is the flow around it.
 *
 * An attempt with the outcome `unknown` may have been applied. It is *tracked* if its node returned an id (`X-Retry-Of`). A retry carries
 * those ids, so its reply `not-applied` rules out the tracked attempts too. No reply can rule out an untracked attempt.
 */

import type { Failure } from './attempt-failure.ts';
import { withUnknownOutcome, type StoreError } from './store-error.ts';

/** Which attempt may have been applied. `an earlier attempt` does not exclude the last one. */
export type PossiblyApplied = 'no attempt' | 'only the last attempt' | 'an earlier attempt';

export class AttemptTally {
  #retryOf: string | undefined;
  #context: string | undefined;
  #hasUntrackedAttempt = false;
  #possiblyApplied: PossiblyApplied = 'no attempt';

  /** The ids of the tracked attempts, which the next attempt must send. */
  get retryOf(): string | undefined {
    return this.#retryOf;
  }

  /** The causal context with which the next attempt replaces the siblings that earlier attempts may have written. */
  get context(): string | undefined {
    return this.#context;
  }

  get possiblyApplied(): PossiblyApplied {
    return this.#possiblyApplied;
  }

  add({ error, retryOf, context, isConfirmedNotApplied = false }: Failure): void {
    const isUnknown = error.outcome === 'unknown';
    const hasTrackedAttempt = this.#retryOf !== undefined && !isConfirmedNotApplied;
    if (this.#hasUntrackedAttempt || hasTrackedAttempt) this.#possiblyApplied = 'an earlier attempt';
    else this.#possiblyApplied = isUnknown ? 'only the last attempt' : 'no attempt';
    this.#hasUntrackedAttempt ||= isUnknown && retryOf === undefined;
    this.#retryOf = retryOf ?? this.#retryOf;
    this.#context = context ?? this.#context;
  }

  /** Turns the error of one attempt into the error of the whole call, whose outcome is `unknown` if any attempt may have been applied. */
  toCallError(error: StoreError): StoreError {
    switch (this.#possiblyApplied) {
      case 'no attempt':
        return error;
      case 'only the last attempt':
        // The last attempt's own error keeps its code, since it tells the whole truth.
        return error.outcome === 'unknown' ? error : withUnknownOutcome(error);
      case 'an earlier attempt':
        return withUnknownOutcome(error);
    }
  }
}
