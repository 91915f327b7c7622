/**
 * Decides when to write a checkpoint. Pure.
 *
 * A checkpoint is a copy of the whole index, so its cost grows with the number of keys. It is therefore written only once the log
 * has grown by more than its size. The price is that a start after a crash replays that much log.
 *
 * Files that compaction has replaced are deleted only after a checkpoint. They trigger an early checkpoint if they take much more
 * space than the checkpoint does, as after a mass delete, which hardly lengthens the log.
 */

/** All in bytes. */
export interface CheckpointFacts {
  /** Estimated size of a checkpoint. */
  readonly indexBytes: number;
  /** Growth of the log since the last checkpoint. */
  readonly appendedBytes: number;
  /** The files that compaction has replaced since then, and the files that it has written. */
  readonly replacedBytes: number;
  readonly writtenBytes: number;
}

/** Bytes of log growth per checkpoint byte. The margin is for keys that arrive while the checkpoint is written. */
const appendedFactor = 1.1;
/** Net space that a checkpoint must free, in multiples of its size. */
const freedFactor = 2;
/** After compaction has read this many times the size of a checkpoint, a checkpoint adds little cost. */
const replacedFactor = 10;
/** Share of the log that may be on the disk twice because of rewrites that free little space. */
const heldShareMax = 1 / 4;

/** The growth of the log that makes a checkpoint due. */
export function dueAfterBytes(indexBytes: number, afterBytesMin: number): number {
  return Math.max(afterBytesMin, appendedFactor * indexBytes);
}

export function isCheckpointDue(facts: CheckpointFacts, afterBytesMin: number): boolean {
  const { indexBytes, appendedBytes, replacedBytes, writtenBytes } = facts;
  if (replacedBytes === 0) return appendedBytes >= dueAfterBytes(indexBytes, afterBytesMin);
  return (
    appendedBytes >= dueAfterBytes(indexBytes, 0) ||
    replacedBytes - writtenBytes >= freedFactor * indexBytes ||
    replacedBytes >= replacedFactor * indexBytes
  );
}

/** Whether there is space for another rewrite that frees little, before the next checkpoint deletes the replaced files. */
export function mayRewriteMore({ indexBytes, replacedBytes }: CheckpointFacts, logBytes: number): boolean {
  return replacedBytes <= Math.max(freedFactor * indexBytes, heldShareMax * logBytes);
}
