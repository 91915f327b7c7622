/** Limits of the program: the files that it reads and the processes that it starts. */

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

export const programLimits = {
  /** A silent peer connection is reopened after `timing.peerDownAfterMs` multiplied by this factor. The product is 6.4 s by default. */
  peerSilenceFactor: 4,
  /** Maximum workers per node. More workers would waste CPU on heartbeats to each other. */
  workersMax: 64,
  /** The range of the backoff before an exited worker is restarted. The backoff grows if the worker keeps crashing. */
  workerRestartMsMin: 100,
  workerRestartMsMax: 10_000,
  /** Uptime after which a worker is considered stable and its restart backoff is reset. */
  workerStableMs: 30_000,
  /** Maximum size of `nodes.json`. A file with 256 members and every field set takes 60 KiB. */
  nodesFileBytesMax: 1 * mebibyte,
  /** The interval at which a node checks its users file for changes; a check costs 20 µs. */
  usersCheckMs: 2_000,
  /** The interval at which a node checks whether it should log a readiness change or failed requests; a check costs 50 µs. */
  serviceCheckMs: 1_000,
  /** How long a node must stay ready before its recovery is logged. Also the grace period at startup before "not ready" is logged. */
  serviceStableMs: 10_000,
  /** Minimum interval between log lines that report the number of failed requests. */
  failureLogIntervalMs: 60_000,
  /** Maximum size of a reply that a command accepts from a node: the maximum value size plus a margin. */
  clientReplyBytesMax: 80 * mebibyte,
  /** Maximum length of a line in an import file. It is enough for a key and the largest value with every character escaped. */
  importLineBytesMax: 129 * mebibyte,
  /** Maximum number of lines that may fail before an import stops. Each failed line is reported. */
  importErrorsMax: 20,
  /** Maximum number of keys in the scope of `restore --as-of`. It holds their names, at about 400 bytes each. */
  asOfKeysMax: 5_000_000,
  /** A `node.log` larger than this is rotated when its node starts; the previously rotated file is deleted. */
  nodeLogBytesMax: 16 * mebibyte,
  /** Maximum log output to buffer for a slow reader; further lines are dropped and counted. */
  unreadLogBytesMax: 1 * mebibyte,
  /** The default number of seeds for `simulate`. */
  simulatedSeeds: 200,
} as const;
