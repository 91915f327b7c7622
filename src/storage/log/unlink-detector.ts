/**
 * Detects segment files that another program has deleted, moved or replaced. Writes and fsyncs to such a file still succeed, but the next
 * start would not find them.
 */

import type { Clock } from '../../ports/clock.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Segment, SegmentTable } from './segment.ts';

interface UnlinkDetectorOptions {
  readonly clock: Clock;
  readonly segments: SegmentTable;
  /** Called after each check, with the newest segment whose file is gone, if there is one. */
  readonly onChecked: (unlinked: Segment | undefined) => void;
}

export class UnlinkDetector {
  readonly #options: UnlinkDetectorOptions;
  /** The monotonic time of the next check; `Infinity` during a check. */
  #dueAtMs = -Infinity;

  constructor(options: UnlinkDetectorOptions) {
    this.#options = options;
  }

  /** Checks all segments if a check is due. Never rejects. */
  async poll(): Promise<void> {
    const { clock, segments, onChecked } = this.#options;
    if (clock.monotonicNow() < this.#dueAtMs) return;
    this.#dueAtMs = Infinity;
    // A failed `stat` proves nothing, so the last result stands.
    await this.#findUnlinked().then(onChecked, () => undefined);
    const { unlinkCheckMs, unlinkCheckMsPerSegment } = storageLimits;
    this.#dueAtMs = clock.monotonicNow() + Math.max(unlinkCheckMs, segments.count * unlinkCheckMsPerSegment);
  }

  async #findUnlinked(): Promise<Segment | undefined> {
    const { segments } = this.#options;
    for (const segment of segments.inOrder().reverse()) {
      // Compaction may have replaced the segment meanwhile. It deletes the file only after that.
      if (!(await segment.file.isLinked()) && segments.inOrder().includes(segment)) return segment;
    }
    return undefined;
  }
}
