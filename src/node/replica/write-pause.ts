/**
 * Briefly stops a replica from starting writes, so that the backups of all nodes form a consistent cut.
 *
 * Every node pauses before any node ends its copy, and resumes only after all have. So a write in the backup began before the last node
 * paused, and every write that was acknowledged before it began is in the backup too. That covers a client's consecutive writes, the phases
 * of a transaction, and the removal of a copy that another node has taken over. Writes in flight need not finish first.
 *
 * The pause holds every record that reaches `Replica.put`, from a peer or from the node's own coordinator: plain writes, siblings, accepts,
 * hints, repairs and the other region's writes. Reads and prepares continue, and so do hints for versions that a quorum has already
 * accepted.
 */

import type { Clock } from '../../ports/clock.ts';
import type { Store } from '../../storage/store.ts';

/** A node whose backup can be coordinated with the backups of other nodes, so that all backups finish during the same pause. */
export interface CoordinatedBackup {
  /** Creates a consistent copy of the store in a new folder of the data directory, with hard links where there are any. */
  readonly backup: Store['backup'];
  /** See `WritePause.begin`. */
  readonly pauseWrites: (durationMsMax: number) => Promise<() => boolean>;
}

export class WritePause {
  /** Resolves when the pause ends; undefined while writes run. Only this class changes it. */
  resumed: Promise<void> | undefined = undefined;
  #trackedCount = 0;
  #onIdle: () => void = () => undefined;

  /** Starts `write` at once, or when the pause has ended. */
  async run<Result>(write: () => Promise<Result>): Promise<Result> {
    while (this.resumed !== undefined) await this.resumed;
    return await write();
  }

  /**
   * Makes `begin` wait for a write in flight.
   *
   * compat(0.12.0): that release pauses only ledger writes. Its copy could hold a resolved intent whose commit was in flight here.
   */
  track<Result>(write: Promise<Result>): Promise<Result> {
    this.#trackedCount++;
    return write.finally(() => {
      if (--this.#trackedCount === 0) this.#onIdle();
    });
  }

  /**
   * Pauses writes for at most `durationMsMax`. Once no tracked write is in flight, resolves to a function that ends the pause. That function
   * returns false if the pause had already expired.
   */
  async begin(clock: Pick<Clock, 'startTimer'>, durationMsMax: number): Promise<() => boolean> {
    while (this.resumed !== undefined) await this.resumed;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.resumed = promise;
    const resume = (): boolean => {
      if (this.resumed !== promise) return false;
      this.resumed = undefined;
      resolve();
      cancelTimer();
      return true;
    };
    const cancelTimer = clock.startTimer(durationMsMax, resume);
    if (this.#trackedCount > 0) await new Promise<void>((onIdle) => (this.#onIdle = onIdle));
    return resume;
  }
}
