/**
 * The history of one register. Each operation took effect somewhere between its start and its end.
 *
 * No two writes have the same value, so a value identifies its write. A write without an end time is indeterminate: it takes effect at any
 * time after its start, or never. An operation precedes another if it ended before the other started; operations at the same instant are
 * concurrent.
 */

export interface RegisterOperation {
  /** Identifies the operation in a `RegisterVerdict`. */
  readonly id: number;
  readonly kind: 'read' | 'write';
  /** The value written or read. Undefined stands for the initial value, so it is valid only in reads. */
  readonly value: string | undefined;
  readonly startMicros: number;
  /** Undefined for an indeterminate write. */
  readonly endMicros: number | undefined;
}

/**
 * Whether the history is linearizable: some order of all operations is consistent with both the values read and real time (Herlihy and Wing
 * 1990).
 */
export type RegisterVerdict =
  | { readonly linearizable: true }
  | {
      readonly linearizable: false;
      /** The ids of two operations that cannot be ordered consistently, sorted by start time. */
      readonly pair: readonly [number, number];
      readonly message: string;
    };
