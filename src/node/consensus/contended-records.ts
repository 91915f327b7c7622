/** A set of records, each of which stays in it for `contentionMs` after its last conflict. */

import type { Clock } from '../../ports/clock.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { NamedKey } from './pending-update.ts';

export class ContendedRecords {
  readonly #clock: Clock;
  /** Maps a record name to the monotonic time until which the record is considered contended. Entries are in ascending order of time. */
  readonly #untilMs = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add({ name }: NamedKey): void {
    const nowMs = this.#clock.monotonicNow();
    this.#untilMs.delete(name);
    this.#untilMs.set(name, nowMs + replicaLimits.contentionMs);
    for (const [oldestName, untilMs] of this.#untilMs) {
      if (untilMs > nowMs) break;
      this.#untilMs.delete(oldestName);
    }
  }

  has({ name }: NamedKey): boolean {
    const untilMs = this.#untilMs.get(name);
    return untilMs !== undefined && untilMs > this.#clock.monotonicNow();
  }
}
