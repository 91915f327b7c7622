/**
 * The hash, set, sorted set or list that a node read last, decoded.
 *
 * Each read decodes the whole value. A burst of reads on one key, such as the ranks of all players on a page,
 * would decode the same value each time and keep the node from everything else. One value is kept, so it
 * takes little memory.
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
    // Of a long collection only some pages are read, and a hash with expiries differs by the time of its reader.
    if (value.kind !== 'string' && held.trees === undefined && !(value.kind === 'hash' && value.hasExpiries))
      this.#last = { name: Buffer.from(name), database, dot, value };
    return value;
  }
}
