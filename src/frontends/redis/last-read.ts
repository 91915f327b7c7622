/**
 * A one-entry cache of the hash, set, sorted set or list that this node decoded last.
 *
 * Each read decodes the whole value. Without the cache, a burst of reads on one key, such as the ranks of all players on a page, would
 * decode the same value each time and block the node. Keeping only one value bounds the memory.
 */

import { compareDots, type Dot } from '../../core/record/dot.ts';
import type { HeldValue } from '../../replica/requests/change-request.ts';
import { valueIn, type KeyValue } from '../values/key-value.ts';

/** A key, by its name in a database. */
interface Place {
  readonly name: Buffer;
  readonly database: number;
}

export class LastRead {
  #last: (Place & { readonly dot: Dot; readonly value: KeyValue }) | undefined;

  /** The decoded value of a key. Other callers may get the same object: it must not be changed. */
  valueOf(
    { name, database }: Place,
    held: Pick<HeldValue, 'value' | 'trees' | 'contentType' | 'dot'>,
  ): KeyValue {
    const [last, { dot }] = [this.#last, held];
    if (last?.database === database && compareDots(last.dot, dot) === 0 && last.name.equals(name))
      return last.value;
    const value = valueIn(held);
    // Not cached: a large collection, of which only some pages are read, and a hash with field expiries, which depends on the read time.
    if (value.kind !== 'string' && held.trees === undefined && !(value.kind === 'hash' && value.hasExpiries))
      this.#last = { name: Buffer.from(name), database, dot, value };
    return value;
  }
}
