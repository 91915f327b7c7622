/**
 * Plain writes to keys in key groups. Each write runs as an atomic update of the group, and
 * several writes from one client can share an update.
 *
 * If a client pipelines writes to a key, the last write must win. So each client's writes to a group run in order, independently of other
 * clients' writes. While keys are still being migrated into their groups, all clients share one queue per group. Otherwise a write that
 * must first migrate its key could finish late, and overwrite a later write.
 */

import { RequestTimeline } from '../../core/latency/request-timeline.ts';
import { countFitting } from '../../core/bytes/bytes.ts';
import { limits } from '../../core/limits.ts';
import { compareDots, noDot, type Dot } from '../../core/record/dot.ts';
import { compareWriteTimes } from '../../core/record/imported-dot.ts';
import { pageLimits } from '../../core/btree/btree.ts';
import { copyKey as copyOfKey, keyBytes, keyView, keyToString } from '../../core/record/key-bytes.ts';
import type { WriteOutcome } from '../requests/api/request-outcomes.ts';
import {
  writeToMutation,
  type UpdateOutcome,
  type MultiKeyUpdateRequest,
  type MultiKeyDecision,
  type KeyValues,
  type KeyMutation,
} from '../requests/api/update-request.ts';
import { withWriteCallback, type WriteRequest } from '../requests/api/client-request.ts';
import { findDropCause, type WaitingClient } from '../requests/admission/departed-clients.ts';
import { validateValue, toRefusal } from '../requests/api/write-validation.ts';

/** Measures how long writes are queued, and counts the writes that time out in the queue. */
export interface QueueClock {
  readonly nowMs: () => number;
  readonly onTimeout: () => void;
}

export interface GroupWritesOptions {
  readonly valueBytesMax: () => number;
  /** Returns true once all keys have been migrated into their groups. */
  readonly isMigrated: () => boolean;
  readonly clock: QueueClock;
  readonly update: (request: MultiKeyUpdateRequest<Dots>) => Promise<UpdateOutcome<Dots>>;
}

type QueuedWrite = WriteRequest & { readonly queuedAtMs: number };

/** One dot per write. It identifies the version that the write created, or the newer version that superseded the write. */
type Dots = readonly Dot[];

export class GroupWrites {
  readonly #options: GroupWritesOptions;
  /** The queued writes, by group and client. A write without a client has its own queue. */
  readonly #queues = new Map<string, Map<object, QueuedWrite[]>>();

  constructor(options: GroupWritesOptions) {
    this.#options = options;
  }

  /** Queues writes to a group. Never throws: errors are reported through each write's `onOutcome`. */
  add(groupKey: Uint8Array, writes: readonly WriteRequest[]): void {
    const groupId = keyToString(keyBytes(groupKey));
    const queues = this.#queues.get(groupId) ?? new Map<object, QueuedWrite[]>();
    const queuedAtMs = this.#options.clock.nowMs();
    for (const write of writes) {
      const problem = validateValue({ valueBytesMax: this.#options.valueBytesMax() }, write);
      if (problem !== undefined) {
        write.onOutcome({ kind: 'refused', ...problem });
        continue;
      }
      write.timeline?.enter('key-queue');
      const queueKey = this.#options.isMigrated() ? (write.client ?? write) : this;
      const queue = queues.get(queueKey);
      if (queue !== undefined) queue.push(toQueuedWrite(write, queuedAtMs));
      else {
        queues.set(queueKey, [toQueuedWrite(write, queuedAtMs)]);
        this.#queues.set(groupId, queues);
        // Defer the start until this loop has finished, so that all of `writes` can share an update.
        void Promise.resolve().then(() => this.#drain(groupId, queueKey));
      }
    }
  }

  async #drain(groupId: string, queueKey: object): Promise<void> {
    const queues = this.#queues.get(groupId);
    const queue = queues?.get(queueKey) ?? [];
    while (queue.length > 0) {
      await this.#write(queue.splice(0, countFitting(queue, this.#options.valueBytesMax(), estimateBytes)));
      this.#refuseTimedOut(queue);
    }
    queues?.delete(queueKey);
    if (queues?.size === 0) this.#queues.delete(groupId);
  }

  #refuseTimedOut(queue: QueuedWrite[]): void {
    if (queue.length === 0) return;
    const { clock } = this.#options;
    const timedOutBeforeMs = clock.nowMs() - limits.queueWaitMsMax;
    const firstLiveIndex = queue.findIndex(({ queuedAtMs }) => queuedAtMs > timedOutBeforeMs);
    const message = `timed out after ${limits.queueWaitMsMax} ms while queued behind other writes to the same key group; nothing was changed`;
    for (const write of queue.splice(0, firstLiveIndex < 0 ? queue.length : firstLiveIndex)) {
      clock.onTimeout();
      write.onOutcome({ kind: 'refused', code: 'OVERLOADED', message });
    }
  }

  async #write(writes: readonly WriteRequest[]): Promise<void> {
    const [first] = writes;
    if (first === undefined) return;
    const isMixed = writes.some((write) => write.client !== first.client);
    const client = isMixed ? combineClients(writes) : first.client;
    const timeline = new RequestTimeline(this.#options.clock.nowMs, 'replicas');
    const outcome = await this.#options
      .update({
        key: keyView(first),
        decide: (getValue, _, dot) => decideWrites(getValue, writes, dot),
        client,
        timeline,
        timeoutMs: first.options?.timeoutMs,
      })
      .catch((error: unknown) => ({ kind: 'refused', ...toRefusal(error) }) as const);
    timeline.update();
    if (isMixed && outcome.kind === 'refused' && outcome.isDueToClient === true) {
      for (const write of writes) await this.#write([write]);
      return;
    }
    for (const [index, write] of writes.entries()) {
      write.timeline?.include(timeline);
      write.onOutcome(toWriteOutcome(outcome, index));
    }
  }
}

/** The clients of a batch as one client, which has given up as soon as any of them has. Their writes then run one by one. */
function combineClients(writes: readonly WriteRequest[]): WaitingClient {
  const clients = writes.map(({ client }) => client);
  const findDeparted = (): WaitingClient | undefined =>
    clients.find((client) => findDropCause(client, 'overload') !== undefined);
  return {
    get isDisconnected() {
      return findDeparted() !== undefined;
    },
    get presence() {
      return findDeparted()?.presence;
    },
    clientDeadlineMs: clients.reduce(
      (minMs, client) => Math.min(minMs, client?.clientDeadlineMs ?? Infinity),
      Infinity,
    ),
  };
}

/**
 * Estimates the bytes that a write adds to an update. A large group is stored in B+tree pages, and each write may change a different page.
 * So the estimate includes one full page.
 */
function estimateBytes({ value, keyLength }: WriteRequest): number {
  return value.length + keyLength + pageLimits.pageBytesMax;
}

/** Copies a write for the queue. The key is copied too, because the caller may reuse its buffer before the write starts. */
function toQueuedWrite(write: WriteRequest, queuedAtMs: number): QueuedWrite {
  return {
    ...withWriteCallback(write, (outcome) => write.onOutcome(outcome)),
    ...keyBytes(copyOfKey(keyView(write))),
    queuedAtMs,
  };
}

function decideWrites(
  getValue: KeyValues,
  writes: readonly WriteRequest[],
  dot: Dot,
): MultiKeyDecision<Dots> {
  const lastWriteByKey = new Map<string, KeyMutation & { readonly write: WriteRequest }>();
  const supersedingDots = new Map<WriteRequest, Dot>();
  for (const write of writes) {
    const key = keyView(write);
    const supersedingDot = findSupersedingDot(write, getValue);
    if (supersedingDot === undefined)
      lastWriteByKey.set(keyToString(write), { key, mutation: writeToMutation(write), write });
    else supersedingDots.set(write, supersedingDot);
  }
  const result = writes.map((write) => {
    // Clients use the dot to identify a value. So if a later write in this update overwrites the same key, the earlier write gets a
    // different dot, which matches no stored value.
    const isLast = lastWriteByKey.get(keyToString(write))?.write === write;
    return supersedingDots.get(write) ?? (isLast ? dot : previousDot(dot));
  });
  return { mutations: [...lastWriteByKey.values()], result };
}

function previousDot({ wallMs, counter, actor }: Dot): Dot {
  return counter > 0
    ? { wallMs, counter: counter - 1, actor }
    : { wallMs: wallMs - 1, counter: 0xffff, actor };
}

/**
 * For a write that imports data, returns the id of the version that supersedes it. Returns undefined if the write should be applied. An
 * import must have no effect if the key was written or deleted after the importing client read it.
 */
function findSupersedingDot(write: WriteRequest, getValue: KeyValues): Dot | undefined {
  const { options } = write;
  if (options?.originalVersion === undefined) return undefined;
  const currentDot = getValue(keyView(write))?.dot;
  const { context, originalVersion } = options;
  if (currentDot === undefined) return context;
  const isInContext = context !== undefined && compareDots(currentDot, context) <= 0;
  return isInContext || compareWriteTimes(currentDot, originalVersion) < 0 ? undefined : currentDot;
}

function toWriteOutcome(outcome: UpdateOutcome<Dots>, index: number): WriteOutcome {
  switch (outcome.kind) {
    case 'done': {
      const { acknowledged, required } = outcome;
      return { kind: 'stored', dot: outcome.result[index] ?? noDot, acknowledged, required };
    }
    case 'unknown': {
      const { message, attempts } = outcome;
      const dot = attempts.at(-1) ?? noDot;
      return { kind: 'unknown', code: 'QUORUM_NOT_MET', dot, acknowledged: 0, required: 0, message };
    }
    case 'refused':
      return outcome;
    case 'repeated':
      throw new Error('unexpected outcome "repeated": a blind write must not have earlier attempts');
  }
}
