/**
 * Three sizes of the same suite.
 *
 * `quick` shows that everything works and no more; its results mean nothing. `default` is for a coffee break, `full` for an
 * hour. Times are those of one run; there are `rounds` of each, and servers alternate within a round.
 */

export interface Profile {
  readonly name: 'quick' | 'default' | 'full';
  /** The warm-up time of a server, until its code is compiled and its caches are warm. */
  readonly serverWarmUpMs: number;
  readonly rounds: number;
  /** How often a run is repeated if other programs disturbed it. */
  readonly repeats: number;
  readonly warmUpMs: number;
  readonly runMs: number;
  /** Open loops: fewer and longer, since it is their tail that is looked at. */
  readonly openRounds: number;
  readonly openRunMs: number;
  /** Connections of sections that don't vary them; 64 in the bars of other benchmarks. */
  readonly usualConnections: number;
  /** The number of existing keys, except in the section that varies it. */
  readonly keys: number;
  readonly connections: readonly number[];
  /** Requests in flight on each connection. */
  readonly pipelines: readonly number[];
  readonly valueBytes: readonly number[];
  /** Shares of a server's capacity, for open loops. */
  readonly capacityShares: readonly number[];
  readonly keyCounts: readonly number[];
  /** Time for compaction and for memory to go back to the system, before memory is measured. */
  readonly settleMs: number;
  /** etcd's gateway takes a few thousand keys a second, so its curve ends here. */
  readonly etcdKeysMax: number;
  readonly nodes: readonly number[];
  /** Bytes between nodes are counted in one of so many runs, since it takes a tenth of a second. */
  readonly peerBytesEvery: number;
  /** Jobs per queue run; none where a busy machine would have to wait for the library's timeouts. */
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
