/** What operators see of tombstone GC. */

import type { BlockingKey } from '../replica/blocking-keys.ts';
import type { NodeId } from '../../core/config.ts';

/** The tombstone floors of the partitions that a node owns. Times are wall-clock milliseconds. */
export interface FloorStatus {
  /** The closed timestamp: the node refuses new writes and hints with timestamps up to this time. */
  readonly closedTimestampMs: number;
  readonly partitions: readonly {
    readonly partition: number;
    /** The partition's floor; 0 if it has none yet. */
    readonly floorMs: number;
    readonly leader: NodeId | undefined;
    /**
     * Why the floor is not advancing; empty if no reason is known. The partition's leader reports what blocked its last attempt. Other
     * nodes report only that the leader is down.
     */
    readonly reason: string;
  }[];
  readonly blockingKeys: readonly BlockingKey[];
  /**
   * Strays are obsolete versions from below a floor. These fields count the strays refused on arrival, and the strays dropped while this
   * node recovered from data loss.
   */
  readonly straysRefused: number;
  readonly straysDropped: number;
  /** The number of new writes and hints refused because their timestamps were at or below the closed timestamp. */
  readonly lateWritesRefused: number;
  /** The number of keys purged since this node started, and the bytes that they still occupy on disk. */
  readonly collectedKeys: number;
  readonly collectedBytes: number;
}
