/**
 * Decides when to write a checkpoint. Performs no I/O.
 *
 * A checkpoint is a copy of the whole index, so its cost grows with the number of keys. It is therefore written only once the log has grown
 * by more than the size of a checkpoint. The trade-off is that startup after a crash may replay that much log.
 *
 * Files that compaction has replaced are deleted only after a checkpoint. So a checkpoint is written early if these files take much more
 * space than the checkpoint would. This happens after a mass delete, which adds little to the log.
 */

/** The sizes, in bytes, that determine whether a checkpoint is due. */
export interface CheckpointSizes {
  /** Estimated size of a checkpoint. */
  readonly indexBytes: number;
  /** Growth of the log since the last checkpoint. */
  readonly appendedBytes: number;
  /** Size of the files that compaction has replaced since the last checkpoint. `outputBytes` is the size of its output files. */
  readonly replacedBytes: number;
  readonly outputBytes: number;
}

/**
 * A checkpoint is due when the log has grown by this multiple of the checkpoint size. The factor is above 1 to allow for keys that are
 * added while the checkpoint is being written.
 */
const appendedFactor = 1.1;
/**
 * An early checkpoint is due if it would free at least this multiple of its own size. The freed space is the size of the replaced files
 * minus the size of the compaction output.
 */
const freedFactor = 2;
/**
 * An early checkpoint is also due once the replaced files total this multiple of the checkpoint size. The checkpoint is then cheap compared
 * with the compaction.
 */
const replacedFactor = 10;
/** When replaced files that await deletion exceed this fraction of the log, compactions that free little space are paused. */
const replacedFractionMax = 1 / 4;

/** The number of bytes by which the log must grow before a checkpoint is due. */
export function checkpointIntervalBytes(indexBytes: number, intervalBytesMin: number): number {
  return Math.max(intervalBytesMin, appendedFactor * indexBytes);
}

export function isCheckpointDue(sizes: CheckpointSizes, intervalBytesMin: number): boolean {
  const { indexBytes, appendedBytes, replacedBytes, outputBytes } = sizes;
  if (replacedBytes === 0) return appendedBytes >= checkpointIntervalBytes(indexBytes, intervalBytesMin);
  return (
    appendedBytes >= checkpointIntervalBytes(indexBytes, 0) ||
    replacedBytes - outputBytes >= freedFactor * indexBytes ||
    replacedBytes >= replacedFactor * indexBytes
  );
}

/**
 * Whether another compaction that frees little space may run now. If false, it must wait until a checkpoint has deleted the replaced files.
 */
export function canReplaceMoreFiles(
  { indexBytes, replacedBytes }: CheckpointSizes,
  logBytes: number,
): boolean {
  return replacedBytes <= Math.max(freedFactor * indexBytes, replacedFractionMax * logBytes);
}
