/**
 * The keys of the pipeline workload, and the commands on one key from which its requests are built.
 *
 * Every value starts with the id of the request that wrote it. Any client appends to a `log` (a string) or a `list`, so their final values
 * give the order of their writes. A `string` or a `hash` is overwritten and deleted, but only by the connection that owns it.
 */

import type { SimRandom } from '../../kernel/sim-random.ts';
import type { RedisCommand } from '../sim-redis-client.ts';
import { absent, type KeyAccess } from './pipeline-history.ts';

export interface WorkloadKey {
  readonly database: number;
  readonly name: string;
  readonly type: 'log' | 'list' | 'string' | 'hash';
}

export interface KeyCommand {
  readonly command: RedisCommand;
  readonly access: KeyAccess;
  /** Extracts what a successful reply reveals. */
  readonly observe?: (reply: unknown) => Pick<KeyAccess, 'observedId' | 'length'>;
}

/** The size of an id, and so of the smallest value. */
export const idBytes = 10;

export function formatValue(id: number, bytes = idBytes): string {
  return String(id).padStart(idBytes, '0').padEnd(bytes, 'x');
}

/** Returns NaN, which is the id of no request, if the reply is malformed. */
export function parseId(reply: unknown): number {
  if (reply === null || reply === '') return absent;
  return typeof reply === 'string' ? Number(reply.slice(0, idBytes)) : NaN;
}

/** The key's name in the history. */
export function qualifyKey({ database, name }: WorkloadKey): string {
  return database === 0 ? name : `@db${database}/${name}`;
}

export function isAppendOnly({ type }: WorkloadKey): boolean {
  return type === 'log' || type === 'list';
}

/** Reads the key's latest write. */
export function createRead(key: WorkloadKey): KeyCommand {
  const { name, type } = key;
  const commands = {
    log: ['GET', name],
    string: ['GET', name],
    list: ['LINDEX', name, '-1'],
    hash: ['HGET', name, 'field'],
  };
  return {
    command: commands[type],
    access: { key: qualifyKey(key), kind: 'read' },
    observe: (reply) => ({
      observedId: parseId(type === 'log' && typeof reply === 'string' ? reply.slice(-idBytes) : reply),
    }),
  };
}

export function createDelete(key: WorkloadKey): KeyCommand {
  return { command: ['DEL', key.name], access: { key: qualifyKey(key), kind: 'delete' } };
}

export function createSet(key: WorkloadKey, value: string): KeyCommand {
  return { command: ['SET', key.name, value], access: { key: qualifyKey(key), kind: 'write' } };
}

export function createPublish(channel: string, id: number): KeyCommand {
  return { command: ['PUBLISH', channel, formatValue(id)], access: { key: channel, kind: 'write' } };
}

/** The library that `wrapInFunction` needs. */
export const functionLibrary = `#!lua name=pipelines
redis.register_function('run', function(_, args) return redis.call(unpack(args)) end)`;

/** Returns an `FCALL` with the same effect and reply as the command. */
export function wrapInFunction(part: KeyCommand): KeyCommand {
  const [, key = ''] = part.command;
  return { ...part, command: ['FCALL', 'run', '1', key, ...part.command] };
}

export function drawWrite(key: WorkloadKey, value: string, random: SimRandom): KeyCommand {
  if (!isAppendOnly(key) && random.below(6) === 0) return createDelete(key);
  const { name, type } = key;
  const { command: set, access } = createSet(key, value);
  switch (type) {
    case 'log':
      return {
        command: ['APPEND', name, value.slice(0, idBytes)],
        access,
        observe: (reply) => ({ length: Number(reply) / idBytes }),
      };
    case 'list':
      return { command: ['RPUSH', name, value], access, observe: (reply) => ({ length: Number(reply) }) };
    case 'hash':
      return { command: ['HSET', name, 'field', value], access };
    case 'string':
      return {
        command: random.pick([set, set, set, [...set, 'EX', '86400'], ['SETRANGE', name, '0', value]]),
        access,
      };
  }
}

/** Reads all entries of an append-only key. `parseEntries` parses the reply. */
export function createFullRead({ name, type }: WorkloadKey): RedisCommand {
  return type === 'list' ? ['LRANGE', name, '0', '-1'] : ['GET', name];
}

export function parseEntries(reply: unknown): number[] {
  const entries = typeof reply === 'string' ? reply.match(new RegExp(`.{1,${idBytes}}`, 'g')) : reply;
  return Array.isArray(entries) ? entries.map(parseId) : [];
}
