/** A Paxos nack as an error. A replica throws it to refuse a record when it has promised or accepted a conflicting ballot. */

import { StoreError } from '../errors.ts';
import type { Dot } from './dot.ts';

export class NackError extends StoreError {
  /** The ballot that the next attempt has to exceed. */
  readonly dot: Dot;

  /**
   * `CLAIMED` means that a higher promise or version exists. `AGREED` means that the key is under consensus, and accepts writes only
   * through Paxos.
   */
  constructor(code: 'CLAIMED' | 'AGREED', { wallMs, counter, actor }: Dot) {
    const reason =
      code === 'CLAIMED'
        ? 'preempted by a higher ballot or version of the key'
        : 'the key is under consensus, so the write needs a Paxos round with a higher ballot';
    super(code, `${reason}: ${wallMs}-${counter}-${actor}`, { retryable: true });
    this.name = 'NackError';
    this.dot = { wallMs, counter, actor };
  }
}
