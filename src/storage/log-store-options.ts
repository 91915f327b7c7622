import type { Checksum } from '../core/bytes/crc32.ts';
import type { Durability } from '../core/config.ts';
import type { PartitionerName } from '../core/ring/partitioner.ts';
import type { SiblingKeys } from '../core/siblings/sibling-keys.ts';
import type { Clock } from '../ports/clock.ts';
import type { Disk } from '../ports/disk.ts';
import type { Observer } from '../ports/observer.ts';
import type { Random } from '../ports/random.ts';

/** The dependencies of a store, and the settings that tests and operators can change. */
export interface LogStoreOptions {
  /** The data directory; the caller holds its lock. */
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly observer: Observer;
  readonly checksum: Checksum;
  /** Number of partitions: a power of two, the same at every start. */
  readonly partitions: number;
  /** `murmur3` by default, and the same at every start. */
  readonly partitioner?: PartitionerName | undefined;
  readonly durability: Durability;
  /** The keys that keep siblings. Needed only for a standalone store; otherwise the node configures these keys. */
  readonly siblings?: SiblingKeys | undefined;
  readonly valueBytesMax?: number;
  readonly segmentBytesMax?: number;
  /** The number of zero bytes to preallocate at a time past the end of the log; 0 disables preallocation. */
  readonly preallocatedBytes?: number;
  /** The minimum number of bytes that must be appended to the log before the next checkpoint. */
  readonly checkpointAfterBytes?: number;
  readonly compactionBytesPerSecond?: number;
  /** The number of dead (superseded) bytes that may accumulate before compaction starts. */
  readonly compactionDeadBytesMin?: number;
  /** The number of bytes at the end of the log that are cached in memory for reads. */
  readonly tailBytes?: number;
  /** The number of bytes that may wait to be written. */
  readonly queueBytesMax?: number;
  readonly hintBytesPerTargetMax?: number;
  readonly hintBytesMax?: number;
  /** Called once after a failed fsync. Only a restart recovers from that failure, so the node should shut down. */
  readonly onFailed?: (reason: string) => void;
  /** For simulations: every packed row (index/index-row.ts) is also checked by the acceptor's rules. Called if they would refuse it. */
  readonly onInvalidRow?: () => void;
}
