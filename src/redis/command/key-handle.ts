/**
 * A key handle: the in-memory working copy of one key while commands run on it.
 *
 * A handle is loaded from the stored value. The commands of one operation modify it in order, and then the store writes the result
 * once. A retry gets a fresh handle.
 */

import { append } from '../../core/append.ts';
import { isSliced, type MaybeSliced, type Sliced } from '../../core/async/time-slicing.ts';
import { equalBytes } from '../../core/bytes/bytes.ts';
import type { HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import type { Dot } from '../../core/record/dot.ts';
import { hasPassed, type TimeBounds } from '../../core/clock/time-bounds.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import type { ChannelMessage } from '../../protocol/pubsub-messages.ts';
import type { Mutation, CurrentValue } from '../../node/requests/api/update-request.ts';
import type { ScriptProgress } from '../../serving/recent/traffic.ts';
import { estimateFootprint } from '../../values/collections/footprint.ts';
import {
  openLargeValue,
  toStored,
  openValue,
  isEmptyValue,
  type RedisValue,
  type ValueKind,
} from '../../values/redis-value.ts';
import type { Database } from './database.ts';
import type { DecodedValueCache } from './decoded-value-cache.ts';
import { overheadBytes, sharedStringBytesMin, type HeldMemory } from '../memory/held-memory.ts';
import type { OperationMeter } from '../memory/operation-meter.ts';
import type { Outbox } from './outbox.ts';
import { CommandError, wrongTypeError, type Reply } from '../protocol/reply.ts';
import type { ScanPosition } from '../../node/requests/api/request-outcomes.ts';

/** The context that all handles of one operation (`operation.ts`) share. */
export interface OperationContext {
  /** The time against which expiries are checked. */
  readonly time: TimeBounds;
  /** The maximum value size of the store. A command that would exceed it is refused before it allocates memory. */
  readonly valueBytesMax: number;
  /** Collections larger than this many bytes are stored as B+trees. If absent, B+trees are not used. */
  readonly treeThresholdBytes?: number;
  /** Returns random numbers in [0, 1). Each request gets a different sequence, but a retry of an operation gets the same sequence again. */
  readonly random: () => number;
  /** Returns a seed for Lua's `math.random`. Each script of an operation gets a different seed, but a retry gets the same seeds again. */
  nextSeed?(): number;
  /** Returns a time for `TIME`, which no other script or command on this node gets. */
  nextTimeMicros?(): number;
  /** The number of keyspace events that have been raised, for all keys. */
  eventCount?: number;
  /** Whether keyspace events are off, so that none need be kept. */
  readonly dropsEvents?: boolean;
  /** The keys whose collections may have become too large for their small form (run-handler.ts). */
  grownHandles?: Set<KeyHandle> | undefined;
  /** Those of `grownHandles` whose collections keep being copied whole. */
  copiedHandles?: Set<KeyHandle> | undefined;
  /** Whether a command has paused, and has not ended yet (long-command.ts). */
  isInLongCommand?: boolean;
  /** Collects the operation's pub/sub messages. */
  readonly outbox: Outbox;
  /** Whether any client is running `MONITOR`. If so, each command that a script runs must be reported to those clients. */
  readonly isMonitored?: boolean;
  /** Brackets a script, so that its keys can be told from those of the operation's other commands. `handle` is that of its first key. */
  beginScript?(handle: KeyHandle, declaredKeys: readonly Buffer[]): void;
  /** Throws `CommandError` if the changes of the script that has just run must not be committed. */
  validateScript?(): void;
  endScript?(): void;
  /** Reports each time slice of a script after its first, so that even an endless script is diagnosed. */
  recordLongScript?(
    script: { readonly sha: string; readonly source: Buffer; readonly kind?: 'function' },
    progress: ScriptProgress,
    key: Buffer | undefined,
  ): void;
  /** The operation's key group; absent in a single-key operation. */
  readonly group?: OperationKeyGroup | undefined;
  /** Whether this is a dry run, which only finds out whether the operation would change anything. */
  readonly isDryRun?: boolean;
  /** A cache of the last decoded value. It is set only for read-only commands, which can safely share the decoded object. */
  readonly valueCache?: DecodedValueCache | undefined;
  /** The `Session.returnedMessages` of the client whose request is running. A batch runs the requests of several clients. */
  returnedMessages?: ChannelMessage[] | undefined;
  /** Called with a command that scripts may not call, before it is refused. */
  onForbiddenCall?: ((args: readonly Buffer[]) => void) | undefined;
  /** Called before a script runs a write command. It aborts a trial read (scripts/trial-reads.ts). */
  beforeWrite?: () => void;
  /** Lists keys of the whole database, including the operation's changes so far. Absent in a single-key operation. */
  listKeys?(query: KeyQuery): KeyListing;
  /** The number of subscriptions on other nodes that match a channel. */
  countRemoteReceivers?(query: ReceiverQuery): number;
  /** Returns the handle of another key. Absent in a single-key operation; `KeyHandle.forKey` then returns the same handle for every key. */
  forKey?(key: Buffer, database: number, use?: 'once'): KeyHandle;
  /** Whether this run of an atomic update has accessed a key of its database. */
  hasOpened?(key: Buffer): boolean;
  /** The `lastModifiedTime` (core/record/history.ts) of the record that `WATCH` observes for a missing key; undefined if there is none. */
  findModifiedTime?(key: Buffer): HlcTime | undefined;
  /** The meter of the command, script or transaction that is running; absent if its memory is not limited. */
  meter?: OperationMeter | undefined;
  /** Is charged with what the run holds; absent if the size of the request bounds that. */
  readonly held?: HeldMemory | undefined;
}

/** A keyspace event. `order` is its position among the events of all keys of the operation. */
export interface KeyEvent {
  readonly name: string;
  readonly order: number;
}

/** A query for about `count` keys that match a pattern, starting at a `SCAN` cursor. */
export interface KeyQuery {
  readonly cursor: string;
  readonly pattern: Buffer | undefined;
  readonly count: number;
}

export interface ReceiverQuery {
  readonly channel: Uint8Array;
  readonly isSharded: boolean;
}

/** One page of a key listing, and the cursor of the next page. */
export interface KeyListing {
  readonly keys: readonly Uint8Array[];
  readonly cursor: string;
}

/** Identifies a key by its name and its database index. */
export interface DatabaseKey {
  readonly name: Buffer;
  readonly database: number;
}

/** The key group on which an operation runs, with a function to list the group's keys. */
export interface OperationKeyGroup {
  readonly server: {
    readonly database: Database;
    readonly scanCursors: {
      decode(cursor: string): { readonly from: ScanPosition; readonly splitsGroups: boolean };
      encode(next: ScanPosition | undefined): string;
    };
    readonly node: { readonly partitioner: Partitioner; groupOf(key: Uint8Array): Uint8Array | undefined };
  };
  /** The key of the record that stores the group. */
  readonly name: Uint8Array;
  /**
   * Lists the stored names of the group's keys in order, up to `limit` at a time. To continue the listing, pass the returned `last` as
   * `after`.
   */
  readonly keysAfter: (
    after: Uint8Array | undefined,
    limit: number,
  ) => { readonly keys: readonly Uint8Array[]; readonly last: Uint8Array | undefined };
}

/**
 * The function that an operation runs on its handles. It may run many times, each time on fresh ones, and only the last run takes effect. It
 * must therefore depend only on its handles, and have no other side effects.
 *
 * A run throws `MissingPagesError` if it needs B+tree pages that are not loaded yet. A run is also discarded if it needs a key that has not been
 * read from the store.
 */
export type OperationBody<Result = Reply> = (handle: KeyHandle) => MaybeSliced<Result>;

type ValueOfKind<Kind extends ValueKind> = Extract<RedisValue, { readonly kind: Kind }>;
type SmallCollection = ValueOfKind<'hash' | 'set' | 'zset' | 'list'>;

interface StateBeforeCommand {
  readonly exists: boolean;
  readonly changeCount: number;
  readonly eventCount: number;
  readonly expiresAtMs: number;
}

/** A small collection is measured only after it has gained this many elements, since measuring encodes it. */
const growthPerMeasurement = 512;
/** Building the B+trees of a small collection costs about as much as sorting it this often. */
const copiesPerConversion = 8;

const noBytes = new Uint8Array(0);
const emptyKey: DatabaseKey = { name: Buffer.alloc(0), database: 0 };

export class KeyHandle {
  readonly operation: OperationContext;
  readonly name: Buffer;
  /** The index of the key's database. */
  readonly database: number;
  /** The keyspace notification events, such as `del`, that commands have raised for this key so far. */
  events: KeyEvent[] = [];
  /** Is charged with the value and the events; undefined if the operation does not keep this handle. */
  held: HeldMemory | undefined = undefined;
  /** Whether the key has had a value at any point of the run. */
  hasExisted: boolean;
  readonly #stored: CurrentValue | undefined;
  /** Whether the stored value has been decoded or replaced. A delete skips decoding, so it also works on a corrupt value. */
  #isDecoded = false;
  #value: RedisValue | undefined;
  /**
   * The buffer of a string that nothing else refers to, so that it can be edited in place. Its bytes past the string's end are zero. It is
   * cleared when the value is replaced or handed out, since a reply or another key may then share it.
   */
  #ownedBuffer: Uint8Array | undefined;
  #expiresAtMs = 0;
  #changeCount = 0;
  /** The number of changes, out of `#changeCount`, that affected only the expiry. */
  #expiryChangeCount = 0;
  /** The number of elements at which the collection was last known to fit its small form. */
  #measuredSize = 0;
  /** The charge for the stored bytes, which stay in memory even if the key is deleted, and the whole charge for the value. */
  #storedBytes = 0;
  #heldBytes = 0;
  /** A large new string, which is charged apart from `#heldBytes`. */
  #sharedString: Uint8Array | undefined = undefined;

  constructor(
    stored: CurrentValue | undefined,
    operation: OperationContext,
    { name, database }: DatabaseKey = emptyKey,
  ) {
    this.#stored = stored;
    this.hasExisted = stored !== undefined;
    this.operation = operation;
    this.name = name;
    this.database = database;
  }

  get nowMs(): number {
    return this.operation.time.nowMs;
  }

  nextTimeMicros(): number {
    return this.operation.nextTimeMicros?.() ?? this.nowMs * 1_000;
  }

  get time(): TimeBounds {
    return this.operation.time;
  }

  get valueBytesMax(): number {
    return this.operation.valueBytesMax;
  }

  get treeThresholdBytes(): number {
    return this.operation.treeThresholdBytes ?? Infinity;
  }

  get random(): () => number {
    return this.operation.random;
  }

  get outbox(): Outbox {
    return this.operation.outbox;
  }

  /**
   * Returns the handle of another key in the same operation, or this one if `key` names its key. Throws `CommandError` if the key
   * can't be added to the operation.
   */
  forKey(key: Buffer, database = this.database): KeyHandle {
    if (database === this.database && key.length > 0 && equalBytes(key, this.name)) return this;
    return this.operation.forKey?.(key, database) ?? this;
  }

  /** Like `forKey`, for a key that is only read once. The operation does not keep a new handle, so it must not be changed. */
  peek(key: Buffer): KeyHandle {
    if (key.length > 0 && key.equals(this.name)) return this;
    return this.operation.forKey?.(key, this.database, 'once') ?? this;
  }

  /**
   * Adds all `keys` to the operation and returns the handle of the first key, or this one if `keys` is empty. Throws `CommandError` if a key
   * can't be added.
   */
  forKeys(keys: readonly Buffer[]): KeyHandle {
    const [first = this] = keys.map((key) => this.forKey(key));
    return first;
  }

  /** Whether the key still has the version that a client has seen. `expectedDot` is undefined if the key was missing. */
  hasVersion(expectedDot: Dot | undefined): boolean {
    if (this.#stored === undefined || expectedDot === undefined) return this.#stored === expectedDot;
    return this.#stored.isVersion(expectedDot);
  }

  #decode(): void {
    if (this.#isDecoded) return;
    const stored = this.#stored;
    const value = stored && (this.operation.valueCache?.decode(this, stored) ?? openValue(stored));
    this.#value = value;
    this.#expiresAtMs = stored?.expiresAtMs ?? 0;
    if (value !== undefined && isSmallCollection(value)) this.#measuredSize = value.size;
    if (value?.kind === 'hash') {
      this.#hideExpiredFields(value);
      if (value.size === 0) this.#value = undefined;
      this.#expiresAtMs = value.size === 0 ? 0 : value.keyExpiryMs(this.#expiresAtMs);
    }
    this.#isDecoded = true;
    if (stored === undefined || this.held === undefined) return;
    // A read has reserved memory for the stored bytes already.
    if (this.operation.meter?.isReadOnly !== true) this.#storedBytes = stored.value.length;
    this.#hold(value?.kind === 'string' ? undefined : value);
  }

  /** Sets the charge for the value. May abort the operation. */
  #hold(value: RedisValue | undefined): void {
    const { treeThresholdBytes = Infinity } = this.operation;
    let valueBytes = 0;
    if (this.#sharedString !== undefined) this.held?.countHolder(this.#sharedString, -1);
    const isShareable =
      value?.kind === 'string' &&
      value.bytes.length >= sharedStringBytesMin &&
      value.bytes !== this.#stored?.value;
    this.#sharedString = isShareable ? value.bytes : undefined;
    if (isShareable) this.held?.countHolder(value.bytes, 1);
    else if (value?.kind === 'string') valueBytes = value.bytes.length;
    else if (value !== undefined)
      valueBytes = overheadBytes.collection + estimateFootprint(value, treeThresholdBytes);
    const bytes =
      Math.max(this.#storedBytes, valueBytes) + (this.#changeCount > 0 ? overheadBytes.changedKey : 0);
    const addedBytes = bytes - this.#heldBytes;
    this.#heldBytes = bytes;
    if (addedBytes !== 0) this.held?.charge(addedBytes);
  }

  /**
   * Hides expired hash fields, using the same time bounds as key expiry. Throws `NOT_READY` if clock uncertainty makes it impossible to
   * tell whether a field has expired.
   */
  #hideExpiredFields(value: RedisValue): void {
    if (value.kind !== 'hash' || !value.hasExpiries) return;
    const { nextExpiryMs } = value.hideExpired(this.time.earliestMs);
    if (nextExpiryMs !== 0) hasPassed(nextExpiryMs, this.time);
  }

  /** The value before the operation, not decoded. */
  get stored(): CurrentValue | undefined {
    return this.#stored;
  }

  /** The id of the version that the operation read; undefined if the key was missing. */
  get dot(): Dot | undefined {
    return this.#stored?.dot;
  }

  get exists(): boolean {
    return this.#isDecoded ? this.#value !== undefined : this.#stored !== undefined;
  }

  /** The current value; undefined if the key does not exist. */
  get value(): RedisValue | undefined {
    this.#decode();
    if (
      this.operation.grownHandles !== undefined &&
      (this.#grownValue?.copyCount ?? 0) >= copiesPerConversion
    )
      (this.operation.copiedHandles ??= new Set()).add(this);
    this.#ownedBuffer = undefined;
    return this.#value;
  }

  /** The bytes of a string, valid only until the next `editBytes`; empty for a missing key. Throws `WRONGTYPE` for another type. */
  borrowBytes(): Uint8Array {
    this.#decode();
    if (this.#value === undefined) return noBytes;
    if (this.#value.kind !== 'string') throw wrongTypeError();
    return this.#value.bytes;
  }

  /** A part of a string, which later edits leave unchanged. */
  readBytes(from: number, to: number): Uint8Array {
    const part = this.borrowBytes().subarray(from, to);
    return this.#ownedBuffer === undefined ? part : part.slice();
  }

  /**
   * Returns the bytes of a string for the caller to modify, padded with zeros to at least `lengthMin`. Consecutive edits share one copy of
   * the value (copy on write). Throws `CommandError` if the string would be too large.
   */
  editBytes(lengthMin = 0): Uint8Array {
    const current = this.borrowBytes();
    const length = Math.max(current.length, lengthMin);
    if (length > this.valueBytesMax) throw stringTooLargeError(length, this.valueBytesMax);
    let buffer = this.#ownedBuffer;
    if (buffer === undefined || buffer.length < length) {
      // Doubling keeps the cost of repeated appends linear.
      buffer = new Uint8Array(Math.max(length, Math.min(2 * (buffer?.length ?? 0), this.valueBytesMax)));
      buffer.set(current);
    }
    const bytes = buffer.length === length ? buffer : buffer.subarray(0, length);
    this.putBytes(bytes);
    this.#ownedBuffer = buffer;
    return bytes;
  }

  /** The expiry time in wall-clock milliseconds; 0 if the key does not expire. */
  get expiresAtMs(): number {
    this.#decode();
    return this.#expiresAtMs;
  }

  /** The value, if the key exists. Throws `WRONGTYPE` if the value has another type. */
  as<Kind extends ValueKind>(kind: Kind): ValueOfKind<Kind> | undefined {
    const { value } = this;
    if (value === undefined) return undefined;
    if (value.kind !== kind) throw wrongTypeError();
    return value as ValueOfKind<Kind>;
  }

  /** Sets the value and keeps the expiry. Must also be called after a value is modified in place. An empty collection deletes the key. */
  put(value: RedisValue): void {
    if (value !== this.#value) this.#hideExpiredFields(value);
    if (value.kind !== 'string' && isEmptyValue(value)) {
      this.delete();
      return;
    }
    this.#decode();
    this.hasExisted = true;
    this.#value = value !== this.#value && value.kind === 'hash' ? value.compactForCopy() : value;
    this.#ownedBuffer = undefined;
    this.#changeCount++;
    if (this.held !== undefined) this.#hold(this.#value);
    if (this.#grownValue !== undefined || (value.kind === 'hash' && value.hasSmallExpiries))
      (this.operation.grownHandles ??= new Set()).add(this);
  }

  /** The value, if it is a small collection that is due to be measured. */
  get #grownValue(): SmallCollection | undefined {
    const value = this.#value;
    if (value === undefined || !isSmallCollection(value)) return undefined;
    return value.size > this.#measuredSize + growthPerMeasurement ? value : undefined;
  }

  /** Converts a small collection to B+trees if it would be stored as such. Call it between commands, since it replaces the value's object. */
  *convertIfLarge(): Sliced<void> {
    if (this.#value?.kind === 'hash') yield* this.#value.convertExpiries();
    const value = this.#grownValue;
    if (value === undefined) return;
    this.#measuredSize = value.size;
    if (this.treeThresholdBytes === Infinity) return;
    const stored = toStored(value, this.treeThresholdBytes);
    if ('value' in stored) return;
    const trees = yield* value.buildTrees();
    this.#value = openLargeValue({ trees, contentType: stored.contentType });
    this.#hideExpiredFields(this.#value);
  }

  /**
   * Like `put`, for a hash in which only the expiries of fields have changed. As with `expireAt`, such a change does not undo a delete that
   * is still a hint.
   */
  putExpiries(hash: ValueOfKind<'hash'>): void {
    this.put(hash);
    if (this.#value !== undefined) this.#expiryChangeCount++;
  }

  /** Replaces the bytes of a string, and keeps its content type and expiry. */
  putBytes(bytes: Uint8Array): void {
    this.put({ kind: 'string', bytes, contentType: this.as('string')?.contentType ?? '' });
  }

  /** Applies the buffered edits of a large collection now, so that they do not accumulate until the end of the operation. */
  flushEdits(): void {
    if (this.#value?.kind === 'hash') this.#value.purgeExpiredBatch();
    const encoded = this.#value && toStored(this.#value, this.treeThresholdBytes);
    if (encoded === undefined || !('trees' in encoded)) return;
    this.#value = openLargeValue(encoded);
    this.#hideExpiredFields(this.#value);
  }

  /** Sets the expiry of an existing key; 0 means never. A time in the past deletes the key. */
  expireAt(expiresAtMs: number): void {
    this.#decode();
    if (this.#value === undefined) return;
    if (expiresAtMs !== 0 && hasPassed(expiresAtMs, this.time)) {
      this.delete();
      return;
    }
    if (expiresAtMs === this.#expiresAtMs) return;
    this.#changeCount++;
    this.#expiryChangeCount++;
    this.#expiresAtMs = expiresAtMs;
    if (this.held !== undefined && this.#changeCount === 1) this.#hold(this.#value);
  }

  /**
   * Deletes the key. This counts as a change even if the key is absent, because the delete must override any earlier write that is still in
   * flight.
   */
  delete(): void {
    this.#changeCount++;
    this.#isDecoded = true;
    this.#value = undefined;
    this.#expiresAtMs = 0;
    this.#measuredSize = 0;
    this.#ownedBuffer = undefined;
    if (this.held !== undefined) this.#hold(undefined);
  }

  /** Raises a keyspace event for this key. It is published once the key's change has taken effect. */
  raise(name: string): void {
    if (this.operation.dropsEvents === true) return;
    this.held?.charge(overheadBytes.event);
    const { eventCount: order = 0 } = this.operation;
    this.operation.eventCount = order + 1;
    this.events = append(this.events, { name, order });
  }

  /**
   * Runs one command on this key. If the command changes the key but raises no keyspace event itself, this method raises `event`. Pass an
   * empty `event` to disable this. If `run` returns a generator, the event is raised when that ends.
   */
  withEvent<Result>(
    event: string,
    run: (handle: KeyHandle, args: readonly Buffer[]) => Result,
    args: readonly Buffer[] = [],
  ): Result {
    if (event === '' || this.operation.dropsEvents === true) return run(this, args);
    const before: StateBeforeCommand = {
      exists: this.exists,
      changeCount: this.#changeCount,
      eventCount: this.events.length,
      expiresAtMs: event === 'set' ? this.expiresAtMs : 0,
    };
    const result = run(this, args);
    if (isSliced<unknown>(result)) return this.#raiseAfter(result, event, before) as Result;
    this.#raiseIfChanged(event, before);
    return result;
  }

  *#raiseAfter<Result>(work: Sliced<Result>, event: string, before: StateBeforeCommand): Sliced<Result> {
    const result = yield* work;
    this.#raiseIfChanged(event, before);
    return result;
  }

  #raiseIfChanged(event: string, { exists, changeCount, eventCount, expiresAtMs }: StateBeforeCommand): void {
    if (this.#changeCount === changeCount || this.events.length > eventCount) return;
    if (this.#value !== undefined) {
      this.raise(event);
      if (event === 'set' && this.#expiresAtMs !== 0 && this.#expiresAtMs !== expiresAtMs)
        this.raise('expire');
    } else if (exists) {
      // A `…STORE` command with an empty result only deletes its destination, so it raises only `del`.
      if (!/^(?:del|expire|\w*store)$/.test(event)) this.raise(event);
      this.raise('del');
    }
  }

  /** The write that the store must apply so that the key matches this handle. */
  get mutation(): Mutation {
    if (this.#changeCount === 0) return { kind: 'keep' };
    if (this.#value === undefined) return { kind: 'delete', hasExisted: this.hasExisted };
    const value = this.#value;
    this.#ownedBuffer = undefined;
    if (value.kind === 'hash') value.purgeExpiredBatch();
    const expiresAtMs =
      value.kind === 'hash' ? value.updateRecordExpiry(this.#expiresAtMs) : this.#expiresAtMs;
    const isExpiryOnly = this.#changeCount === this.#expiryChangeCount;
    if (value.kind === 'string')
      return { kind: 'put', value: value.bytes, contentType: value.contentType, expiresAtMs, isExpiryOnly };
    const encoded = toStored(value, this.treeThresholdBytes);
    return 'value' in encoded
      ? { kind: 'put', value: encoded.value, contentType: encoded.contentType, expiresAtMs, isExpiryOnly }
      : Object.assign(encoded, { expiresAtMs, isExpiryOnly });
  }
}

/** Whether a value is held in a map or an array. A stream is held in B+trees at any size. */
function isSmallCollection(value: RedisValue): value is SmallCollection {
  return value.kind !== 'string' && value.kind !== 'stream' && !value.isLarge;
}

function stringTooLargeError(length: number, valueBytesMax: number): CommandError {
  return new CommandError(
    `ERR string exceeds maximum allowed size (proto-max-bulk-len): ${length} of ${valueBytesMax} bytes. ` +
      'Split the value over several keys, or raise "valueBytesMax" in nodes.json',
  );
}
