/**
 * The maximum cost of one operation, over all three nodes together.
 *
 * Counts, not times: they say the same on a busy machine. One request at a time on one connection has counts that
 * are nearly exact, so a budget is what was counted, plus what heartbeats and the odd split packet add, and
 * less than one more call for every operation. The operations of a pipeline share one event-loop tick, one flush and one fsync.
 *
 * A budget that is exceeded for a good reason is raised here, with that reason.
 */

export interface CostBudget {
  readonly title: string;
  readonly operation: 'put' | 'get';
  readonly protocol: 'http' | 'redis';
  /** Operations sent in one packet. */
  readonly pipeline: number;
  /** Calls that read from sockets, files and event descriptors, and that write to them. */
  readonly readsMax: number;
  readonly writesMax: number;
  /**
   * Bytes of JavaScript objects: twice as many as on a quiet machine. On a busy one it takes longer until the code is
   * optimized, and unoptimized code allocates more.
   */
  readonly heapBytesMax: number;
}

export const budgets: readonly CostBudget[] = [
  {
    title: 'an HTTP PUT alone',
    operation: 'put',
    protocol: 'http',
    pipeline: 1,
    readsMax: 8.8,
    writesMax: 11.6,
    heapBytesMax: 250_000,
  },
  {
    title: 'an HTTP GET alone',
    operation: 'get',
    protocol: 'http',
    pipeline: 1,
    readsMax: 4.6,
    writesMax: 3.6,
    heapBytesMax: 80_000,
  },
  {
    title: 'a Redis SET alone',
    operation: 'put',
    protocol: 'redis',
    pipeline: 1,
    readsMax: 8.8,
    writesMax: 11.6,
    heapBytesMax: 250_000,
  },
  {
    title: 'a Redis GET alone',
    operation: 'get',
    protocol: 'redis',
    pipeline: 1,
    readsMax: 4.6,
    writesMax: 3.6,
    heapBytesMax: 80_000,
  },
  {
    title: 'one of 64 Redis SETs in a pipeline',
    operation: 'put',
    protocol: 'redis',
    pipeline: 64,
    readsMax: 1,
    writesMax: 0.6,
    heapBytesMax: 80_000,
  },
  {
    title: 'one of 64 Redis GETs in a pipeline',
    operation: 'get',
    protocol: 'redis',
    pipeline: 64,
    readsMax: 1.8,
    writesMax: 0.6,
    heapBytesMax: 30_000,
  },
];

/** Fsyncs of a single PUT: W replicas must have it on disk before the reply, and each of the N fsyncs it once. */
export const syncsOfOnePut = { min: 2, max: 3 };
