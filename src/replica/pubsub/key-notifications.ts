/**
 * Notifies nodes of key changes ("news"), whichever node coordinated the write. The notifications are used for client-side caching, and for
 * clients that wait for a key to expire.
 *
 * A node with listeners announces its interest to all nodes every second. The other nodes then notify it of each write that may have taken
 * effect. If no node is interested, nothing is sent.
 *
 * Notifications may be lost when a connection breaks. So they have sequence numbers, and each node sends a heartbeat notification every
 * second even if no key has changed. If a number is skipped or the heartbeats stop, the receiver knows that it may have missed changes.
 */

import type { NodeId } from '../../core/config.ts';
import type { Dot } from '../../core/record/dot.ts';
import { copyOf, keyBytes, keyText, type KeyBytes } from '../../core/record/key-bytes.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import type {
  UpdateOutcome,
  MultiKeyUpdateRequest,
  KeyValues,
  CurrentValue,
  KeyMutation,
} from '../requests/api/update-request.ts';
import {
  withReadCallback,
  withWriteCallback,
  type ClientRequests,
  type ReadRequest,
  type WriteRequest,
} from '../requests/api/client-request.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { ChannelMessage } from '../../protocol/channel-messages.ts';
import type { EvictionListener } from '../../storage/caches/store-caches.ts';
import type { Subscriber } from './subscriptions.ts';

/** The pub/sub transport between nodes. */
interface Messages {
  publish(message: ChannelMessage, to?: ReadonlySet<string>): Promise<number>;
  subscribe(kind: 'nodes', name: Uint8Array, subscriber: Subscriber): void;
}

export interface KeyNewsListener {
  /** Called when a key is written or deleted. `expiresAtMs` is the key's expiry time, 0 for no expiry, or undefined for a delete. */
  onChange(key: Uint8Array, expiresAtMs: number | undefined): void;
  /** Called when changes may have been missed. The missed changes have timestamps of `fromMs` or later. */
  onGap(fromMs: number): void;
}

/** A listener for the keys that this node's clients read. */
export interface UsedKeysListener {
  /** False while the listener is not interested in any key. */
  readonly wantsAny: boolean;
  /** True if the listener needs to be notified of reads of this key. */
  wants(key: KeyBytes): boolean;
  /** Called when a client has read the key. `dot` identifies the version that it read. */
  onUse(key: KeyBytes, dot: Dot): void;
}

/** A changed key (as a Latin-1 string) and its expiry time. The expiry is null if the key was deleted. */
type Changed = readonly [key: string, expiresAtMs: number | null];

interface News {
  readonly node: string;
  readonly incarnation: number;
  /**
   * The sequence number. It is incremented before sending each message that contains changes. The sender skips a number to signal a gap: a
   * period in which it sent no notifications, or a change that it could not report.
   */
  readonly number: number;
  readonly wants: boolean;
  readonly changed: readonly Changed[];
}

interface Heard extends Pick<News, 'incarnation' | 'number'> {
  readonly atMs: number;
}

const channel = new TextEncoder().encode('key-news');
const beatMs = 1_000;
/** If a node is silent for this long, some of its notifications may have been lost. */
const silenceMs = 2_500;
/** How long a node keeps sending notifications after the last announcement of interest, so that a late announcement causes no gap. */
const wantedMs = 5_000;

export class KeyNews {
  usedKeys: UsedKeysListener | undefined;
  goneKeys: EvictionListener | undefined;
  readonly #id: NodeId;
  readonly #incarnation: number;
  readonly #clock: Clock;
  readonly #messages: Messages;
  readonly #listeners = new Set<KeyNewsListener>();
  readonly #heard = new Map<string, Heard>();
  /** The monotonic time until which at least one peer wants notifications. */
  #wantedUntilMs = -Infinity;
  /** For each interested peer, the monotonic time at which its interest expires. */
  readonly #wantedBy = new Map<string, number>();
  readonly #readFloorMs: () => number;
  /** The tombstone GC watermark ("floor") as of the last heartbeat. It is a lower bound on the timestamps of all unreported writes. */
  #floorMs = 0;
  /**
   * The GC watermark when this node started listening. `#floorsMs` holds, for each peer, the watermark when that peer's last notification
   * arrived.
   */
  #firstFloorMs = 0;
  readonly #floorsMs = new Map<string, number>();
  #listensSinceMs = 0;
  #number = 0;
  #waiting: Changed[] = [];
  #cancelBeat: CancelTimer | undefined;

  constructor(options: {
    readonly id: NodeId;
    readonly incarnation: number;
    readonly clock: Clock;
    readonly messages: Messages;
    /** Returns the lowest tombstone GC watermark of all partitions. */
    readonly floorMs: () => number;
  }) {
    this.#id = options.id;
    this.#incarnation = options.incarnation;
    this.#clock = options.clock;
    this.#messages = options.messages;
    this.#readFloorMs = options.floorMs;
    this.#messages.subscribe('nodes', channel, {
      receive: ({ content }) => this.#hear(JSON.parse(new TextDecoder().decode(content)) as News),
    });
  }

  /** Adds a listener. Resolves once every peer has started to notify this node, or has timed out. */
  async listen(listener: KeyNewsListener): Promise<void> {
    if (this.#listeners.size === 0) {
      this.#listensSinceMs = this.#clock.monotonicNow();
      this.#heard.clear();
      this.#floorsMs.clear();
      this.#firstFloorMs = this.#readFloorMs();
    }
    this.#listeners.add(listener);
    await this.#beat();
  }

  end(listener: KeyNewsListener): void {
    this.#listeners.delete(listener);
  }

  /** True if this node or any peer wants key change notifications. */
  get isWanted(): boolean {
    return this.#listeners.size > 0 || this.#clock.monotonicNow() < this.#wantedUntilMs;
  }

  /** A listener that forwards cache evictions to the interested nodes and to `goneKeys`. */
  get ofGoneKeys(): EvictionListener {
    const isEventWanted = (): boolean => this.goneKeys?.isActive === true;
    const isNewsWanted = (): boolean => this.isWanted;
    return {
      get isActive() {
        return isNewsWanted() || isEventWanted();
      },
      onGone: (key) => {
        this.#tell([[keyText(keyBytes(key)), null]]);
        if (isEventWanted()) this.goneKeys?.onGone(key);
      },
    };
  }

  /** Returns a copy of the write that notifies the interested nodes once it may have taken effect. */
  withNotification(write: WriteRequest): WriteRequest {
    return withWriteCallback(write, (outcome) => {
      const { tombstone = false, expiresAtMs = 0 } = write;
      if (outcome.kind !== 'refused') this.#tell([[keyText(write), tombstone ? null : expiresAtMs]]);
      write.onOutcome(outcome);
    });
  }

  /** Runs an atomic update, and notifies interested nodes of it. */
  updateKeys<Result>(
    request: MultiKeyUpdateRequest<Result>,
    run: (request: MultiKeyUpdateRequest<Result>) => Promise<UpdateOutcome<Result>>,
  ): Promise<UpdateOutcome<Result>> {
    return this.isWanted || this.usedKeys?.wantsAny === true
      ? this.#changeAndTell(request, run)
      : run(request);
  }

  async #changeAndTell<Result>(
    request: MultiKeyUpdateRequest<Result>,
    run: (request: MultiKeyUpdateRequest<Result>) => Promise<UpdateOutcome<Result>>,
  ): Promise<UpdateOutcome<Result>> {
    const { usedKeys } = this;
    let changed: readonly Changed[] = [];
    // Accumulate the reads of all calls of `decide`. A later call may resume unfinished work, and does not read the earlier keys again.
    const uses = new Map<string, { readonly key: KeyBytes; readonly dot: Dot }>();
    const note = (name: Uint8Array, dot: Dot): void => {
      const key = keyBytes(name);
      // Copy the key: its bytes may belong to a request buffer that is reused.
      if (usedKeys?.wants(key) === true) uses.set(keyText(key), { key: keyBytes(copyOf(name)), dot });
    };
    const outcome = await run({
      ...request,
      decide: (held, ...others) => {
        const decision = request.decide(usedKeys === undefined ? held : noting(held, note), ...others);
        if (decision !== 'unfinished') changed = decision.mutations.flatMap(changedBy);
        return decision;
      },
    });
    if (outcome.kind !== 'refused') this.#tell(changed);
    // A key that was just written already counts as recently used.
    for (const [name] of changed) uses.delete(name);
    if (outcome.kind === 'done') for (const { key, dot } of uses.values()) usedKeys?.onUse(key, dot);
    return outcome;
  }

  /** Wraps a snapshot of keys, so that each lookup that finds a value is reported to `usedKeys`. */
  notingUses(read: KeyValues): KeyValues {
    const { usedKeys } = this;
    return usedKeys === undefined ? read : noting(read, (key, dot) => usedKeys.onUse(keyBytes(key), dot));
  }

  /** Sends notifications for records that were replicated from another region. */
  onArrival(records: readonly StoredRecord[], isOfGroup: (record: StoredRecord) => boolean): void {
    if (!this.isWanted) return;
    if (records.some(isOfGroup)) {
      // A key group stores several keys in one record, and the record does not show which keys changed. So report a gap instead. Local
      // listeners are told directly, and other nodes see a skipped sequence number.
      this.#missed(this.#id);
      this.#number++;
      this.#clock.setImmediate(() => void this.#send());
    }
    this.#tell(
      records
        .filter((record) => !isOfGroup(record))
        .map((record) => [keyText(record), record.tombstone ? null : record.expiresAtMs]),
    );
  }

  #tell(changed: readonly Changed[]): void {
    if (changed.length === 0) return;
    this.#pass(changed);
    if (this.#clock.monotonicNow() >= this.#wantedUntilMs) return;
    this.#waiting.push(...changed);
    // Batch all changes of one event-loop tick into one message.
    if (this.#waiting.length === changed.length) this.#clock.setImmediate(() => void this.#send());
  }

  #pass(changed: readonly Changed[]): void {
    for (const [key, expiresAtMs] of changed) {
      for (const listener of this.#listeners) listener.onChange(bytesOf(key), expiresAtMs ?? undefined);
    }
  }

  /**
   * Sends the queued changes to the interested nodes. If this is a heartbeat and this node has listeners, the message goes to all nodes, to
   * announce this node's interest.
   */
  #send(isBeat = false): Promise<number> {
    const changed = this.#waiting;
    this.#waiting = [];
    if (changed.length > 0) this.#number++;
    const news: News = {
      node: this.#id,
      incarnation: this.#incarnation,
      number: this.#number,
      wants: this.#listeners.size > 0,
      changed,
    };
    const content = new TextEncoder().encode(JSON.stringify(news));
    const nowMs = this.#clock.monotonicNow();
    for (const [node, untilMs] of this.#wantedBy) if (untilMs <= nowMs) this.#wantedBy.delete(node);
    const to = isBeat && news.wants ? undefined : new Set(this.#wantedBy.keys());
    return this.#messages.publish({ channel, content, isSharded: false, isForNodes: true }, to);
  }

  async #beat(): Promise<void> {
    this.#cancelBeat?.();
    this.#cancelBeat = undefined;
    if (!this.isWanted) return;
    this.#floorMs = this.#readFloorMs();
    this.#cancelBeat = this.#clock.startTimer(beatMs, () => {
      this.#lookForSilence();
      void this.#beat();
    });
    await this.#send(true);
  }

  #lookForSilence(): void {
    const nowMs = this.#clock.monotonicNow();
    for (const [node, { atMs }] of this.#heard) {
      if (nowMs - atMs < silenceMs) continue;
      this.#heard.delete(node);
      this.#missed(node);
    }
  }

  /** Reports to the listeners that notifications from a node may have been missed. */
  #missed(node: string): void {
    const heardAtFloorMs = node === this.#id ? Infinity : (this.#floorsMs.get(node) ?? this.#firstFloorMs);
    // Use the lower of the two GC watermarks, because watermarks are reset to zero when a cluster becomes a new region.
    for (const listener of this.#listeners) listener.onGap(Math.min(heardAtFloorMs, this.#floorMs));
  }

  #hear({ node, incarnation, number, wants, changed }: News): void {
    if (node === this.#id) return;
    const nowMs = this.#clock.monotonicNow();
    if (wants) {
      const wasWanted = this.isWanted;
      // If all interest had expired, this node has not been reporting changes. Skip a sequence number, so that any peer that was listening
      // before the pause detects the gap.
      if (nowMs >= this.#wantedUntilMs) this.#number++;
      this.#wantedUntilMs = nowMs + wantedMs;
      this.#wantedBy.set(node, this.#wantedUntilMs);
      if (!wasWanted) void this.#beat();
    }
    const last = this.#heard.get(node);
    const isNext =
      last === undefined
        ? nowMs - this.#listensSinceMs < silenceMs
        : last.incarnation === incarnation && number === last.number + Number(changed.length > 0);
    this.#heard.set(node, { incarnation, number, atMs: nowMs });
    if (!isNext) this.#missed(node);
    this.#floorsMs.set(node, this.#floorMs);
    this.#pass(changed);
  }
}

/** Reports written keys to the interested nodes, and keys that are read to `KeyNews.usedKeys`. */
export class NotifyingRequests implements ClientRequests {
  readonly #news: KeyNews;
  readonly #next: ClientRequests;

  constructor(news: KeyNews, next: ClientRequests) {
    this.#news = news;
    this.#next = next;
  }

  get(reads: readonly ReadRequest[]): void {
    const { usedKeys } = this.#news;
    this.#next.get(usedKeys === undefined ? reads : reads.map((read) => notingUse(read, usedKeys)));
  }

  put(writes: readonly WriteRequest[]): void {
    const news = this.#news;
    this.#next.put(news.isWanted ? writes.map((write) => news.withNotification(write)) : writes);
  }

  flushAfter(work: () => void): void {
    this.#next.flushAfter(work);
  }
}

/** Wraps a key lookup function, so that `note` is called for each value that is found. */
function noting<Held extends KeyValues>(held: Held, note: (key: Uint8Array, dot: Dot) => void): Held {
  const noted = (key: Uint8Array): CurrentValue | undefined => {
    const value = held(key);
    if (value !== undefined) note(key, value.dot);
    return value;
  };
  return Object.assign(noted, held);
}

function notingUse(read: ReadRequest, usedKeys: UsedKeysListener): ReadRequest {
  if (!usedKeys.wants(read)) return read;
  return withReadCallback(read, (outcome) => {
    if (outcome.kind === 'found') usedKeys.onUse(read, outcome.version.dot);
    read.onOutcome(outcome);
  });
}

function changedBy({ key, mutation }: KeyMutation): readonly Changed[] {
  if (mutation.kind === 'keep') return [];
  return [[keyText(keyBytes(key)), mutation.kind === 'delete' ? null : (mutation.expiresAtMs ?? 0)]];
}

function bytesOf(text: string): Uint8Array {
  return Uint8Array.from(text, (character) => character.charCodeAt(0));
}
