/**
 * The keys of the direct commits that this node coordinates (rules D3, D5 and D9 in docs/internals/consensus.md). A peer may have accepted such
 * a commit already, so this replica's own versions of the keys prove nothing until it has stored the outcome.
 *
 * The acceptor casts no vote on a held key. A read of a changed key waits, and so does every request for a range of keys. Keys with the same
 * token share their holds.
 */

import type { Dot } from '../../core/record/dot.ts';
import type { TokenKey } from '../../core/record/key-bytes.ts';
import type { Token } from '../../core/ring/token.ts';
import type { Clock } from '../../ports/clock.ts';
import { storageLimits } from '../storage-limits.ts';
import { tokenToNumber } from './in-memory-promises.ts';

export class Hold {
  readonly ballot: Dot;
  /** The ballot of the commit's own recovery, which is the only one that this replica promises for the keys. */
  recoveryBallot: Dot | undefined;
  /** The tokens on which this replica casts no vote, and those among them whose keys change. */
  voteIds: readonly number[];
  readonly readIds: readonly number[];
  readonly onRelease: (() => void)[] = [];

  constructor(ballot: Dot, changedKeys: readonly TokenKey[], readKeys: readonly TokenKey[]) {
    this.ballot = ballot;
    this.readIds = changedKeys.map(({ token }) => tokenToNumber(token));
    this.voteIds = this.readIds.concat(readKeys.map(({ token }) => tokenToNumber(token)));
  }
}

export class HeldKeys {
  readonly #clock: Clock;
  readonly #holds = new Set<Hold>();
  readonly #holdsOnVotes = new Map<number, readonly Hold[]>();
  readonly #holdsOnReads = new Map<number, readonly Hold[]>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(hold: Hold): void {
    this.#holds.add(hold);
    addTo(this.#holdsOnVotes, hold.voteIds, hold);
    addTo(this.#holdsOnReads, hold.readIds, hold);
  }

  /** Ends the hold on votes. Reads still wait. */
  allowVotes(hold: Hold): void {
    removeFrom(this.#holdsOnVotes, hold.voteIds, hold);
    hold.voteIds = [];
  }

  release(hold: Hold): void {
    if (!this.#holds.delete(hold)) return;
    this.allowVotes(hold);
    removeFrom(this.#holdsOnReads, hold.readIds, hold);
    for (const listener of hold.onRelease.splice(0)) listener();
  }

  releaseAll(): void {
    for (const hold of this.#holds) this.release(hold);
  }

  get isEmpty(): boolean {
    return this.#holds.size === 0;
  }

  /** The holds that keep this replica from voting on a key; undefined if there are none. */
  onVotes(token: Token): readonly Hold[] | undefined {
    return this.#holdsOnVotes.size === 0 ? undefined : this.#holdsOnVotes.get(tokenToNumber(token));
  }

  /** The holds for which a read of a key must wait; undefined if there are none. */
  onReads(token: Token): readonly Hold[] | undefined {
    return this.#holdsOnReads.get(tokenToNumber(token));
  }

  /**
   * Resolves to true once these holds are released, by default all present ones. A later commit can be ordered after whoever waits. Resolves
   * to false after `heldKeyWaitMsMax`, so that other replicas can be asked.
   */
  whenReleased(holds: ReadonlySet<Hold> = this.#holds): Promise<boolean> {
    return new Promise((resolve) => {
      let count = holds.size;
      if (count === 0) return resolve(true);
      const awaited = [...holds];
      const cancel = this.#clock.startTimer(storageLimits.heldKeyWaitMsMax, () => {
        for (const { onRelease } of awaited)
          if (onRelease.includes(listener)) onRelease.splice(onRelease.indexOf(listener), 1);
        resolve(false);
      });
      const listener = (): void => {
        if (--count > 0) return;
        cancel();
        resolve(true);
      };
      for (const { onRelease } of awaited) onRelease.push(listener);
    });
  }
}

function addTo(holdsById: Map<number, readonly Hold[]>, ids: readonly number[], hold: Hold): void {
  const alone = [hold];
  for (const id of ids) holdsById.set(id, holdsById.get(id)?.concat(hold) ?? alone);
}

function removeFrom(holdsById: Map<number, readonly Hold[]>, ids: readonly number[], hold: Hold): void {
  for (const id of ids) {
    const holds = holdsById.get(id);
    if (holds?.some((each) => each !== hold) === true)
      holdsById.set(
        id,
        holds.filter((each) => each !== hold),
      );
    else holdsById.delete(id);
  }
}
