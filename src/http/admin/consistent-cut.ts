/**
 * Coordinates a backup across nodes, so that their copies form a consistent cut. Writes pause while the cut is taken, so a backup
 * contains no partial transaction, and no write without those that preceded it (node/replica/write-pause.ts).
 *
 *   POST /debug/backup/moment  {"to":"meet"}     reports whether this node has copied everything except the log's tail
 *                              {"to":"hold"}     pauses writes
 *                              {"to":"mark"}     marks the current log position as the end of the copy
 *                              {"to":"release"}  resumes writes; returns false if the pause had already ended
 *                              {"to":"finish"}   completes the copy, up to the position of the last "mark"
 *
 * The backup command sends each request to all nodes before it sends the next. The pause expires after `?hold_ms=` milliseconds, so writes
 * resume even if the command crashes.
 */

import { StoreError } from '../../core/errors.ts';
import type { CoordinatedBackup } from '../../node/replica/write-pause.ts';
import { clientLimits } from '../../serving/client-limits.ts';

export const cutRequests = ['meet', 'hold', 'mark', 'release', 'finish'] as const;
export type CutRequest = (typeof cutRequests)[number];

export class ConsistentCut {
  readonly #operator: CoordinatedBackup;
  #markLogEnd: (() => void) | undefined;
  #resolveFinish: () => void = () => undefined;
  /** Whether the `finish` request has arrived. If it arrives before this node's copy is ready, the copy completes without waiting. */
  #isFinishRequested = false;
  #resumeWrites: () => boolean = () => false;
  /** A timer that aborts the copy if the backup command stops sending requests. */
  #idleTimer: NodeJS.Timeout | undefined;

  constructor(operator: CoordinatedBackup) {
    this.#operator = operator;
  }

  /** Copies the store, and then waits for the other nodes. */
  async copyTo(path: string): Promise<void> {
    this.#isFinishRequested = false;
    await this.#operator.backup(path, (markLogEnd) => this.#waitForFinish(markLogEnd));
  }

  /** Waits for `finish`. Rejects if the backup command stops sending requests. */
  async #waitForFinish(markLogEnd: () => void): Promise<void> {
    if (this.#isFinishRequested) return;
    this.#markLogEnd = markLogEnd;
    try {
      await new Promise<void>((resolve, reject) => {
        const timeoutError = new StoreError(
          'REQUEST_TIMEOUT',
          'the backup command stopped responding before the copy was finished',
        );
        this.#idleTimer = setTimeout(() => reject(timeoutError), clientLimits.backupIdleMsMax).unref();
        this.#resolveFinish = resolve;
      });
    } finally {
      clearTimeout(this.#idleTimer);
      this.#idleTimer = undefined;
      this.#markLogEnd = undefined;
    }
  }

  async handleRequest(
    request: CutRequest,
    holdMs: number = clientLimits.writePauseMsDefault,
  ): Promise<boolean> {
    this.#idleTimer?.refresh();
    switch (request) {
      case 'meet':
        return this.#markLogEnd !== undefined;
      case 'hold':
        this.#resumeWrites = await this.#operator.pauseWrites(Math.min(holdMs, clientLimits.writePauseMsMax));
        return true;
      case 'mark':
        this.#markLogEnd?.();
        return this.#markLogEnd !== undefined;
      case 'release':
        return this.#resumeWrites();
      case 'finish':
        this.#isFinishRequested = true;
        this.#resolveFinish();
        return true;
    }
  }
}
