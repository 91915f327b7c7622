/**
 * Suspends key expiry while an append-only file (AOF) is replayed, as Redis does. A key's expiry time in the file may have long passed, but
 * later commands may still depend on the key, for example to extend a session or increment a counter.
 *
 * To defer an expiry, the import moves it far into the future, and moves it back after the last command. A deferred expiry is still an
 * ordinary expiry, so `RENAME`, `PERSIST` and other commands handle it correctly. It also survives an interrupted import. All expiries of
 * hash fields are deferred up to the year 3200, so that their order for `GT` and `LT` stays the same. The expiries of keys are replayed without
 * conditions (rewrite-for-replay.ts).
 */

import { toKeyword } from '../../redis/command/command-args.ts';
import { forEachConcurrently } from '../retrying-client.ts';
import { fieldArgs, groupByExpiry } from './field-args.ts';
import type { RedisReply, Arg } from './resp.ts';
import { isStorable, encodeKeyId, type RedisKey } from './store-keys.ts';

/** How far a deferred expiry is moved: a thousand years. */
const deferralMs = 1_000 * 365 * 24 * 3_600_000;
/** A moved time must be a valid expiry of a hash field. */
const movedMsMax = 2 ** 46 - 1;
/**
 * A key's expiry is deferred only if it is less than this far in the future. Most imports finish before a more distant expiry, so deferring it
 * would only cost extra commands.
 */
const deferWithinMs = 3_600_000;

const fieldsPerScan = 1_000;

type Send = (database: number, ...args: readonly Arg[]) => Promise<RedisReply>;

export class DeferredExpiries {
  /** Keys that may have a deferred expiry, indexed by `encodeKeyId`. */
  readonly #deferredKeys = new Map<string, RedisKey>();
  /** Keys that may have fields with a deferred expiry. */
  readonly #deferredHashes = new Map<string, RedisKey>();
  /** The file's distant times that were not moved, although they look like moved ones. Keys pass them on by `RENAME` and `COPY`. */
  readonly #unmovedTimes = new Set<number>();
  #hasCommands = false;

  get isEmpty(): boolean {
    return this.#deferredKeys.size + this.#deferredHashes.size === 0;
  }

  /** The expiry to store for a key from an RDB snapshot. The expiry is deferred only if an earlier pass over the file found AOF commands. */
  deferKeyExpiry(key: RedisKey, expiresAtMs: number): number {
    return this.#hasCommands ? this.#deferKey(key, expiresAtMs) : expiresAtMs;
  }

  /** Like `deferKeyExpiry`, for a hash field. */
  deferFieldExpiry(key: RedisKey, expiresAtMs: number): number {
    return this.#hasCommands ? this.#deferField(key, expiresAtMs) : expiresAtMs;
  }

  /** Returns the command to send, with its expiry time moved if that expiry must be deferred. */
  rewriteCommand(args: readonly Buffer[], database: number): readonly Buffer[] {
    this.#hasCommands = true;
    const [, key] = args;
    if (key === undefined) return args;
    const source = { database, key };
    const target = findDestination(args, source);
    for (const trackedKeys of [this.#deferredKeys, this.#deferredHashes])
      if (target !== undefined && trackedKeys.has(encodeKeyId(source))) track(trackedKeys, target);
    const expiryArg = findExpiryArg(args);
    if (expiryArg === undefined) return args;
    const originalMs = Number(args[expiryArg.index]) * expiryArg.unitMs;
    const deferredMs =
      expiryArg.isFieldExpiry === true
        ? this.#deferField(source, originalMs)
        : this.#deferKey(source, originalMs);
    return deferredMs === originalMs
      ? args
      : args.with(expiryArg.index, Buffer.from(String(deferredMs / expiryArg.unitMs)));
  }

  /** Restores the original expiries of all keys, which deletes the keys that have expired. This is idempotent. */
  async restore(send: Send): Promise<void> {
    await forEachConcurrently([...this.#deferredHashes.values()], (key) =>
      restoreFields(send, key, (atMs) => this.#isMoved(atMs)),
    );
    await forEachConcurrently([...this.#deferredKeys.values()], async ({ database, key }) => {
      const atMs = Number(await send(database, 'PEXPIRETIME', key));
      if (this.#isMoved(atMs)) await send(database, 'PEXPIREAT', key, String(atMs - deferralMs));
    });
  }

  #isMoved(atMs: number): boolean {
    return isDeferrable(atMs - deferralMs) && !this.#unmovedTimes.has(atMs);
  }

  /** Returns the expiry time to store. */
  #deferKey(key: RedisKey, expiresAtMs: number): number {
    if (!isDeferrable(expiresAtMs) || expiresAtMs >= Date.now() + deferWithinMs)
      return this.#keep(expiresAtMs);
    track(this.#deferredKeys, key);
    return expiresAtMs + deferralMs;
  }

  #deferField(key: RedisKey, expiresAtMs: number): number {
    if (!isDeferrable(expiresAtMs)) return this.#keep(expiresAtMs);
    track(this.#deferredHashes, key);
    return expiresAtMs + deferralMs;
  }

  #keep(expiresAtMs: number): number {
    if (isDeferrable(expiresAtMs - deferralMs)) this.#unmovedTimes.add(expiresAtMs);
    return expiresAtMs;
  }
}

function track(trackedKeys: Map<string, RedisKey>, { database, key }: RedisKey): void {
  if (trackedKeys.has(encodeKeyId({ database, key }))) return;
  // Copy the key, because a slice would keep its whole chunk of the file in memory.
  const copy = { database, key: Buffer.from(key) };
  if (isStorable(copy)) trackedKeys.set(encodeKeyId(copy), copy);
}

async function restoreFields(
  send: Send,
  { database, key }: RedisKey,
  isMoved: (atMs: number) => boolean,
): Promise<void> {
  // A later command may have replaced the hash.
  if (String(await send(database, 'TYPE', key)) !== 'hash') return;
  let cursor = '0';
  do {
    const page = await send(database, 'HSCAN', key, cursor, 'COUNT', String(fieldsPerScan), 'NOVALUES');
    const [next, names] = page as readonly [Buffer, readonly Buffer[]];
    cursor = String(next);
    if (names.length === 0) continue;
    const deferredMs = (await send(database, 'HPEXPIRETIME', key, ...fieldArgs(names))) as readonly number[];
    const fieldsByExpiry = groupByExpiry(names.map((name, index) => [name, Number(deferredMs[index])]));
    // The commands are sent concurrently, so that the node can batch them.
    await Promise.all(
      [...fieldsByExpiry]
        .filter(([atMs]) => isMoved(atMs))
        .map(([atMs, fields]) =>
          send(database, 'HPEXPIREAT', key, String(atMs - deferralMs), ...fieldArgs(fields)),
        ),
    );
  } while (cursor !== '0');
}

function isDeferrable(expiresAtMs: number): boolean {
  return Number.isInteger(expiresAtMs) && expiresAtMs > 0 && expiresAtMs + deferralMs <= movedMsMax;
}

/** Locates the absolute expiry time among a command's arguments. Append-only files contain no relative expiries. */
function findExpiryArg(
  args: readonly Buffer[],
): { readonly index: number; readonly unitMs: number; readonly isFieldExpiry?: boolean } | undefined {
  const name = toKeyword(args[0]);
  if (name === 'hexpireat' || name === 'hpexpireat')
    return { index: 2, unitMs: name === 'hexpireat' ? 1_000 : 1, isFieldExpiry: true };
  if (name === 'hsetex' || name === 'hgetex') return findFieldExpiryArg(args, name === 'hsetex' ? 2 : 1);
  if (name === 'expireat') return { index: 2, unitMs: 1_000 };
  if (name === 'pexpireat') return { index: 2, unitMs: 1 };
  if (name === 'restore')
    return args.slice(4).some((arg) => toKeyword(arg) === 'absttl') ? { index: 2, unitMs: 1 } : undefined;
  if (name !== 'set') return undefined;
  const optionIndex = args.findIndex((arg, index) => index > 2 && /^[ep]xat$/.test(toKeyword(arg)));
  return optionIndex < 0
    ? undefined
    : { index: optionIndex + 1, unitMs: toKeyword(args[optionIndex]) === 'exat' ? 1_000 : 1 };
}

/** Locates the expiry time in `HSETEX` or `HGETEX`. EXAT or PXAT may come after the fields; each field takes `step` arguments. */
function findFieldExpiryArg(args: readonly Buffer[], step: number): ReturnType<typeof findExpiryArg> {
  for (let index = 2; index < args.length; index++) {
    const option = toKeyword(args[index]);
    if (/^[ep]xat$/.test(option))
      return { index: index + 1, unitMs: option === 'exat' ? 1_000 : 1, isFieldExpiry: true };
    if (option === 'fields') index += 1 + step * Math.max(0, Number(args[index + 1]));
  }
  return undefined;
}

/** The destination of `RENAME`, `MOVE` or `COPY`, which inherits the expiry of the source key. */
export function findDestination(args: readonly Buffer[], source: RedisKey): RedisKey | undefined {
  const [name, destination] = [toKeyword(args[0]), args[2]];
  if (destination === undefined || !/^(?:rename|renamenx|move|copy)$/.test(name)) return undefined;
  const index = findDestinationDatabaseIndex(args);
  return {
    database: index === undefined ? source.database : Number(args[index]),
    key: name === 'move' ? source.key : destination,
  };
}

/** The index of the argument by which `MOVE` or `COPY` names a database. */
export function findDestinationDatabaseIndex(args: readonly Buffer[]): number | undefined {
  const name = toKeyword(args[0]);
  if (name === 'move') return args.length > 2 ? 2 : undefined;
  const optionIndex =
    name === 'copy' ? args.slice(0, -1).findIndex((arg, index) => index > 2 && toKeyword(arg) === 'db') : -1;
  return optionIndex < 0 ? undefined : optionIndex + 1;
}
