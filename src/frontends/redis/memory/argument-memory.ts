/**
 * Limits the heap that the parsed arguments of long requests take. A connection stops parsing, and soon stops reading, until the arguments
 * of its next request fit. The budget follows the rules of the reply budget, but is separate: a request keeps its arguments while it waits
 * for reply memory.
 */

import { clientLimits } from '../../client-limits.ts';
import { heapLimitBytes } from '../../memory/process-memory.ts';
import { ReplyBudget } from '../../memory/reply-budget.ts';
import { ReplyAccount, Reservation, type ReplyTurn } from '../../memory/reservation.ts';

/** The heap of one argument: its `Buffer` object, and the copies that a command makes while it runs. */
const argumentHeapBytes = 192;
const noMemory =
  'BUSY this node has no memory for the arguments of a long request, which was not executed; try again later';

let ofProcess: ReplyBudget | undefined;

export function processArgumentBudget(): ReplyBudget {
  const limits = {
    bytesMax: heapLimitBytes() / 4,
    requestBytesMax: Infinity,
    waitMsMax: clientLimits.replyWaitMsMax,
  };
  return (ofProcess ??= new ReplyBudget(limits));
}

/** The argument memory of one connection. */
export class ArgumentMemory implements ReplyTurn {
  readonly #account: ReplyAccount;
  readonly #queue: { readonly running: number };
  readonly #onWaited: (refusal?: string) => void;
  /** The reservation of the request that is being parsed. */
  #reservation: Reservation | undefined;
  #isWaiting = false;

  /** `onWaited` is called when `admits` is worth calling again, or with the error for a request that has waited too long. */
  constructor(
    budget: ReplyBudget,
    queue: { readonly running: number },
    onWaited: (refusal?: string) => void,
  ) {
    this.#account = new ReplyAccount(budget);
    this.#queue = queue;
    this.#onWaited = onWaited;
  }

  /** A request waits for other connections only once the earlier requests of its own connection have finished. */
  get isInTurn(): boolean {
    return this.#queue.running === 0;
  }

  whenInTurn(callback: () => void): void {
    callback();
  }

  /** Whether a request with `count` arguments may be parsed now. */
  admits(count: number): boolean {
    if (this.#isWaiting) return false;
    const reservation = (this.#reservation ??= new Reservation(this.#account, this));
    if (reservation.cover(count * argumentHeapBytes)) return true;
    if (!this.isInTurn) return false;
    this.#isWaiting = true;
    const end = (refusal?: string): void => {
      this.#isWaiting = false;
      this.#onWaited(refusal);
    };
    reservation.wait(count * argumentHeapBytes).then(
      () => end(),
      () => end(noMemory),
    );
    return false;
  }

  /** Returns the reservation of the request that was just parsed, if it has one. The caller releases it when the request has finished. */
  take(): Reservation | undefined {
    const reservation = this.#reservation;
    this.#reservation = undefined;
    return reservation;
  }

  close(): void {
    this.#account.close();
  }
}
