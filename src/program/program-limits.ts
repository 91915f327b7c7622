/** Limits of the program: the files that it reads and the processes that it starts. */

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const programLimits = {
  /** A peer connection is reopened after this multiple of `timing.peerDownAfterMs` without a byte: 6.4 s. */
  peerSilenceFactor: 4,
  /** Maximum workers per node. More workers would waste CPU on heartbeats to each other. */
  workersMax: 64,
  /** Backoff before a worker that exited is restarted: short at first, and longer if it keeps crashing. */
  workerRestartMsMin: 100,
  workerRestartMsMax: 10_000,
  /** A worker that ran this long counts as stable, which resets its backoff. */
  workerStableMs: 30_000,
  /** Largest `nodes.json` that is read: 256 members with every field take 60 KiB. */
  nodesFileBytesMax: 1 * mebibyte,
  /** The interval at which a node checks its users file for changes; a check costs 20 µs. */
  usersCheckMs: 2_000,
  /** The interval at which a node checks its readiness and failed requests, to log them; a check costs 50 µs. */
  serviceCheckMs: 1_000,
  /** How long a node must stay ready before its recovery is logged. Also the grace period at startup before "not ready" is logged. */
  serviceSteadyMs: 10_000,
  /** Minimum interval between log lines that count failed requests. */
  failureLineMs: 60_000,
  /** Largest reply that a command accepts from a node: the largest value, plus a margin. */
  clientReplyBytesMax: 80 * mebibyte,
  /** Longest line of an import: text of the largest value, with every character escaped, and a key. */
  importLineBytesMax: 129 * mebibyte,
  /** An import names the lines that it cannot import, and stops after this many. */
  importFaultsMax: 20,
  /** A `node.log` larger than this is rotated when its node starts; the previously rotated file is deleted. */
  nodeLogBytesMax: 16 * mebibyte,
  /** Maximum log output to buffer for a slow reader; further lines are dropped and counted. */
  unreadLogBytesMax: 1 * mebibyte,
  /** The default number of seeds for `simulate`. */
  simulatedSeeds: 200,
} as const;
