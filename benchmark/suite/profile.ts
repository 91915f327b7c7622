/**
 * The three sizes (profiles) in which the benchmark suite can run.
 *
 * `quick` only checks that everything works; its results are meaningless. `default` takes about 45 minutes, and `full` about two hours.
 * Durations are per run. Each measurement is run `rounds` times, and the servers alternate within a round.
 */

export interface Profile {
  readonly name: 'quick' | 'default' | 'full';
  /** How long to warm up a server's JIT compiler and caches before measuring it. */
  readonly serverWarmUpMs: number;
  readonly rounds: number;
  /** The maximum number of times that a run is repeated if other programs disturb it. */
  readonly repeats: number;
  readonly warmUpMs: number;
  readonly runMs: number;
  /** The rounds of the sections that the manual publishes. Except in `quick`, each figure covers at least 30 s. */
  readonly published: {
    readonly warmUpRounds: number;
    readonly rounds: number;
    readonly runMs: number;
    /** How often each node must compact its log during the sustained writes. */
    readonly compactionsMin: number;
  };
  /** The number of rounds for open-loop runs. These runs are fewer and longer, because they measure tail latency. */
  readonly openRounds: number;
  readonly openRunMs: number;
  /** The connection count in sections that do not vary it. Except in `quick`, it is 64, to match the targets of the other benchmarks. */
  readonly usualConnections: number;
  /** The number of existing keys, except in the section that varies it. */
  readonly keys: number;
  readonly connections: readonly number[];
  /** Requests in flight on each connection. */
  readonly pipelines: readonly number[];
  readonly valueBytes: readonly number[];
  /** The rates of open-loop runs, as fractions of the server's capacity. */
  readonly capacityShares: readonly number[];
  readonly keyCounts: readonly number[];
  /** How long to wait before measuring memory, so that compaction can finish and freed memory can return to the operating system. */
  readonly settleMs: number;
  /** The largest key count that is measured for etcd, whose gateway accepts only a few thousand writes per second. */
  readonly etcdKeysMax: number;
  readonly nodes: readonly number[];
  /** Traffic between nodes is measured only once in this many runs, because reading the counters takes about 0.1 s. */
  readonly peerBytesEvery: number;
  /** The fewest jobs per run of the queue benchmark. 0 skips it, since on a busy machine it may have to wait for BullMQ's timeouts. */
  readonly jobs: number;
}

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const profiles: Readonly<Record<Profile['name'], Profile>> = {
  quick: {
    name: 'quick',
    serverWarmUpMs: 0,
    rounds: 1,
    repeats: 0,
    warmUpMs: 0,
    runMs: 10,
    published: { warmUpRounds: 0, rounds: 1, runMs: 10, compactionsMin: 0 },
    openRounds: 1,
    openRunMs: 20,
    usualConnections: 4,
    keys: 100,
    connections: [2],
    pipelines: [8],
    valueBytes: [16, 64 * kibibyte],
    capacityShares: [0.5],
    keyCounts: [200],
    settleMs: 0,
    etcdKeysMax: 400,
    nodes: [2],
    peerBytesEvery: 20,
    jobs: 0,
  },
  default: {
    name: 'default',
    serverWarmUpMs: 3_000,
    rounds: 3,
    repeats: 1,
    warmUpMs: 150,
    runMs: 500,
    published: { warmUpRounds: 3, rounds: 10, runMs: 3_100, compactionsMin: 2 },
    openRounds: 2,
    openRunMs: 900,
    usualConnections: 64,
    keys: 20_000,
    connections: [1, 8, 64, 256],
    pipelines: [1, 16],
    valueBytes: [16, 256, 4 * kibibyte, 64 * kibibyte, mebibyte],
    capacityShares: [0.1, 0.3, 0.5, 0.7, 0.9],
    keyCounts: [10_000, 100_000, 500_000],
    settleMs: 1_000,
    etcdKeysMax: 100_000,
    nodes: [1, 3, 5],
    peerBytesEvery: 1,
    jobs: 2_000,
  },
  full: {
    name: 'full',
    serverWarmUpMs: 10_000,
    rounds: 5,
    repeats: 2,
    warmUpMs: 500,
    runMs: 2_500,
    published: { warmUpRounds: 5, rounds: 15, runMs: 3_100, compactionsMin: 4 },
    openRounds: 3,
    openRunMs: 5_000,
    usualConnections: 64,
    keys: 100_000,
    connections: [1, 4, 16, 64, 256, 1_024],
    pipelines: [1, 4, 16, 64],
    valueBytes: [16, 100, kibibyte, 4 * kibibyte, 16 * kibibyte, 64 * kibibyte, 256 * kibibyte, mebibyte],
    capacityShares: [0.1, 0.3, 0.5, 0.7, 0.8, 0.9],
    keyCounts: [10_000, 100_000, 1_000_000, 5_000_000],
    settleMs: 1_000,
    etcdKeysMax: 1_000_000,
    nodes: [1, 3, 5, 7, 9],
    peerBytesEvery: 1,
    jobs: 10_000,
  },
};
