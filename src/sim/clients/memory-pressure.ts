/** Simulates a nearly exhausted reply budget: even a small request is often deferred in mid-run, and is sometimes refused at its deadline. */

import { StoreError } from '../../core/errors.ts';
import { clientLimits } from '../../frontends/client-limits.ts';
import { ReplyBudget } from '../../frontends/memory/reply-budget.ts';
import { alwaysNext, ReplyAccount, Reservation } from '../../frontends/memory/reservation.ts';
import type { Session } from '../../frontends/redis/session.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';

const deferredOneIn = 3;
const refusedOneIn = 6;
const waitMsMax = 100;

/** Makes the session's next commands one request, for which memory is scarce. */
export function injectMemoryPressure(session: Session, world: World, random: SimRandom): void {
  const reservation = new FlakyReservation(session, world, random);
  // The request has already used the bytes that need no reservation.
  session.request = {
    reservation,
    order: 0,
    usedBytes: clientLimits.unreservedBytesMax,
  };
}

class FlakyReservation extends Reservation {
  readonly #session: Session;
  readonly #world: World;
  readonly #random: SimRandom;
  #grantedBytes = 0;

  constructor(session: Session, world: World, random: SimRandom) {
    const budget = new ReplyBudget({ bytesMax: Infinity, requestBytesMax: Infinity, waitMsMax });
    super(new ReplyAccount(budget), alwaysNext);
    this.#session = session;
    this.#world = world;
    this.#random = random;
  }

  override tryGrow(bytes: number): boolean {
    if (bytes > this.#grantedBytes && this.#random.below(deferredOneIn) === 0) return false;
    this.#grantedBytes = Math.max(this.#grantedBytes, bytes);
    return true;
  }

  override async wait(bytes: number): Promise<void> {
    this.#world.coverage.count('fault.memoryWaits');
    await new Promise<void>((resume) => this.#session.server.after(this.#random.below(waitMsMax), resume));
    if (this.#random.below(refusedOneIn) === 0)
      throw new StoreError('OVERLOADED', 'no memory', { retryable: true });
    this.#grantedBytes = bytes;
  }
}
