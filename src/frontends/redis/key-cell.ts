/**
 * The value of one key while commands run on it.
 *
 * A single command, all commands of a transaction and all calls of a script change the cell one after the other; then
 * the store writes it once. A cell is filled from what the store holds, and thrown away.
 */

import type { MaybeParts } from '../../core/parts.ts';
import type { Dot } from '../../core/record/dot.ts';
import { hasPassed, type TimeBounds } from '../../core/time-bounds.ts';
import type { Change, HeldValue } from '../../replica/requests/change-request.ts';
import { checkFieldExpiry } from '../values/field-expiry.ts';
import {
  longValueOf,
  storedOf,
  valueIn,
  isEmptyValue,
  type KeyValue,
  type ValueKind,
} from '../values/key-value.ts';
import type { Database } from './database.ts';
import type { ScanPlaces } from './keys/scan-cursor.ts';
import type { LastRead } from './last-read.ts';
import type { Outbox } from './messages/outbox.ts';
import { wrongType, type Reply } from './reply.ts';

/** The step of a cell, as all cells of it see it. */
export interface StepOfCells {
  /** The time by which values expire. */
  readonly time: TimeBounds;
  /** The longest value that the store takes: what would make a longer one is refused before it takes memory. */
  readonly valueBytesMax: number;
  /** A collection of more bytes becomes trees. None does by default. */
  readonly treesFromBytes?: number;
  /** Whether fields of hashes may get expiries. They may not by default. */
  readonly storesFieldExpiries?: boolean;
  /** Numbers in [0, 1): others for each request, and the same ones each time that its steps run. */
  readonly random: () => number;
  /** A seed for `math.random`: another one for each script of the step, and the same ones each time that it runs. */
  nextSeed?(): number;
  /** Takes the messages of the step. */
  readonly outbox: Outbox;
  /** Whether anybody sees the commands of scripts, by `MONITOR`. */
  readonly isWatched?: boolean;
  /** Absent where there is one key alone. */
  readonly group?: GroupInStep | undefined;
  /** Whether its changes are dropped: the step only finds out whether there would be any. */
  readonly isTrial?: boolean;
  /** Set where commands only read, and so may share a decoded value. */
  readonly lastRead?: LastRead | undefined;
  /** Lists keys of the whole database, with the changes of the step so far. Absent where there is one key alone. */
  listKeys?(query: KeyQuery): KeyListing;
  /** Finds the cell of another key. Absent where there is one alone, which then stands for all. */
  beside?(key: Buffer, database: number): KeyCell;
}

/** Asks for about `count` keys that match a pattern, from a cursor of `SCAN` on. */
export interface KeyQuery {
  readonly cursor: string;
  readonly pattern: Buffer | undefined;
  readonly count: number;
}

/** Keys by their names in a database, and the cursor for the next ones. */
export interface KeyListing {
  readonly keys: readonly Uint8Array[];
  readonly cursor: string;
}

/** The key of a cell, by its name in a database. */
export interface CellPlace {
  readonly name: Buffer;
  readonly database: number;
}

/** The other keys that a step may look at. */
export interface GroupInStep {
  readonly server: { readonly database: Database; readonly scanPlaces: ScanPlaces };
  /** The key of its record. */
  readonly name: Uint8Array;
  /** Some keys of the group in their order, by their names in the store, and whether more follow. */
  readonly keysAfter: (
    after: Uint8Array | undefined,
    limit: number,
  ) => { readonly keys: readonly Uint8Array[]; readonly last: Uint8Array | undefined };
}

/**
 * Work on the cells of a step, which gives an answer. It may run many times, each time on fresh cells, and only the last run counts:
 * so it depends on its cell alone, and changes nothing but cells. A run that lacks pages of a value throws `MissingPages`, and one
 * that lacks a key means nothing.
 */
export type Repeated<Answer = Reply> = (cell: KeyCell) => MaybeParts<Answer>;

type ValueOf<Kind extends ValueKind> = Extract<KeyValue, { readonly kind: Kind }>;

const nowhere: CellPlace = { name: Buffer.alloc(0), database: 0 };

export class KeyCell {
  readonly step: StepOfCells;
  readonly name: Buffer;
  /** The number of the database that has the key. */
  readonly database: number;
  /** The events of the key so far, by the names that Redis has for them. */
  readonly events: string[] = [];
  readonly #held: HeldValue | undefined;
  /** Whether the held value has been looked at, or replaced. A delete needs none that can be read. */
  #isRead = false;
  #value: KeyValue | undefined;
  #expiresAtMs = 0;
  #changes = 0;
  /** Those among the changes that only set the expiry. */
  #expiryChanges = 0;

  constructor(held: HeldValue | undefined, step: StepOfCells, { name, database }: CellPlace = nowhere) {
    this.#held = held;
    this.step = step;
    this.name = name;
    this.database = database;
  }

  get nowMs(): number {
    return this.step.time.nowMs;
  }

  get time(): TimeBounds {
    return this.step.time;
  }

  get valueBytesMax(): number {
    return this.step.valueBytesMax;
  }

  get treesFromBytes(): number {
    return this.step.treesFromBytes ?? Infinity;
  }

  get random(): () => number {
    return this.step.random;
  }

  get outbox(): Outbox {
    return this.step.outbox;
  }

  /**
   * The cell of another key that changes in the same step, or this one for its own name. `database` has it, that of this key
   * by default. Throws `CommandError` for a key that can't be in the step.
   */
  beside(key: Buffer, database = this.database): KeyCell {
    if (database === this.database && key.length > 0 && key.equals(this.name)) return this;
    return this.step.beside?.(key, database) ?? this;
  }

  /** The cell of the first of several keys, or this one. Throws `CommandError` if one of them can't be in the step. */
  firstOf(keys: readonly Buffer[]): KeyCell {
    const [first = this] = keys.map((key) => this.beside(key));
    return first;
  }

  /** Whether the key still has the version that a client has seen. `seen` is undefined if the key was missing. */
  isVersion(seen: Dot | undefined): boolean {
    if (this.#held === undefined || seen === undefined) return this.#held === seen;
    return this.#held.isVersion(seen);
  }

  #read(): void {
    if (this.#isRead) return;
    const held = this.#held;
    const value = held && (this.step.lastRead?.valueOf(this, held) ?? valueIn(held));
    this.#value = value;
    this.#expiresAtMs = held?.expiresAtMs ?? 0;
    if (value?.kind === 'hash') {
      this.#hideExpiredFields(value);
      if (value.size === 0) this.#value = undefined;
      this.#expiresAtMs = value.size === 0 ? 0 : value.keyExpiryMs(this.#expiresAtMs);
    }
    this.#isRead = true;
  }

  /** Fields expire by the same clocks as keys. Throws `NOT_READY` if those can't tell whether a field has expired. */
  #hideExpiredFields(value: KeyValue): void {
    if (value.kind !== 'hash' || !value.hasExpiries) return;
    const { nextExpiryMs } = value.hideExpired(this.time.earliestMs);
    if (nextExpiryMs !== 0) hasPassed(nextExpiryMs, this.time);
  }

  /** Throws `NOT_SUPPORTED` if no field may get an expiry yet. */
  checkFieldExpiry(): void {
    checkFieldExpiry({ storesFieldExpiries: this.step.storesFieldExpiries === true });
  }

  /** The version that the step found; undefined for a missing key. */
  get dot(): Dot | undefined {
    return this.#held?.dot;
  }

  get isThere(): boolean {
    return this.#isRead ? this.#value !== undefined : this.#held !== undefined;
  }

  /** Undefined where there is no such key. */
  get value(): KeyValue | undefined {
    this.#read();
    return this.#value;
  }

  /** Wall milliseconds; 0 means never. */
  get expiresAtMs(): number {
    this.#read();
    return this.#expiresAtMs;
  }

  /** The value if the key has one. Throws `WRONGTYPE` if it is of another kind. */
  as<Kind extends ValueKind>(kind: Kind): ValueOf<Kind> | undefined {
    const { value } = this;
    if (value === undefined) return undefined;
    if (value.kind !== kind) throw wrongType();
    return value as ValueOf<Kind>;
  }

  /**
   * Sets the value, also after it was changed in place. The expiry stays as it is; a collection without
   * elements deletes the key.
   */
  put(value: KeyValue): void {
    if (value !== this.#value) this.#hideExpiredFields(value);
    if (value.kind !== 'string' && isEmptyValue(value)) {
      this.delete();
      return;
    }
    this.#read();
    this.#value = value;
    this.#changes++;
  }

  /** Changes the bytes of a string; their type and expiry stay as they are. */
  putBytes(bytes: Uint8Array): void {
    this.put({ kind: 'string', bytes, contentType: this.as('string')?.contentType ?? '' });
  }

  /** Makes the edits of a long collection that wait until the end, where there would be too many. */
  makeEdits(): void {
    if (this.#value?.kind === 'hash') this.#value.removeSomeExpired();
    const stored = this.#value && storedOf(this.#value, this.treesFromBytes);
    if (stored === undefined || !('trees' in stored)) return;
    this.#value = longValueOf(stored);
    this.#hideExpiredFields(this.#value);
  }

  /** Sets the expiry of a key that has a value; 0 for never. A time that has passed deletes the key. */
  expireAt(expiresAtMs: number): void {
    if (this.value === undefined) return;
    if (expiresAtMs !== 0 && hasPassed(expiresAtMs, this.time)) {
      this.delete();
      return;
    }
    if (expiresAtMs === this.#expiresAtMs) return;
    this.#changes++;
    this.#expiryChanges++;
    this.#expiresAtMs = expiresAtMs;
  }

  /** Deletes the key, even one that seems absent: a write whose outcome is unknown may still arrive. */
  delete(): void {
    this.#changes++;
    this.#isRead = true;
    this.#value = undefined;
    this.#expiresAtMs = 0;
  }

  /** Runs a part of a step. If that changes the key and names no event itself, it was this one; empty for none. */
  during<Result>(
    event: string,
    run: (cell: KeyCell, words: readonly Buffer[]) => Result,
    words: readonly Buffer[] = [],
  ): Result {
    if (event === '') return run(this, words);
    const { isThere, events } = this;
    const [changes, named] = [this.#changes, events.length];
    const expiresAtMs = event === 'set' ? this.expiresAtMs : 0;
    const result = run(this, words);
    if (this.#changes === changes || events.length > named) return result;
    if (this.#value !== undefined) {
      events.push(event);
      if (event === 'set' && this.#expiresAtMs !== 0 && this.#expiresAtMs !== expiresAtMs)
        events.push('expire');
    } else if (isThere) {
      // A command that stores nothing in the place of a value has only deleted that.
      if (!/^(?:del|expire|\w*store)$/.test(event)) events.push(event);
      events.push('del');
    }
    return result;
  }

  /** The change after which the store has the key as the commands left it. */
  get change(): Change {
    if (this.#changes === 0) return { kind: 'keep' };
    if (this.#value === undefined) return { kind: 'delete' };
    const value = this.#value;
    if (value.kind === 'hash') value.removeSomeExpired();
    const expiresAtMs = value.kind === 'hash' ? value.endWith(this.#expiresAtMs) : this.#expiresAtMs;
    const isExpiryOnly = this.#changes === this.#expiryChanges;
    if (value.kind === 'string')
      return { kind: 'put', value: value.bytes, contentType: value.contentType, expiresAtMs, isExpiryOnly };
    const stored = storedOf(value, this.treesFromBytes);
    return 'value' in stored
      ? { kind: 'put', ...stored, expiresAtMs, isExpiryOnly }
      : Object.assign(stored, { expiresAtMs, isExpiryOnly });
  }
}
