/**
 * One run of `FLUSHALL` or `FLUSHDB`. It deletes every key that exists when it starts, page by page.
 *
 * While the client waits, the deletes are plain writes, so nothing older remains after `OK`. Sparing the keys that change meanwhile would
 * make that false, since `HSET`, `INCR` and `EXPIRE` give old content a new version.
 *
 * A client that has given up may have flushed and written through another node. Its flush then continues in the background, and spares every
 * key that has changed since the start. Any failure ends a flush, and so does the end of its node.
 *
 * A background flush skips keys that keep siblings or are active-active, since they have no atomic delete. It may also spare keys that were
 * imported in the 10 s before its start, and keys in a key group that a cache has renewed since. A flush that was forwarded to another
 * region also moves to the background after 90 s. One that arrived at a stalled or overloaded node, and has deleted nothing, does not
 * continue.
 *
 * The closed connection's later commands run after the flush. They are dropped if a later flush has superseded this one (flush-queue.ts),
 * or if the node stalled or was overloaded. A further flush among them shares its start, so `FLUSHDB; SET a 1; FLUSHDB` then keeps `a`.
 */

import type { RequestTimeline } from '../../../core/latency/request-timeline.ts';
import { keyBytes } from '../../../core/record/key-bytes.ts';
import { readsAsDeleted } from '../../../core/record/record.ts';
import { isInternalKey } from '../../../core/transactions/ledger.ts';
import type { FrontendNodeApi } from '../../../node/node-api.ts';
import type { KeyEntry } from '../../../node/requests/api/request-outcomes.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import { getDefaultContext } from '../database-contexts.ts';
import { toStoredKey } from '../../command/database.ts';
import type { KeyHandle } from '../../command/key-handle.ts';
import { mapInBatches } from '../../engine/key-batches.ts';
import { runOperation } from '../../engine/operation.ts';
import { deadlineReply, droppedReply, errorToReply } from '../../engine/store-replies.ts';
import { CommandError, okReply, type Reply } from '../../protocol/reply.ts';
import type { DatabaseContext, Session } from '../session.ts';
import { getAbandonedFlushStartMs, hasClientGivenUp, recordAbandonedFlush } from './abandoned-flushes.ts';
import { deleteUnchanged, type DeleteOutcome } from './delete-unchanged.ts';
import { FlushQueue } from './flush-queue.ts';
import { scanKeyPages } from './key-pages.ts';

/** Each node's queues, by `Flush.#label`. */
const queuesByNode = new WeakMap<FrontendNodeApi, Map<string, FlushQueue>>();

class SupersededError extends CommandError {}

export class Flush {
  readonly #session: Session;
  readonly #server: DatabaseContext;
  readonly #scope: 'all' | 'database';
  readonly #label: string;
  readonly #startMs: number;
  readonly #counts: Record<DeleteOutcome, number> = { deleted: 0, missing: 0, changed: 0, unsupported: 0 };
  /**
   * Whether the client may have given up before the start, while the node was stalled or overloaded. Its later writes would then look old,
   * so the flush must not continue without it.
   */
  #mayBeLate: boolean;
  /** Set once the flush is in the background. Resolves to false if a later flush supersedes it. */
  #mayRun: Promise<boolean> | undefined;

  constructor(session: Session, scope: 'all' | 'database') {
    const { node, server, presence } = session;
    this.#session = session;
    this.#server = scope === 'all' ? getDefaultContext(server) : server;
    this.#scope = scope;
    this.#label = scope === 'all' ? 'FLUSHALL' : `FLUSHDB of database ${server.database.index}`;
    this.#startMs = Math.floor(Math.min(node.timestampNow(), getAbandonedFlushStartMs(session) ?? Infinity));
    // This also notices a pause that has only just ended, which `isAbandoned` does not.
    node.measurePauseAgeMs(presence.stallCountAtSend);
    this.#mayBeLate = this.#isPastDeadline || this.#isNodeDelayed();
  }

  /** Resolves to `OK` once every key is deleted. Otherwise throws a `CommandError` that says how far the flush got. */
  async run(timeline: RequestTimeline | undefined): Promise<Reply> {
    try {
      await this.#deleteAll(timeline);
    } catch (error) {
      const { text } = errorToReply(error);
      if (error instanceof SupersededError)
        this.#log('info', 'flush.superseded', 'was superseded by a later flush');
      else this.#log('warn', 'flush.failed', `failed, and must be sent again: ${text}`);
      throw this.#toIncompleteError(text);
    } finally {
      await this.#leaveBackground();
      if (hasClientGivenUp(this.#session)) recordAbandonedFlush(this.#session, this.#startMs);
    }
    const { changed, unsupported } = this.#counts;
    const ending =
      this.#mayRun === undefined
        ? 'has finished'
        : `has finished after its client gave up. It skipped ${changed} keys that had changed since its start, and ${unsupported} that keep siblings or are active-active`;
    this.#log(unsupported === 0 ? 'info' : 'warn', 'flush.finished', ending);
    // A client that has only half-closed its connection still reads the reply.
    if (changed + unsupported > 0)
      throw this.#toIncompleteError(
        `ERR ${changed + unsupported} keys were skipped, because the client had given up`,
      );
    return okReply;
  }

  async #deleteAll(timeline: RequestTimeline | undefined): Promise<void> {
    const scope = this.#scope;
    for await (const entries of scanKeyPages(this.#session, { scope, timeline })) {
      if (
        !this.#session.isPermitted((user) =>
          user.mayFlush(scope === 'all' ? scope : this.#server.database.index),
        )
      )
        throw new CommandError('NOPERM the user may no longer flush');
      const nowMs = this.#server.wallNow();
      const liveEntries = entries.filter(
        ({ key, fingerprint }) =>
          !readsAsDeleted(fingerprint, nowMs) && !(scope === 'all' && isInternalKey(keyBytes(key))),
      );
      const areDeleted = await mapInBatches(
        liveEntries,
        (entry) => this.#deleteForClient(entry),
        getBatchSize,
      );
      const remaining = liveEntries.filter((_, index) => areDeleted[index] === false);
      if (remaining.length > 0) await this.#deleteInBackground(remaining);
    }
  }

  async #deleteInBackground(entries: readonly KeyEntry[]): Promise<void> {
    const { node, database } = this.#server;
    if (this.#mayBeLate) {
      if (this.#isPastDeadline) throw new CommandError(deadlineReply.text);
      if (!node.dropIfAbandoned(this.#session)) this.#session.presence.onDrop();
      throw new CommandError(droppedReply.text);
    }
    if (this.#isNodeDelayed()) this.#dropLaterCommands();
    this.#mayRun ??= this.#queue.acquire(this.#startMs);
    if (!(await this.#mayRun)) throw new SupersededError('ERR a later flush has taken over');
    const deleteKey = async (entry: KeyEntry): Promise<void> => {
      const key = toStoredKey(database, entry.key);
      this.#counts[await deleteUnchanged(node, { ...entry, key }, this.#startMs)]++;
    };
    await mapInBatches(entries, deleteKey, getBatchSize);
  }

  /** Resolves to false if the client has given up, and the key may still exist. */
  async #deleteForClient({ key, fingerprint }: KeyEntry): Promise<boolean> {
    if (this.#hasGivenUp()) return false;
    const request = { keys: [Buffer.from(key)], options: { context: fingerprint.dot }, work: applyDelete };
    const reply = await runOperation(this.#server, [this.#session], { mode: 'plain write', ...request });
    if (reply.kind === 'error') {
      if (this.#hasGivenUp()) return false;
      throw new CommandError(reply.text);
    }
    // The node has found the client to be waiting after the start, or it would have dropped the delete.
    this.#mayBeLate = false;
    this.#counts.deleted++;
    return true;
  }

  async #leaveBackground(): Promise<void> {
    if (this.#mayRun === undefined) return;
    const { node, presence } = this.#session;
    const hasRun = await this.#mayRun;
    if (hasRun) this.#queue.release();
    if (!hasRun || node.measurePauseAgeMs(presence.stallCountAtSend) > 0) this.#dropLaterCommands();
  }

  /** Whether the node is overloaded or has just stalled, so that it drops the writes of a client that has given up. */
  #isNodeDelayed(): boolean {
    const { node, presence } = this.#session;
    return node.admission().queued > 0 || node.isAbandoned({ isDisconnected: true, presence });
  }

  /**
   * Stops the commands behind the flush on a closed connection, as a dropped delete would. The flush's own duration is no reason to: a
   * client that half-closes its connection expects them to run.
   */
  #dropLaterCommands(): void {
    if (this.#session.isDisconnected) this.#session.presence.onDrop();
  }

  #hasGivenUp(): boolean {
    return hasClientGivenUp(this.#session) || this.#isPastDeadline;
  }

  get #isPastDeadline(): boolean {
    const { node, clientDeadlineMs } = this.#session;
    return clientDeadlineMs !== undefined && node.timestampNow() > clientDeadlineMs;
  }

  get #queue(): FlushQueue {
    const { node } = this.#session;
    const queues = queuesByNode.get(node) ?? new Map<string, FlushQueue>();
    const queue = queues.get(this.#label) ?? new FlushQueue();
    queuesByNode.set(node, queues.set(this.#label, queue));
    return queue;
  }

  #log(level: 'info' | 'warn', event: string, ending: string): void {
    const { deleted, changed, unsupported } = this.#counts;
    this.#server.observer.log(level, event, `${this.#label} ${ending}`, { deleted, changed, unsupported });
  }

  #toIncompleteError(reason: string): CommandError {
    const name = this.#scope === 'all' ? 'FLUSHALL' : 'FLUSHDB';
    return new CommandError(
      `${reason} (${this.#counts.deleted} keys were deleted; send ${name} again to continue)`,
    );
  }
}

/** Limits the concurrent deletes to the maximum depth of a client pipeline, so that other clients are still served. */
function getBatchSize(): number {
  return clientLimits.clientPipelineMax;
}

function applyDelete(handle: KeyHandle): Reply {
  handle.delete();
  return okReply;
}
