/**
 * Briefly blocks writes to this node's replicas of the ledgers, the internal keys that store transaction records. While the ledgers are
 * frozen on all nodes, no transaction commits and no transaction record is removed. So if every node finishes its backup during the freeze,
 * all the backups contain the same transactions.
 */

import type { Clock } from '../../ports/clock.ts';
import type { Store } from '../../storage/store.ts';

/** A node whose backup can be coordinated with the backups of other nodes, so that all backups finish during the same freeze. */
export interface CopiesWithOthers {
  readonly backup: Store['backup'];
  /** See `LedgerFreeze.begin`. */
  readonly freezeLedgers: (msMax: number) => Promise<() => boolean>;
}

export function copiesWithOthers(operator: object): operator is CopiesWithOthers {
  return 'freezeLedgers' in operator;
}

export class LedgerFreeze {
  /** The number of ledger writes in flight. */
  #underWay = 0;
  #onIdle: () => void = () => undefined;
  #frozen: Promise<void> | undefined;

  /** Runs a ledger write. During a freeze it waits until the freeze is lifted. */
  async store<Result>(work: () => Promise<Result>): Promise<Result> {
    while (this.#frozen !== undefined) await this.#frozen;
    this.#underWay++;
    try {
      return await work();
    } finally {
      if (--this.#underWay === 0) this.#onIdle();
    }
  }

  /**
   * Freezes the ledgers for at most `msMax`. Once no ledger write is in flight, resolves to a function that lifts the freeze. That function
   * returns false if the freeze had already expired.
   */
  async begin(clock: Pick<Clock, 'startTimer'>, msMax: number): Promise<() => boolean> {
    while (this.#frozen !== undefined) await this.#frozen;
    let isFrozen = true;
    let onEnd = (): void => undefined;
    this.#frozen = new Promise((resolve) => (onEnd = resolve));
    const end = (): boolean => {
      const wasFrozen = isFrozen;
      isFrozen = false;
      if (wasFrozen) this.#frozen = undefined;
      onEnd();
      cancel();
      return wasFrozen;
    };
    const cancel = clock.startTimer(msMax, end);
    if (this.#underWay > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    return end;
  }
}
