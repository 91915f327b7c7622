/** What the clients of the wide workload sent and received. */

import type { MixedOperation } from '../mixed-history.ts';

/** Keys that every write sets to its id, or deletes, together. So a reader must find the same in all of them. */
export interface KeySet {
  readonly name: string;
  readonly keys: readonly string[];
  readonly isShared: boolean;
}

/** What a read found in a key: the id of a write, no value, or a value that it did not fetch. */
export type Observed = number | 'absent' | 'present';

export interface WideRequest {
  readonly id: number;
  readonly kind: 'set' | 'delete' | 'read';
  /** The request in short, for reports. */
  readonly text: string;
  readonly keySets: readonly KeySet[];
  readonly startMicros: number;
  readonly endMicros: number;
  readonly outcome: MixedOperation['outcome'];
  readonly error: string | undefined;
  /** For an acknowledged read, the distinct things that it found in each key set. */
  readonly observed: ReadonlyMap<KeySet, readonly Observed[]>;
  /** Whether the request exceeds a limit on purpose. */
  readonly isOverLimit: boolean;
}

export function describeWideRequest({ id, text, startMicros, endMicros, outcome }: WideRequest): string {
  return `#${id} ${text} (${startMicros / 1_000} to ${endMicros / 1_000} ms, ${outcome})`;
}

export function isBusy({ error }: WideRequest): boolean {
  return error?.startsWith('BUSY ') === true;
}
