/** Remembers the nodes that keep dialling although no cluster record lists them. They may be the other region of a cluster that lost all its disks. */

import type { NodeId } from '../../core/config.ts';
import { limits } from '../../core/limits.ts';
import { networkLimits } from '../network-limits.ts';

/** A node that still runs dials at least once per probe interval. */
const forgetAfterMs = 3 * networkLimits.probeIntervalMs;

export class UnknownDiallers {
  readonly #attempts = new Map<NodeId, { readonly firstMs: number; readonly lastMs: number }>();

  record(id: NodeId, nowMs: number): void {
    this.#forgetSilent(nowMs);
    const earlier = this.#attempts.get(id);
    if (earlier === undefined && this.#attempts.size >= limits.membersMax) return;
    this.#attempts.set(id, { firstMs: earlier?.firstMs ?? nowMs, lastMs: nowMs });
  }

  /** Leaves out nodes that have dialled only briefly, as one does that has just been removed. */
  list(nowMs: number): readonly NodeId[] {
    this.#forgetSilent(nowMs);
    return [...this.#attempts]
      .filter(([, { firstMs, lastMs }]) => lastMs - firstMs >= networkLimits.probeIntervalMs)
      .map(([id]) => id);
  }

  #forgetSilent(nowMs: number): void {
    for (const [id, { lastMs }] of this.#attempts)
      if (nowMs - lastMs > forgetAfterMs) this.#attempts.delete(id);
  }
}
