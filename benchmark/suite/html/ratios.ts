/**
 * Ratios of this store to other servers. Each compares two runs of the same round, seconds apart, so that other load on the machine affects
 * both.
 */

import type { Point } from '../results.ts';
import { spreadOf, type Spread } from '../spread.ts';

/** The servers that each protocol of the store is compared with: one with similar guarantees, and one that does minimal work. */
export const comparisons: readonly { readonly ours: string; readonly theirs: string }[] = [
  { ours: 'store-redis', theirs: 'redis-durable' },
  { ours: 'store-redis', theirs: 'redis-plain' },
  { ours: 'store-http', theirs: 'etcd' },
  { ours: 'store-http', theirs: 'nats' },
  { ours: 'store-http', theirs: 'url' },
];

/** Our throughput divided by theirs, round by round; undefined where either was not measured. */
export function ratioOf(ours: Point | undefined, theirs: Point | undefined): Spread | undefined {
  if (ours === undefined || theirs === undefined) return undefined;
  return spreadOf(
    ours.runs.map((run) => {
      const other = theirs.runs.find(({ round }) => round === run.round);
      return other === undefined || other.operationsPerSecond === 0
        ? undefined
        : run.operationsPerSecond / other.operationsPerSecond;
    }),
  );
}
