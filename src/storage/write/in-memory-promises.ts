/**
 * The Paxos ballots that this node has promised in memory only. They are used for fast-path updates when
 * this node is both the coordinator and a replica of the key (node/consensus/fast-path.ts).
 *
 * An in-memory promise works like a stored promise: this node rejects versions of the key with a lower ballot. The promise is released once
 * a version or a stored promise with at least that ballot is on disk. A crash loses all in-memory promises. After a restart, the node
 * therefore acts as if it had promised, for every key, all ballots with timestamps up to `assumePromisedUpToMs`.
 *
 * Keys with the same token share one promise, with the higher of their ballots. This can only cause a few unnecessary rejections.
 */

import { compareDots, type Dot } from '../../core/record/dot.ts';
import type { Token } from '../../core/ring/token.ts';

export class InMemoryPromises {
  /** Upper bound (wall ms) on the timestamps of ballots that this node may have promised in memory before it restarted. */
  assumePromisedUpToMs = 0;
  readonly #ballots = new Map<number, Dot>();

  get(token: Token): Dot | undefined {
    return this.#ballots.size === 0 ? undefined : this.#ballots.get(tokenToNumber(token));
  }

  add(token: Token, ballot: Dot): void {
    const existing = this.get(token);
    if (existing === undefined || compareDots(ballot, existing) > 0)
      this.#ballots.set(tokenToNumber(token), ballot);
  }

  /** Releases the promise for `token`, unless its ballot is higher than `dot`. */
  release(token: Token, dot: Dot): void {
    const existing = this.get(token);
    if (existing !== undefined && compareDots(existing, dot) <= 0) this.#ballots.delete(tokenToNumber(token));
  }
}

/** The first 53 bits of a token. */
export function tokenToNumber({ high, low }: Token): number {
  return high * 2 ** 21 + (low >>> 11);
}
