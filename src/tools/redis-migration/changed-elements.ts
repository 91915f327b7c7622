/**
 * Copies individual elements of large hashes, sets and sorted sets. A replicated command is used only to learn which elements changed.
 * Their current values are then read from the source server. As a result, an element may be copied twice, and intermediate values may be
 * skipped.
 *
 * The whole key must already have been copied once. It is copied in full again after a command that names no elements, such as `DEL`,
 * `ZPOPMIN` or `EXPIRE`, and after any change to a list or a stream.
 */

import type { DatabaseClients } from './database-clients.ts';
import { KeyRefusedError } from '../retrying-client.ts';
import { fieldArgs, groupByExpiry } from './field-args.ts';
import { RedisError, type RedisReply, type Arg } from './resp.ts';
import type { CommandSender } from './command-sender.ts';
import type { RedisKey } from './store-keys.ts';

type Kind = 'hash' | 'set' | 'zset';

export interface ChangedElements {
  readonly kind: Kind;
  /** The names of the changed elements. Each map key is the name decoded as latin1. */
  readonly names: ReadonlyMap<string, Buffer>;
}

/** Maximum changed elements to track per key. Above this limit, the whole key is copied. */
const elementsMax = 10_000;
const batchSize = 500;
/** Special return values of `HPEXPIRETIME`. */
const [noExpiry, noField] = [-1, -2];

/** For each command: the collection type, the argument index of the first element name, and the stride between names. */
const elementLayouts: ReadonlyMap<string, readonly [kind: Kind, first: number, step: number]> = new Map([
  ['hset', ['hash', 2, 2]],
  ['hmset', ['hash', 2, 2]],
  ['hsetnx', ['hash', 2, 2]],
  ['hincrby', ['hash', 2, 2]],
  ['hincrbyfloat', ['hash', 2, 2]],
  ['hdel', ['hash', 2, 1]],
  ['sadd', ['set', 2, 1]],
  ['srem', ['set', 2, 1]],
  ['zadd', ['zset', 3, 2]],
  ['zincrby', ['zset', 3, 2]],
  ['zrem', ['zset', 2, 1]],
]);

/** After these errors the whole key is copied: its type has changed, or the server does not offer the command to this user. */
const fallbackPattern = /^(?:WRONGTYPE|NOPERM|ERR unknown)\b/;

const fieldCommandPattern = /^h(?:p?expire(?:at)?|persist|setex|getex|getdel)$/;

const commandsByKind = {
  hash: { read: 'HMGET', put: 'HSET', remove: 'HDEL' },
  set: { read: 'SMISMEMBER', put: 'SADD', remove: 'SREM' },
  zset: { read: 'ZMSCORE', put: 'ZADD', remove: 'ZREM' },
} as const;

/** The elements that a command changes; undefined if it may change elements that it does not name. */
export function findChangedElements(args: readonly Buffer[]): ChangedElements | undefined {
  const name = String(args[0]).toLowerCase();
  if (fieldCommandPattern.test(name)) return findChangedFields(args, name === 'hsetex' ? 2 : 1);
  const layout = elementLayouts.get(name);
  if (layout === undefined) return undefined;
  const [kind, first, step] = layout;
  const isOption = (arg: Buffer): boolean =>
    name === 'zadd' && /^(?:nx|xx|gt|lt|ch|incr)$/i.test(String(arg));
  const optionCount = args.slice(2).findIndex((arg) => !isOption(arg));
  const names = args.slice(first + Math.max(0, optionCount)).filter((_, index) => index % step === 0);
  return toChangedElements(kind, names);
}

/** The fields after `FIELDS <count>` in a command; each field takes `step` arguments. */
function findChangedFields(args: readonly Buffer[], step: number): ChangedElements | undefined {
  const fieldsIndex = args.findIndex((arg, index) => index > 1 && /^fields$/i.test(String(arg)));
  const fieldAndValueArgs = args.slice(
    fieldsIndex + 2,
    fieldsIndex + 2 + step * Number(args[fieldsIndex + 1]),
  );
  return fieldsIndex < 0
    ? undefined
    : toChangedElements(
        'hash',
        fieldAndValueArgs.filter((_, index) => index % step === 0),
      );
}

function toChangedElements(kind: Kind, names: readonly Buffer[]): ChangedElements {
  return { kind, names: new Map(names.map((element) => [element.toString('latin1'), element])) };
}

/** Merges the changed elements of two commands; undefined if the whole key has to be copied. */
export function mergeChangedElements(
  left: ChangedElements | undefined,
  right: ChangedElements | undefined,
): ChangedElements | undefined {
  if (left === undefined || right === undefined || left.kind !== right.kind) return undefined;
  const names = new Map([...left.names, ...right.names]);
  return names.size > elementsMax ? undefined : { kind: left.kind, names };
}

export interface CopyElementsOptions {
  readonly server: DatabaseClients;
  readonly sender: CommandSender;
  /** Whether elements that no longer exist on the source server may be removed from the cluster. */
  readonly mayRemove: () => Promise<boolean>;
}

/**
 * Copies the changed elements. Returns false if the whole key has to be copied instead, because the key's type may have changed or the
 * cluster rejected the elements.
 */
export async function copyElements(
  { server, sender, mayRemove }: CopyElementsOptions,
  { database, key }: RedisKey,
  { kind, names }: ChangedElements,
): Promise<boolean> {
  const { read, put, remove } = commandsByKind[kind];
  const client = await server.get(database);
  const allNames = [...names.values()];
  for (let start = 0; start < allNames.length; start += batchSize) {
    const batch = allNames.slice(start, start + batchSize);
    // A server without hash field expiry rejects `HPEXPIRETIME` as an unknown command.
    const [reply, expiries] = await Promise.all([
      client.callExpecting(fallbackPattern, [read, key, ...batch]),
      kind === 'hash'
        ? client.callExpecting(fallbackPattern, ['HPEXPIRETIME', key, ...fieldArgs(batch)])
        : undefined,
    ]);
    if (
      !Array.isArray(reply) ||
      (expiries instanceof RedisError && !expiries.message.startsWith('ERR unknown'))
    )
      return false;
    const values = reply as readonly RedisReply[];
    const expiryAt = (index: number): number =>
      Array.isArray(expiries) ? Number(expiries[index]) : noExpiry;
    const exists = (index: number): boolean =>
      values[index] !== null && values[index] !== 0 && expiryAt(index) !== noField;
    const byExpiry = groupByExpiry(
      batch.flatMap((name, index) =>
        exists(index) ? [[elementArgs(kind, name, values[index]), expiryAt(index)] as const] : [],
      ),
    );
    const puts = Array.from(byExpiry, ([atMs, elements]): readonly Arg[] =>
      atMs === noExpiry
        ? [put, key, ...elements.flat()]
        : ['HSETEX', key, 'PXAT', String(atMs), 'FIELDS', String(elements.length), ...elements.flat()],
    );
    const removedNames = batch.filter((_, index) => !exists(index));
    try {
      const outcomes = await Promise.allSettled(puts.map((args) => sender.runIdempotent(database, ...args)));
      // Throw only after all writes have settled, so that none is still in flight when the caller copies the whole key.
      for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
      if (removedNames.length > 0 && (await mayRemove()))
        await sender.runIdempotent(database, remove, key, ...removedNames);
    } catch (error) {
      // The key's type has changed, or the elements are too large for one command.
      if (error instanceof KeyRefusedError) return false;
      throw error;
    }
  }
  return true;
}

/** The arguments for one element in `HSET`, `SADD` or `ZADD`. */
function elementArgs(kind: Kind, name: Buffer, value: RedisReply | undefined): readonly Arg[] {
  if (kind === 'set') return [name];
  const arg = Buffer.isBuffer(value) ? value : String(value);
  return kind === 'hash' ? [name, arg] : [arg, name];
}
