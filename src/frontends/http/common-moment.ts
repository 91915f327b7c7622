/**
 * The moment at which the copies of several nodes end. No step over several keys takes effect then, so a backup has each step
 * whole or not at all (replica/steps/ledger-hold.ts).
 *
 *   POST /debug/backup/moment  {"to":"meet"}     whether this node has copied all but the end
 *                              {"to":"hold"}     no step takes effect any more
 *                              {"to":"mark"}     the copy ends here, unless there is another mark
 *                              {"to":"release"}  steps go on; false if they did so before
 *                              {"to":"finish"}   the copy may end at the last mark
 *
 * Each goes to all nodes before the next one does. A hold expires after `?hold_ms=`, in case the command is gone.
 */

import { StoreError } from '../../core/errors.ts';
import type { CopiesWithOthers } from '../../replica/steps/ledger-hold.ts';
import { clientLimits } from '../client-limits.ts';

export const momentRequests = ['meet', 'hold', 'mark', 'release', 'finish'] as const;
export type MomentRequest = (typeof momentRequests)[number];

export class CommonMoment {
  readonly #operator: CopiesWithOthers;
  #mark: (() => void) | undefined;
  #finish: () => void = () => undefined;
  /** Ends the wait for a common moment, perhaps before this copy has come to its end. */
  #isOver = false;
  #release: () => boolean = () => false;
  /** Gives the copy up if the command falls silent. */
  #silence: NodeJS.Timeout | undefined;

  constructor(operator: CopiesWithOthers) {
    this.#operator = operator;
  }

  /** Copies the store, and waits at the end for the others. */
  async copyTo(path: string): Promise<void> {
    this.#isOver = false;
    await this.#operator.backup(path, (mark) => this.#meet(mark));
  }

  /** Waits for the common moment, unless the client that wants the backup has gone. */
  async #meet(mark: () => void): Promise<void> {
    if (this.#isOver) return;
    this.#mark = mark;
    try {
      await new Promise<void>((resolve, reject) => {
        const gone = new StoreError('REQUEST_TIMEOUT', 'nobody told when the copies of all nodes end');
        this.#silence = setTimeout(() => reject(gone), clientLimits.commonMomentMsMax).unref();
        this.#finish = resolve;
      });
    } finally {
      clearTimeout(this.#silence);
      this.#silence = undefined;
      this.#mark = undefined;
    }
  }

  async take(request: MomentRequest, holdMs: number = clientLimits.ledgersHeldMsDefault): Promise<boolean> {
    this.#silence?.refresh();
    switch (request) {
      case 'meet':
        return this.#mark !== undefined;
      case 'hold':
        this.#release = await this.#operator.holdLedgers(Math.min(holdMs, clientLimits.ledgersHeldMsMax));
        return true;
      case 'mark':
        this.#mark?.();
        return this.#mark !== undefined;
      case 'release':
        return this.#release();
      case 'finish':
        this.#isOver = true;
        this.#finish();
        return true;
    }
  }
}
