/**
 * Notifies nodes of key changes, whichever node coordinated the write. The notifications are used for client-side caching, and for
 * clients that wait for a key to expire.
 *
 * A node with listeners announces its interest to all nodes every second. The other nodes then notify it of each write that may have taken
 * effect. If no node is interested, nothing is sent. A write is reported when it ends, so interest that begins while it runs counts too.
 *
 * Notifications may be lost when a connection breaks. So they have sequence numbers, and each node sends a heartbeat notification every
 * second even if no key has changed. If a number is skipped or the heartbeats stop, the receiver knows that it may have missed changes.
 */

import { appendAll } from '../../core/append.ts';
import type { NodeId } from '../../core/config.ts';
import type { Dot } from '../../core/record/dot.ts';
import { copyKey, keyBytes, keyToString, type KeyBytes } from '../../core/record/key-bytes.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import type {
  UpdateOutcome,
  MultiKeyUpdateRequest,
  KeyValues,
  CurrentValue,
  KeyMutation,
} from '../requests/api/update-request.ts';
import { withReadCallback, type ReadRequest, type WriteRequest } from '../requests/api/client-request.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { EvictionListener } from '../../storage/caches/store-caches.ts';
import { InternalChannel, type MessageBus } from './internal-channel.ts';

export interface KeyChangeListener {
  /** Called when a key is written or deleted. `expiresAtMs` is the key's expiry time, 0 for no expiry, or undefined for a delete. */
  onChange(key: Uint8Array, expiresAtMs: number | undefined): void;
  /** Called when changes may have been missed. The missed changes have timestamps of `fromMs` or later. */
  onGap(fromMs: number): void;
}

/** A listener for the keys that this node's clients read. */
export interface KeyAccessListener {
  /** False while the listener is not interested in any key. */
  readonly isActive: boolean;
  /** True if the listener needs to be notified of reads of this key. */
  isTracked(key: KeyBytes): boolean;
  /** Called when a client has read the key. `dot` identifies the version that it read. */
  onAccess(key: KeyBytes, dot: Dot): void;
}

/** Told of each write that may have taken effect, before its client is. */
export interface WriteListener {
  /** False while no node is interested. It is a field, so that a write then costs no call. */
  readonly isActive: boolean;
  onWrite(write: WriteRequest): void;
  onUpdate(mutations: readonly KeyMutation[]): void;
}

/** A changed key (as a Latin-1 string) and its expiry time. The expiry is null if the key was deleted. */
type ChangeEntry = readonly [key: string, expiresAtMs: number | null];

interface Notification {
  readonly node: string;
  readonly incarnation: number;
  /**
   * The sequence number. It is incremented before sending each message that contains changes. The sender skips a number to signal a gap: a
   * period in which it sent no notifications, or a change that it could not report.
   */
  readonly number: number;
  readonly wants: boolean;
  readonly changed: readonly ChangeEntry[];
}

interface PeerProgress extends Pick<Notification, 'incarnation' | 'number'> {
  readonly atMs: number;
}

const channel = new InternalChannel<Notification>('key-news');
const heartbeatMs = 1_000;
/** If a node is silent for this long, some of its notifications may have been lost. */
const silenceTimeoutMs = 2_500;
/** How long a node keeps sending notifications after the last announcement of interest, so that a late announcement causes no gap. */
const interestTtlMs = 5_000;

export class KeyNotifications implements WriteListener {
  /** `hasInterest` as of the last heartbeat. New interest causes a heartbeat at once. */
  isActive = false;
  accessListener: KeyAccessListener | undefined;
  goneKeys: EvictionListener | undefined;
  readonly #selfId: NodeId;
  readonly #incarnation: number;
  readonly #clock: Clock;
  readonly #messages: MessageBus;
  readonly #listeners = new Set<KeyChangeListener>();
  readonly #progressByPeer = new Map<string, PeerProgress>();
  /** The monotonic time until which at least one peer wants notifications. */
  #interestUntilMs = -Infinity;
  /** For each interested peer, the monotonic time at which its interest expires. */
  readonly #interestUntilMsByPeer = new Map<string, number>();
  readonly #readFloorMs: () => number;
  /** The floor as of the last heartbeat. It is a lower bound on the timestamps of all unreported writes. */
  #tombstoneFloorMs = 0;
  /**
   * The floor when this node started listening. `#floorMsByPeer` holds, for each peer, the floor when that peer's last notification
   * arrived.
   */
  #floorAtListenMs = 0;
  readonly #floorMsByPeer = new Map<string, number>();
  #listeningSinceMs = 0;
  #sequence = 0;
  #pendingChanges: ChangeEntry[] = [];
  #cancelHeartbeat: CancelTimer | undefined;

  constructor(options: {
    readonly id: NodeId;
    readonly incarnation: number;
    readonly clock: Clock;
    readonly messages: MessageBus;
    /** Returns the lowest floor of all partitions. */
    readonly floorMs: () => number;
  }) {
    this.#selfId = options.id;
    this.#incarnation = options.incarnation;
    this.#clock = options.clock;
    this.#messages = options.messages;
    this.#readFloorMs = options.floorMs;
    channel.subscribe(this.#messages, (notification) => this.#onNotification(notification));
  }

  /** Adds a listener. Resolves once every peer has started to notify this node, or has timed out. */
  async listen(listener: KeyChangeListener): Promise<void> {
    if (this.#listeners.size === 0) {
      this.#listeningSinceMs = this.#clock.monotonicNow();
      this.#progressByPeer.clear();
      this.#floorMsByPeer.clear();
      this.#floorAtListenMs = this.#readFloorMs();
    }
    this.#listeners.add(listener);
    await this.#sendHeartbeat();
  }

  end(listener: KeyChangeListener): void {
    this.#listeners.delete(listener);
  }

  /** True if this node or any peer wants key change notifications. */
  get hasInterest(): boolean {
    return this.#listeners.size > 0 || this.#clock.monotonicNow() < this.#interestUntilMs;
  }

  /** A listener that forwards cache evictions to the interested nodes and to `goneKeys`. */
  get evictionForwarder(): EvictionListener {
    const hasEvictionListener = (): boolean => this.goneKeys?.isActive === true;
    const hasInterest = (): boolean => this.hasInterest;
    return {
      get isActive() {
        return hasInterest() || hasEvictionListener();
      },
      onGone: (key) => {
        this.#notify([[keyToString(keyBytes(key)), null]]);
        if (hasEvictionListener()) this.goneKeys?.onGone(key);
      },
    };
  }

  onWrite(write: WriteRequest): void {
    const { tombstone = false, expiresAtMs = 0 } = write;
    this.#notify([[keyToString(write), tombstone ? null : expiresAtMs]]);
  }

  onUpdate(mutations: readonly KeyMutation[]): void {
    this.#notify(mutations.flatMap(toChangeEntries));
  }

  /** Returns the reads. Those of tracked keys are replaced by copies, which report to `accessListener` if they find a value. */
  trackReads(reads: readonly ReadRequest[]): readonly ReadRequest[] {
    const { accessListener } = this;
    return accessListener === undefined ? reads : reads.map((read) => trackRead(read, accessListener));
  }

  /** Runs an atomic update, and reports the keys that it has only read to `accessListener`. */
  trackUpdateAccesses<Result>(
    request: MultiKeyUpdateRequest<Result>,
    run: (request: MultiKeyUpdateRequest<Result>) => Promise<UpdateOutcome<Result>>,
  ): Promise<UpdateOutcome<Result>> {
    const { accessListener } = this;
    return accessListener?.isActive === true ? updateAndTrack(request, run, accessListener) : run(request);
  }

  /** Wraps a snapshot of keys, so that each lookup that finds a value is reported to `accessListener`. */
  trackSnapshotAccesses(values: KeyValues): KeyValues {
    const { accessListener } = this;
    return accessListener === undefined
      ? values
      : trackAccesses(values, (key, dot) => accessListener.onAccess(keyBytes(key), dot));
  }

  /** Sends notifications for records that were replicated from another region. */
  onRemoteRecords(records: readonly StoredRecord[], isGroupRecord: (record: StoredRecord) => boolean): void {
    if (!this.hasInterest) return;
    if (records.some(isGroupRecord)) {
      // A key group's record does not show which keys changed. So report a gap instead. Local
      // listeners are told directly, and other nodes see a skipped sequence number.
      this.#reportGap(this.#selfId);
      this.#sequence++;
      this.#clock.setImmediate(() => void this.#send());
    }
    this.#notify(
      records
        .filter((record) => !isGroupRecord(record))
        .map((record) => [keyToString(record), record.tombstone ? null : record.expiresAtMs]),
    );
  }

  #notify(changes: readonly ChangeEntry[]): void {
    if (changes.length === 0) return;
    this.#notifyListeners(changes);
    if (this.#clock.monotonicNow() >= this.#interestUntilMs) return;
    appendAll(this.#pendingChanges, changes);
    // Batch all changes of one event-loop tick into one message.
    if (this.#pendingChanges.length === changes.length) this.#clock.setImmediate(() => void this.#send());
  }

  #notifyListeners(changes: readonly ChangeEntry[]): void {
    for (const [key, expiresAtMs] of changes) {
      for (const listener of this.#listeners) listener.onChange(latin1ToBytes(key), expiresAtMs ?? undefined);
    }
  }

  /**
   * Sends the queued changes to the interested nodes. If this is a heartbeat and this node has listeners, the message goes to all nodes, to
   * announce this node's interest.
   */
  #send(isHeartbeat = false): Promise<number> {
    const changes = this.#pendingChanges;
    this.#pendingChanges = [];
    if (changes.length > 0) this.#sequence++;
    const notification: Notification = {
      node: this.#selfId,
      incarnation: this.#incarnation,
      number: this.#sequence,
      wants: this.#listeners.size > 0,
      changed: changes,
    };
    const nowMs = this.#clock.monotonicNow();
    for (const [node, untilMs] of this.#interestUntilMsByPeer)
      if (untilMs <= nowMs) this.#interestUntilMsByPeer.delete(node);
    const recipients =
      isHeartbeat && notification.wants ? undefined : new Set(this.#interestUntilMsByPeer.keys());
    return channel.publish(this.#messages, notification, recipients);
  }

  async #sendHeartbeat(): Promise<void> {
    this.#cancelHeartbeat?.();
    this.#cancelHeartbeat = undefined;
    this.isActive = this.hasInterest;
    if (!this.isActive) return;
    this.#tombstoneFloorMs = this.#readFloorMs();
    this.#cancelHeartbeat = this.#clock.startTimer(heartbeatMs, () => {
      this.#checkSilentPeers();
      void this.#sendHeartbeat();
    });
    await this.#send(true);
  }

  #checkSilentPeers(): void {
    const nowMs = this.#clock.monotonicNow();
    for (const [node, { atMs }] of this.#progressByPeer) {
      if (nowMs - atMs < silenceTimeoutMs) continue;
      this.#progressByPeer.delete(node);
      this.#reportGap(node);
    }
  }

  /** Reports to the listeners that notifications from a node may have been missed. */
  #reportGap(node: string): void {
    const lastContactFloorMs =
      node === this.#selfId ? Infinity : (this.#floorMsByPeer.get(node) ?? this.#floorAtListenMs);
    // Use the lower of the two floors, because floors are reset to zero when a cluster becomes a new region.
    for (const listener of this.#listeners)
      listener.onGap(Math.min(lastContactFloorMs, this.#tombstoneFloorMs));
  }

  #onNotification({
    node,
    incarnation,
    number: sequence,
    wants: isInterested,
    changed: changes,
  }: Notification): void {
    if (node === this.#selfId) return;
    const nowMs = this.#clock.monotonicNow();
    if (isInterested) {
      const hadInterest = this.hasInterest;
      // If all interest had expired, this node has not been reporting changes. Skip a sequence number, so that any peer that was listening
      // before the pause detects the gap.
      if (nowMs >= this.#interestUntilMs) this.#sequence++;
      this.#interestUntilMs = nowMs + interestTtlMs;
      this.#interestUntilMsByPeer.set(node, this.#interestUntilMs);
      if (!hadInterest) void this.#sendHeartbeat();
    }
    const lastProgress = this.#progressByPeer.get(node);
    const isInSequence =
      lastProgress === undefined
        ? nowMs - this.#listeningSinceMs < silenceTimeoutMs
        : lastProgress.incarnation === incarnation &&
          sequence === lastProgress.number + Number(changes.length > 0);
    this.#progressByPeer.set(node, { incarnation, number: sequence, atMs: nowMs });
    if (!isInSequence) this.#reportGap(node);
    this.#floorMsByPeer.set(node, this.#tombstoneFloorMs);
    this.#notifyListeners(changes);
  }
}

/** Wraps a key lookup function, so that `recordAccess` is called for each value that is found. */
function trackAccesses<Values extends KeyValues>(
  values: Values,
  recordAccess: (key: Uint8Array, dot: Dot) => void,
): Values {
  const tracked = (key: Uint8Array): CurrentValue | undefined => {
    const value = values(key);
    if (value !== undefined) recordAccess(key, value.dot);
    return value;
  };
  return Object.assign(tracked, values);
}

async function updateAndTrack<Result>(
  request: MultiKeyUpdateRequest<Result>,
  run: (request: MultiKeyUpdateRequest<Result>) => Promise<UpdateOutcome<Result>>,
  accessListener: KeyAccessListener,
): Promise<UpdateOutcome<Result>> {
  let changes: readonly ChangeEntry[] = [];
  // Accumulate the reads of all calls of `decide`. A later call may resume unfinished work, and does not read the earlier keys again.
  const accesses = new Map<string, { readonly key: KeyBytes; readonly dot: Dot }>();
  const recordAccess = (rawKey: Uint8Array, dot: Dot): void => {
    const key = keyBytes(rawKey);
    // Copy the key: its bytes may belong to a request buffer that is reused.
    if (accessListener.isTracked(key))
      accesses.set(keyToString(key), { key: keyBytes(copyKey(rawKey)), dot });
  };
  const outcome = await run({
    ...request,
    decide: (values, ...rest) => {
      const decision = request.decide(trackAccesses(values, recordAccess), ...rest);
      if (decision !== 'unfinished') changes = decision.mutations.flatMap(toChangeEntries);
      return decision;
    },
  });
  // A key that was just written already counts as recently used.
  for (const [name] of changes) accesses.delete(name);
  if (outcome.kind === 'done')
    for (const { key, dot } of accesses.values()) accessListener.onAccess(key, dot);
  return outcome;
}

function trackRead(read: ReadRequest, accessListener: KeyAccessListener): ReadRequest {
  if (!accessListener.isTracked(read)) return read;
  return withReadCallback(read, (outcome) => {
    if (outcome.kind === 'found') accessListener.onAccess(read, outcome.version.dot);
    read.onOutcome(outcome);
  });
}

function toChangeEntries({ key, mutation }: KeyMutation): readonly ChangeEntry[] {
  if (mutation.kind === 'keep') return [];
  return [[keyToString(keyBytes(key)), mutation.kind === 'delete' ? null : (mutation.expiresAtMs ?? 0)]];
}

function latin1ToBytes(text: string): Uint8Array {
  return Uint8Array.from(text, (character) => character.charCodeAt(0));
}
