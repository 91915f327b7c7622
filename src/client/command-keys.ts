/** Finds the first key of a Redis command, to route the command and to name the key in its errors. */

import type { Key } from './read-result.ts';

const keylessCommands: ReadonlySet<string> = new Set(
  `scan keys randomkey dbsize flushall flushdb ping echo hello select quit reset auth acl client multi exec discard unwatch
  publish subscribe unsubscribe psubscribe punsubscribe spublish ssubscribe sunsubscribe pubsub info config slowlog lastsave
  latency module monitor debug time role wait waitaof cluster asking readonly readwrite sentinel script function command`.split(
    /\s+/,
  ),
);

/** `name` is `args[0]` in lower case. Returns undefined if the command has no key. */
export function findFirstKey(name: string, args: readonly unknown[]): Key | undefined {
  const arg = keylessCommands.has(name) ? undefined : args[findKeyIndex(name, args)];
  return typeof arg === 'string' || arg instanceof Uint8Array ? arg : undefined;
}

function findKeyIndex(name: string, args: readonly unknown[]): number {
  if (/^xread(?:group)?$/.test(name)) return parseStreamRead(args).keysIndex;
  if (/^(?:b[lz]mpop|(?:eval|evalsha|fcall)(?:_ro)?)$/.test(name)) return toText(args[2]) === '0' ? -1 : 3;
  return /^(?:msetex|[lz]mpop|xgroup|xinfo|object|memory|[sz]intercard|zunion|zinter|zdiff|bitop)$/.test(name)
    ? 2
    : 1;
}

/** Finds the first key of `XREAD` or `XREADGROUP`, and the value of the option `BLOCK`. */
export function parseStreamRead(args: readonly unknown[]): {
  readonly keysIndex: number;
  readonly blockMs: number | undefined;
} {
  let blockMs: number | undefined;
  for (let index = 1; index < args.length;) {
    const option = toText(args[index]).toUpperCase();
    if (option === 'STREAMS') return { keysIndex: index + 1, blockMs };
    if (option === 'BLOCK') blockMs = Number(toText(args[index + 1]));
    index += option === 'GROUP' ? 3 : option === 'NOACK' ? 1 : 2;
  }
  return { keysIndex: args.length, blockMs };
}

export function toText(arg: unknown): string {
  return arg instanceof Uint8Array ? new TextDecoder().decode(arg) : String(arg);
}
