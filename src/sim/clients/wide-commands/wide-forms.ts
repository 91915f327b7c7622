/** The forms in which a client can set, delete or read many keys at once: one command, a transaction, or a script. */

import { replicaLimits } from '../../../node/base/replica-limits.ts';
import { valueBytesMax } from '../sim-redis.ts';
import type { RedisCommand } from '../sim-redis-client.ts';
import type { WideRequest } from './wide-history.ts';

export interface WideForm {
  readonly name: string;
  readonly kind: WideRequest['kind'];
  /** The reply to the last command is the result. For a read, that is a value for each key, unless `isCount` is set. */
  readonly build: (keys: readonly string[], value: string) => readonly RedisCommand[];
  /** Whether the result is the number of keys that exist. */
  readonly isCount?: true;
  readonly isOverLimit?: true;
}

const pairWith = (keys: readonly string[], value: string): string[] => keys.flatMap((key) => [key, value]);

export const mset: WideForm = {
  name: 'MSET',
  kind: 'set',
  build: (keys, value) => [['MSET', ...pairWith(keys, value)]],
};
export const mget: WideForm = { name: 'MGET', kind: 'read', build: (keys) => [['MGET', ...keys]] };

/** Each kind's command on one key. */
const keyCommands = {
  set: (key, value) => ['SET', key, value],
  delete: (key) => ['DEL', key],
  read: (key) => ['GET', key],
} satisfies Record<WideRequest['kind'], (key: string, value: string) => RedisCommand>;

/** The same in Lua. A script whose text names no write command runs as a read. */
const scriptCalls = { set: "'SET', key, ARGV[1]", delete: "'DEL', key", read: "'GET', key" } as const;

export const wideForms: readonly WideForm[] = [
  ...[mset, mset, mset, mset, mget, mget, mget],
  { name: 'DEL', kind: 'delete', build: (keys) => [['DEL', ...keys]] },
  { name: 'UNLINK', kind: 'delete', build: (keys) => [['UNLINK', ...keys]] },
  { name: 'EXISTS', kind: 'read', build: (keys) => [['EXISTS', ...keys]], isCount: true },
  ...(['set', 'read'] as const).flatMap((kind) => [asTransaction(kind), asScript(kind, Infinity)]),
  ...(['set', 'delete', 'read'] as const).map((kind) => asScript(kind, 1)),
];

/** For a single key. */
export const smallForms: readonly WideForm[] = (['set', 'set', 'delete', 'read', 'read'] as const).map(
  (kind) => ({
    name: keyCommands[kind]('', '')[0] ?? '',
    kind,
    build: ([key = ''], value) => [keyCommands[kind](key, value)],
  }),
);

/** `MSET`s that must be refused whole, although the keys that they were given would fit. */
export const overLimitForms: readonly WideForm[] = [
  exceedLimit('MSET with an oversized value', () => ['oversized', 'x'.repeat(valueBytesMax + 1)]),
  exceedLimit('MSET with too many more keys', () =>
    Array.from({ length: replicaLimits.recordsPerTransaction }, (_, index) => [
      `surplus:${index}`,
      'x',
    ]).flat(),
  ),
];

function asTransaction(kind: WideRequest['kind']): WideForm {
  return {
    name: `MULTI that ${kind}s`,
    kind,
    build: (keys, value) => [['MULTI'], ...keys.map((key) => keyCommands[kind](key, value)), ['EXEC']],
  };
}

/** The keys after the first `declaredMax` follow the value in `ARGV`, so the node learns of them only as the script runs. */
function asScript(kind: WideRequest['kind'], declaredMax: number): WideForm {
  const script = `local replies = {}
for index = 1, #KEYS + #ARGV - 1 do
  local key = KEYS[index] or ARGV[index - #KEYS + 1]
  replies[index] = redis.call(${scriptCalls[kind]})
end
return replies`;
  return {
    name: `script that ${kind}s${declaredMax === Infinity ? '' : ' undeclared keys of'}`,
    kind,
    build: (keys, value) => {
      const declaredCount = Math.min(declaredMax, keys.length);
      return [['EVAL', script, String(declaredCount), ...keys.toSpliced(declaredCount, 0, value)]];
    },
  };
}

function exceedLimit(name: string, listSurplus: () => readonly string[]): WideForm {
  return {
    name,
    kind: 'set',
    build: (keys, value) => [['MSET', ...pairWith(keys, value), ...listSurplus()]],
    isOverLimit: true,
  };
}
