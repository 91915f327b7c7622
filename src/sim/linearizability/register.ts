/**
 * The history of one register. Each operation took effect somewhere between its start and its end.
 *
 * No two writes have the same value, so a value names its write. A write without an end is indeterminate: it takes effect at any time after
 * its start, or never. An operation precedes another if it ended before the other started; operations at the same instant are concurrent.
 */

export interface RegisterOperation {
  /** The name of the operation in a verdict. */
  readonly id: number;
  readonly kind: 'read' | 'write';
  /** Undefined is the value before the first write; only reads may have it. */
  readonly value: string | undefined;
  readonly startMicros: number;
  /** Undefined for a write that may take effect later, or never. */
  readonly endMicros: number | undefined;
}

/**
 * Whether some order of all operations explains the reads and agrees with real time (Herlihy and Wing 1990).
 */
export type RegisterVerdict =
  | { readonly linearizable: true }
  | {
      readonly linearizable: false;
      /** Two operations that fit into no order: their ids, in the order of their start. */
      readonly pair: readonly [number, number];
      readonly message: string;
    };
