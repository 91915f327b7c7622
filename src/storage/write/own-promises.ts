/**
 * The Paxos ballots that this node has promised in memory, for fast-path updates (accepts without a prepare) of keys that it owns and
 * coordinates (replica/consensus/round.ts).
 *
 * An in-memory promise works like a stored promise: this node refuses versions of the key below its ballot. It is released when a version
 * or stored promise with at least that ballot is on the disk. A crash loses all in-memory promises. After the restart, the node therefore
 * checks the consensus versions of all keys against the latest time that it may have promised (`formerUntilMs`).
 *
 * Two keys with one token share the later promise, which may refuse a little more than needed.
 */

import { compareDots, type Dot } from '../../core/record/dot.ts';
import type { Token } from '../../core/ring/token.ts';

export class OwnPromises {
  /** Latest ballot time that an earlier incarnation of this node may have promised, in wall ms. */
  formerUntilMs = 0;
  readonly #dots = new Map<number, Dot>();

  get isAny(): boolean {
    return this.#dots.size > 0;
  }

  of(token: Token): Dot | undefined {
    return this.#dots.size === 0 ? undefined : this.#dots.get(numberOf(token));
  }

  make(token: Token, dot: Dot): void {
    const known = this.of(token);
    if (known === undefined || compareDots(dot, known) > 0) this.#dots.set(numberOf(token), dot);
  }

  /** Releases a promise, unless its ballot is later than `dot`. */
  end(token: Token, dot: Dot): void {
    const known = this.of(token);
    if (known !== undefined && compareDots(known, dot) <= 0) this.#dots.delete(numberOf(token));
  }
}

/** The first 53 bits of a token. */
function numberOf({ high, low }: Token): number {
  return high * 2 ** 21 + (low >>> 11);
}
