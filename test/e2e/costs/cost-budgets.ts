/**
 * The maximum cost of one operation, summed over all three nodes.
 *
 * Budgets are counts rather than times, so they also hold on a busy machine. With one request at a time on one connection, the counts are
 * nearly deterministic. Each system call budget is the measured count plus a margin for heartbeats and occasional split packets. The margin
 * is less than one call per operation. Pipelined operations share one event-loop tick, one flush and one fsync. A replica writes
 * each batch twice: to the log, and to the doublewrite buffer.
 *
 * If a change exceeds a budget for a good reason, raise the budget here and state the reason.
 */

export interface CostBudget {
  readonly title: string;
  readonly operation: 'put' | 'get';
  readonly protocol: 'http' | 'redis';
  /** Operations sent in one packet. */
  readonly pipeline: number;
  /** The maximum number of read and of write system calls, on sockets, files and event descriptors. */
  readonly readsMax: number;
  readonly writesMax: number;
  /**
   * The maximum bytes allocated on the JavaScript heap. It is twice the amount measured on an idle machine, because a busy machine takes
   * longer to optimise the code, and unoptimised code allocates more.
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
    writesMax: 14.6,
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
    writesMax: 14.6,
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

/**
 * The allowed number of fsyncs for one PUT. W replicas must fsync it before the reply, and each of the N replicas fsyncs it at most once.
 */
export const syncsPerPut = { min: 2, max: 3 };
