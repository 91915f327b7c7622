/** The options of the client's calls. A misspelt option is refused; any other field that a call does not use is ignored. */

import type { ClientEnvironment } from './failover.ts';
import type { LockOptions } from './lock.ts';
import type { SubscribeOptions } from './subscription.ts';
import type { Reading } from './value-encoding.ts';

export interface ConnectOptions {
  /** The time that a call may take with all its attempts; 10 seconds unless told. */
  readonly timeoutMs?: number;
  /**
   * A user of the cluster, where it has users, and its password or token. An address may have them too:
   * `http://alice:secret@127.0.0.1:9001`.
   */
  readonly user?: string;
  readonly password?: string;
  /** Sent with every request, such as `Authorization` for a proxy in front. */
  readonly headers?: Readonly<Record<string, string>>;
  /** False keeps the client to the given addresses, instead of sending each request to a replica of its key. */
  readonly routeToReplicas?: boolean;
  /** For tests: another `fetch`, clock and randomness than those of the platform. */
  readonly environment?: ClientEnvironment;
}

export interface RequestOptions {
  /** Ends the call; what it had begun may still take effect. */
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number;
  /** `strict` lets only owners of the key count toward R and W; the cluster's setting unless told. */
  readonly mode?: 'strict' | 'sloppy';
}

export interface ReadOptions extends RequestOptions {
  /** Replicas that must answer. */
  readonly r?: number;
  /** How to read the value; by its content type unless told. */
  readonly as?: Reading;
}

export interface WatchOptions extends ReadOptions {
  /** The least pause between two changes; a second unless told. */
  readonly everyMs?: number;
}

export interface DeleteOptions extends RequestOptions {
  /** Replicas that must have the write on disk. */
  readonly w?: number;
  /** With 2 the call waits until another region has the write, too. */
  readonly regions?: 2;
  /** The version that this write follows: it wins over that one whatever the clocks say. */
  readonly after?: string | undefined;
  /** Only if the key still has this version; otherwise the call is rejected with the outcome `conflict`. */
  readonly ifVersion?: string;
  /** For a key that keeps siblings: replaces the values that were read with this context, and no others. */
  readonly context?: string | undefined;
}

export interface WriteOptions extends DeleteOptions {
  /** The value is gone after so many milliseconds; `Infinity` keeps it. */
  readonly ttlMs?: number;
  /** Text, JSON or bytes, by the kind of the value, unless told. */
  readonly contentType?: string;
  /** Only if the key has no value. */
  readonly ifAbsent?: boolean;
}

export interface AddOptions extends Omit<RequestOptions, 'mode'> {
  /**
   * A number that begins with this call is gone after so many milliseconds; one that is there keeps its time.
   */
  readonly ttlMs?: number;
  /**
   * If the sum would be below it, nothing is added, and the call is rejected with the outcome `conflict`: 0 for
   * stock.
   */
  readonly least?: number | bigint;
}

export interface UpdateOptions extends Omit<RequestOptions, 'mode'> {
  /** How to read the value, as for `get`. Needed for a text that a Redis client wrote: it has no type. */
  readonly as?: Reading;
  /** The new value is gone after so many milliseconds; `Infinity` keeps it. Unless told, it has the time of the former one. */
  readonly ttlMs?: number;
  /** Unless told, that of the former value if the new one is of its kind. */
  readonly contentType?: string;
}

export interface MergeOptions extends RequestOptions {
  readonly r?: number;
  readonly w?: number;
  /** How to read the values, as for `update`. */
  readonly as?: Reading;
  /** As for `update`. Of several values, the new one has the longest time. */
  readonly ttlMs?: number;
  readonly contentType?: string;
}

export interface TransactOptions extends Omit<RequestOptions, 'mode'> {
  /** How to read the values, as for `update`. */
  readonly as?: Reading | undefined;
}

export interface OnceOptions extends TransactOptions {
  /** The time for which repetitions are recognised; a day unless told, and `Infinity` for ever. */
  readonly ttlMs?: number;
}

export interface LimitOptions extends Omit<RequestOptions, 'mode'> {
  /** The number of uses that are allowed in that time. */
  readonly count: number;
  /** The milliseconds from the first use after which the count starts again; `Infinity` for never. */
  readonly perMs: number;
}

export interface CommandOptions extends Omit<RequestOptions, 'mode'> {
  /** With `bytes` all strings of the reply are bytes; otherwise only those that are not UTF-8. */
  readonly as?: 'bytes';
}

/** All options of a type: the compiler misses one that is left out, and one too many. */
type Names<Options> = Readonly<Record<keyof Options, true>>;

const ofRequest: Names<RequestOptions> = { signal: true, timeoutMs: true, mode: true };
const ofAgreement: Names<Omit<RequestOptions, 'mode'>> = { signal: true, timeoutMs: true };
const ofRead: Names<ReadOptions> = { r: true, as: true, ...ofRequest };
const ofDelete: Names<DeleteOptions> = {
  w: true,
  regions: true,
  after: true,
  ifVersion: true,
  context: true,
  ...ofRequest,
};
const ofWrite: Names<WriteOptions> = { ttlMs: true, contentType: true, ifAbsent: true, ...ofDelete };
const ofUpdate: Names<UpdateOptions> = { as: true, ttlMs: true, contentType: true, ...ofAgreement };
const ofConnect: Names<ConnectOptions> = {
  timeoutMs: true,
  user: true,
  password: true,
  headers: true,
  routeToReplicas: true,
  environment: true,
};
const ofLock: Names<LockOptions> = { ttlMs: true, waitMs: true, signal: true };
const ofSubscribe: Names<SubscribeOptions> = { patterns: true, onReconnect: true, signal: true };
const ofMerge: Names<MergeOptions> = {
  r: true,
  w: true,
  as: true,
  ttlMs: true,
  contentType: true,
  ...ofRequest,
};

const optionsOf = {
  connect: ofConnect,
  get: ofRead,
  has: ofRead,
  siblings: ofRead,
  getMany: ofRead,
  watch: { everyMs: true, ...ofRead },
  watchMany: { everyMs: true, ...ofRead },
  limit: { count: true, perMs: true, ...ofAgreement },
  tryLock: { ttlMs: true, signal: true },
  put: ofWrite,
  putMany: ofWrite,
  delete: ofDelete,
  add: { ttlMs: true, least: true, ...ofAgreement },
  update: ofUpdate,
  updateTogether: { as: true, ttlMs: true, ...ofAgreement },
  transact: { as: true, ...ofAgreement },
  once: { as: true, ttlMs: true, ...ofAgreement },
  merge: ofMerge,
  lock: ofLock,
  keys: { prefix: true, ...ofRequest },
  publish: ofAgreement,
  command: { as: true, ...ofAgreement },
  subscribe: ofSubscribe,
} as const;

/** The options of any call, which are never taken for a misspelling of another one. */
const allNames: ReadonlySet<string> = new Set(
  Object.values(optionsOf).flatMap((names) => Object.keys(names)),
);
/** Shorter names are one letter away from too many other words. */
const typoLengthMin = 6;

/**
 * Throws a `TypeError` for a near miss of an option that is not given: a value with a `ttl` would silently stay for ever.
 * Other fields are ignored, since programs share one object among calls, or pass all their settings.
 */
export function checkOptions(call: keyof typeof optionsOf, options: object): void {
  const given = options as Readonly<Record<string, unknown>>;
  for (const [name, value] of Object.entries(given)) {
    if (value === undefined || allNames.has(name)) continue;
    const meant = Object.keys(optionsOf[call]).find((known) => isNearMiss(name, known));
    if (meant !== undefined && given[meant] === undefined)
      throw new TypeError(`${call} has no option "${name}"; did you mean "${meant}"?`);
  }
}

/** Whether a name differs only in case, separators, its unit of time, or by one typo. */
function isNearMiss(name: string, known: string): boolean {
  const [typed, meant] = [name.toLowerCase().replaceAll(/[_-]/g, ''), known.toLowerCase()];
  if (typed === meant || (meant.length >= typoLengthMin && isOneTypoApart(typed, meant))) return true;
  const unit = /^(?:(?:in)?(?:ms|millis|milliseconds|s|secs?|seconds|mins?|minutes|hours|days))?$/;
  const stem = meant.slice(0, -2);
  return known.endsWith('Ms') && typed.startsWith(stem) && unit.test(typed.slice(stem.length));
}

/** One letter is missing, added or replaced, or two are swapped. */
function isOneTypoApart(one: string, other: string): boolean {
  let at = 0;
  while (at < one.length && one[at] === other[at]) at++;
  const [left, right] = [one.slice(at), other.slice(at)];
  const swapped = right.charAt(1) + right.charAt(0) + right.slice(2);
  return (
    left.slice(1) === right.slice(1) || left.slice(1) === right || left === right.slice(1) || left === swapped
  );
}
