/**
 * The audit log, which says who deleted or copied many keys, or changed the server. It names no keys, values or passwords.
 *
 * A bulk delete is often a loop of single deletes, so deletes are counted by user and database, in windows of a minute. An entry is written
 * as soon as a count reaches `bulkDeleteKeysMin`, and again at ten times as many. That needs no timer, and a crash loses no entry.
 */

import { databasePrefixes } from '../../core/keys/database-prefixes.ts';
import type { LogFields, Observer } from '../../ports/observer.ts';
import { clientLimits } from '../client-limits.ts';

/** Describes an administrative action for the audit log. It must not contain keys. */
export interface AuditedAction {
  /** The user name; undefined if authentication is disabled. */
  readonly user: string | undefined;
  readonly address: string;
  /** The text after "<user> asked for " in the log message. */
  readonly action: string;
}

export interface DeletingClient {
  readonly user?: { readonly name: string } | undefined;
  /** The client's address. It is read only for an entry. */
  readonly host: string;
}

export interface AuditClocks {
  /** Returns the time in milliseconds on a monotonic clock. */
  readonly now: () => number;
  readonly wallNow: () => number;
}

interface EntryWindow {
  readonly startMs: number;
  count: number;
}

interface DeleteWindow extends EntryWindow {
  /** The wall-clock time at which the first delete began. */
  readonly firstAtMs: number;
  lastMs: number;
  nextLoggedCount: number;
}

const { auditWindowMs, auditEntriesMax, bulkDeleteKeysMin, bulkDeletePauseMs } = clientLimits;

export class AuditLog {
  readonly #observer: Observer;
  readonly #clocks: AuditClocks;
  readonly #entryWindows = new Map<string | undefined, EntryWindow>();
  /** By user name, and then by database. */
  readonly #deleteWindows = new Map<string | undefined, DeleteWindow[]>();

  constructor(observer: Observer, clocks: AuditClocks) {
    this.#observer = observer;
    this.#clocks = clocks;
  }

  /** Writes an entry, unless the user has had too many in this minute. The next minute's first entry counts those as `unlogged`. */
  record({ user, address, action }: AuditedAction, fields?: LogFields): void {
    const nowMs = this.#clocks.now();
    const last = this.#entryWindows.get(user);
    const window =
      last !== undefined && nowMs - last.startMs < auditWindowMs ? last : { startMs: nowMs, count: 0 };
    this.#entryWindows.set(user, window);
    if (++window.count > auditEntriesMax) return;
    const unlogged = window === last ? 0 : (last?.count ?? 0) - auditEntriesMax;
    const message = `${user ?? 'an unauthenticated client'} asked for ${action}`;
    this.#observer.log('info', 'operator.asked', message, {
      address,
      ...fields,
      ...(unlogged > 0 && { unlogged }),
    });
  }

  /** Counts the stored keys that a request asked to delete, whether or not they existed. The request began `ageMs` ago. */
  countDeletes(client: DeletingClient, keys: readonly Uint8Array[], ageMs = 0): void {
    const user = client.user?.name;
    const windows = this.#deleteWindows.get(user) ?? [];
    if (windows.length === 0) this.#deleteWindows.set(user, windows);
    const nowMs = this.#clocks.now();
    for (const key of keys) {
      const database = findDatabaseIndex(key);
      let window = windows[database];
      if (window === undefined || hasEnded(window, nowMs)) {
        const firstAtMs = this.#clocks.wallNow() - ageMs;
        window = { startMs: nowMs, lastMs: nowMs, firstAtMs, count: 0, nextLoggedCount: bulkDeleteKeysMin };
        windows[database] = window;
      }
      window.lastMs = nowMs;
      if (++window.count < window.nextLoggedCount) continue;
      window.nextLoggedCount *= 10;
      const action = `a bulk delete of at least ${window.count} keys in database ${database}`;
      this.record(
        { user, address: client.host, action },
        { since: new Date(window.firstAtMs).toISOString() },
      );
    }
  }
}

/** A window that has no entry yet stays open until a pause. Otherwise it could hide the start of a bulk delete. */
function hasEnded({ startMs, lastMs, count }: DeleteWindow, nowMs: number): boolean {
  return (
    nowMs - startMs >= auditWindowMs && (count >= bulkDeleteKeysMin || nowMs - lastMs >= bulkDeletePauseMs)
  );
}

const encodedPrefixes = databasePrefixes.map((prefix) => new TextEncoder().encode(prefix));

function findDatabaseIndex(key: Uint8Array): number {
  if (key[0] !== encodedPrefixes[1]?.[0]) return 0;
  return encodedPrefixes.findLastIndex((prefix) => prefix.every((byte, index) => key[index] === byte));
}
