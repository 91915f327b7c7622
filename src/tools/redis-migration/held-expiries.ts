/**
 * Suspends key expiry while an append-only file (AOF) is replayed, as Redis does. A key's expiry time in the file may have long passed, but
 * later commands may still depend on the key, for example to extend a session or increment a counter.
 *
 * To "hold" an expiry, the import moves it far into the future, and moves it back after the last command. A held expiry is still an
 * ordinary expiry, so `RENAME`, `PERSIST` and other commands handle it correctly. It also survives an interrupted import. All expiries of
 * hash fields are held, however distant, so that `GT` and `LT` never compare a moved time with an unmoved one.
 */

import { toKeyword } from '../../frontends/redis/command/command-args.ts';
import { forEachAtOnce } from '../retrying-client.ts';
import { fieldWords, groupedByExpiry } from './field-words.ts';
import type { RedisReply, Word } from './resp.ts';
import { isStorable, nameOfKey, type RedisKey } from './store-keys.ts';

/** How far a held expiry is moved: a thousand years, which is beyond any expiry that an application sets. */
const movedByMs = 1_000 * 365 * 24 * 3_600_000;
/**
 * A key's expiry is held only if it is less than this far in the future. Most imports finish before a more distant expiry, so holding it
 * would only cost extra commands.
 */
const heldWithinMs = 3_600_000;

const fieldsAtOnce = 1_000;

type Send = (database: number, ...words: readonly Word[]) => Promise<RedisReply>;

export class HeldExpiries {
  /** Keys that may have a held expiry, indexed by `nameOfKey`. */
  readonly #keys = new Map<string, RedisKey>();
  /** Keys that may have fields with a held expiry. */
  readonly #hashes = new Map<string, RedisKey>();
  #hasCommands = false;

  get isEmpty(): boolean {
    return this.#keys.size + this.#hashes.size === 0;
  }

  /** The expiry to store for a key from an RDB snapshot. The expiry is held only if an earlier pass over the file found AOF commands. */
  ofSnapshot(key: RedisKey, expiresAtMs: number): number {
    return this.#hasCommands ? this.#held(key, expiresAtMs) : expiresAtMs;
  }

  /** Like `ofSnapshot`, for a hash field. */
  ofSnapshotField(key: RedisKey, expiresAtMs: number): number {
    return this.#hasCommands ? this.#heldField(key, expiresAtMs) : expiresAtMs;
  }

  /** Returns the command to send, with its expiry time moved if that expiry must be held. */
  ofCommand(words: readonly Buffer[], database: number): readonly Buffer[] {
    this.#hasCommands = true;
    const [, key] = words;
    if (key === undefined) return words;
    const source = { database, key };
    const target = targetOf(words, source);
    for (const noted of [this.#keys, this.#hashes])
      if (target !== undefined && noted.has(nameOfKey(source))) note(noted, target);
    const instant = instantIn(words);
    if (instant === undefined) return words;
    const givenMs = Number(words[instant.at]) * instant.unitMs;
    const heldMs =
      instant.isOfFields === true ? this.#heldField(source, givenMs) : this.#held(source, givenMs);
    return heldMs === givenMs ? words : words.with(instant.at, Buffer.from(String(heldMs / instant.unitMs)));
  }

  /** Restores the original expiries of all keys, which deletes the keys that have expired. This is idempotent. */
  async release(send: Send): Promise<void> {
    await forEachAtOnce([...this.#hashes.values()], (key) => releaseFields(send, key));
    await forEachAtOnce([...this.#keys.values()], async ({ database, key }) => {
      const trueMs = Number(await send(database, 'PEXPIRETIME', key)) - movedByMs;
      if (isMovable(trueMs)) await send(database, 'PEXPIREAT', key, String(trueMs));
    });
  }

  /**
   * Returns the expiry time to store. Once a key's expiry has been held, all expiries set on it afterwards are held too, so that `GT` and
   * `LT` compare two moved times.
   */
  #held(key: RedisKey, expiresAtMs: number): number {
    if (!isMovable(expiresAtMs)) return expiresAtMs;
    if (expiresAtMs < Date.now() + heldWithinMs) note(this.#keys, key);
    return this.#keys.has(nameOfKey(key)) ? expiresAtMs + movedByMs : expiresAtMs;
  }

  #heldField(key: RedisKey, expiresAtMs: number): number {
    if (!isMovable(expiresAtMs)) return expiresAtMs;
    note(this.#hashes, key);
    return expiresAtMs + movedByMs;
  }
}

function note(noted: Map<string, RedisKey>, { database, key }: RedisKey): void {
  if (noted.has(nameOfKey({ database, key }))) return;
  // Copy the key, because a slice would keep its whole chunk of the file in memory.
  const own = { database, key: Buffer.from(key) };
  if (isStorable(own)) noted.set(nameOfKey(own), own);
}

async function releaseFields(send: Send, { database, key }: RedisKey): Promise<void> {
  // A later command may have replaced the hash.
  if (String(await send(database, 'TYPE', key)) !== 'hash') return;
  let cursor = '0';
  do {
    const page = await send(database, 'HSCAN', key, cursor, 'COUNT', String(fieldsAtOnce), 'NOVALUES');
    const [next, names] = page as readonly [Buffer, readonly Buffer[]];
    cursor = String(next);
    if (names.length === 0) continue;
    const heldMs = (await send(database, 'HPEXPIRETIME', key, ...fieldWords(names))) as readonly number[];
    const byTime = groupedByExpiry(names.map((name, at) => [name, Number(heldMs[at]) - movedByMs]));
    // The commands are sent concurrently, so that the node can batch them.
    await Promise.all(
      [...byTime]
        .filter(([trueMs]) => isMovable(trueMs))
        .map(([trueMs, fields]) => send(database, 'HPEXPIREAT', key, String(trueMs), ...fieldWords(fields))),
    );
  } while (cursor !== '0');
}

function isMovable(expiresAtMs: number): boolean {
  return Number.isInteger(expiresAtMs) && expiresAtMs > 0 && expiresAtMs < movedByMs;
}

/** Locates the absolute expiry time among a command's arguments. Append-only files contain no relative expiries. */
function instantIn(
  words: readonly Buffer[],
): { readonly at: number; readonly unitMs: number; readonly isOfFields?: boolean } | undefined {
  const name = toKeyword(words[0]);
  if (name === 'hexpireat' || name === 'hpexpireat')
    return { at: 2, unitMs: name === 'hexpireat' ? 1_000 : 1, isOfFields: true };
  if (name === 'hsetex' || name === 'hgetex') return fieldInstantIn(words, name === 'hsetex' ? 2 : 1);
  if (name === 'expireat') return { at: 2, unitMs: 1_000 };
  if (name === 'pexpireat') return { at: 2, unitMs: 1 };
  if (name === 'restore')
    return words.slice(4).some((word) => toKeyword(word) === 'absttl') ? { at: 2, unitMs: 1 } : undefined;
  if (name !== 'set') return undefined;
  const option = words.findIndex((word, index) => index > 2 && /^[ep]xat$/.test(toKeyword(word)));
  return option < 0 ? undefined : { at: option + 1, unitMs: toKeyword(words[option]) === 'exat' ? 1_000 : 1 };
}

/** Locates the expiry time in `HSETEX` or `HGETEX`. EXAT or PXAT may come after the fields; each field takes `step` arguments. */
function fieldInstantIn(words: readonly Buffer[], step: number): ReturnType<typeof instantIn> {
  for (let at = 2; at < words.length; at++) {
    const option = toKeyword(words[at]);
    if (/^[ep]xat$/.test(option))
      return { at: at + 1, unitMs: option === 'exat' ? 1_000 : 1, isOfFields: true };
    if (option === 'fields') at += 1 + step * Math.max(0, Number(words[at + 1]));
  }
  return undefined;
}

/** The destination of `RENAME`, `MOVE` or `COPY`, which inherits the expiry of the source key. */
function targetOf(words: readonly Buffer[], source: RedisKey): RedisKey | undefined {
  const [name, , second] = words;
  if (second === undefined) return undefined;
  switch (toKeyword(name)) {
    case 'rename':
    case 'renamenx':
      return { ...source, key: second };
    case 'move':
      return { ...source, database: Number(second) };
    case 'copy': {
      const option = words.findIndex((word, index) => index > 2 && toKeyword(word) === 'db');
      return { database: option < 0 ? source.database : Number(words[option + 1]), key: second };
    }
    default:
      return undefined;
  }
}
