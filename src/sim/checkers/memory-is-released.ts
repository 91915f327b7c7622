/** Checks that every memory budget of the Redis frontends is back at zero once all clients have left. A leak would refuse later clients. */

import type { Violation } from './violation.ts';

export interface MemorySample {
  readonly owner: string;
  /** What each budget counts, by a description of its unit. */
  readonly budgets: Readonly<Record<string, number>>;
}

/** Also reports a negative count, which means that something was released twice. */
export function checkMemoryIsReleased(samples: readonly MemorySample[]): Violation[] {
  return samples.flatMap(({ owner, budgets }) =>
    Object.entries(budgets)
      .filter(([, count]) => count !== 0)
      .map(([unit, count]) => ({
        guarantee: 'memory-is-released',
        key: undefined,
        message: `${owner} counts ${count} ${unit} after all clients have left`,
      })),
  );
}
