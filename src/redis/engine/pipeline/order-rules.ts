/**
 * The order of the requests of one connection: what a request waits for, given one earlier request that has not finished
 * (docs/reference/redis-pipelines.md, "Order of commands").
 *
 * A request waits for the earlier writes of its connection. After `HSET job …; SADD jobs job`, whoever sees the member must find the hash.
 * After `SET lock … NX; GET balance`, the balance must be read under the lock. That is affordable because waiting writes merge.
 *
 * Where nothing can merge, a weaker order applies. Reads of one key then wait only for writes of that key. Scripts, transactions and waking
 * writes still wait for all writes. *Simple writes*, such as `SET`, `INCR` and `DEL`, wait too, but the scheduler limits how often.
 *
 * Rate limiters and caches need no order across keys, so the setting `redisUnordered` lifts it for their key prefixes.
 *
 * Some requests keep their order without waiting for a reply: small plain `SET`s, most atomic updates of one key, scripts on one key group,
 * and commands that are forwarded to another region.
 */

import type { Token } from '../../../core/ring/token.ts';

/** How a class of requests is always ordered against requests on other keys. Kinds are compared by identity. */
export interface RequestKind {
  readonly isWrite: boolean;
  /** The earlier requests that must finish first. */
  readonly follows: 'none' | 'writes' | 'all';
  /** The later requests that wait until this one has finished. */
  readonly holds: 'none' | 'writes' | 'all';
}

export const requestKinds = {
  /** Reads one key. */
  read: { isWrite: false, follows: 'none', holds: 'none' },
  /** Writes one key without consensus, like `SET`. */
  plainWrite: { isWrite: true, follows: 'none', holds: 'none' },
  /** A `SET` that a plain one could overtake: it may take a Paxos round, or is too large to share a message. */
  blindUpdate: { isWrite: true, follows: 'none', holds: 'none' },
  /** An atomic update of one key, like `INCR`. */
  update: { isWrite: true, follows: 'none', holds: 'none' },
  /** `DEL` or `UNLINK` of one key, which may release a lock. */
  deletion: { isWrite: true, follows: 'none', holds: 'none' },
  /** A write that can wake a blocked client, like `RPUSH`. */
  wakingWrite: { isWrite: true, follows: 'writes', holds: 'none' },
  /** A script that declares one key. It may write any other. */
  script: { isWrite: true, follows: 'writes', holds: 'none' },
  /** A script, a transaction or a waking write on one key under a prefix in `redisUnordered`. It is ordered like an `update`. */
  unorderedWrite: { isWrite: true, follows: 'none', holds: 'none' },
  /** A read-only script that declares one key. */
  orderedRead: { isWrite: false, follows: 'writes', holds: 'none' },
  multiKeyRead: { isWrite: false, follows: 'writes', holds: 'writes' },
  /** A transaction, a multi-key write, or a script on several keys or on a key group. */
  exclusive: { isWrite: true, follows: 'all', holds: 'all' },
  /** May block, or use the state of the connection or the server, like `SELECT`. Later requests are not even authorized before it ends. */
  barrier: { isWrite: true, follows: 'all', holds: 'all' },
  /** Later requests, except reads of one key, wait until its message is sent, but not until it is delivered. */
  publish: { isWrite: false, follows: 'all', holds: 'none' },
  /** `MULTI`, or a command that is queued after it. It is answered at once, and accesses no key. */
  queuing: { isWrite: false, follows: 'none', holds: 'none' },
} as const satisfies Readonly<Record<string, RequestKind>>;

/**
 * A path below the connection that applies the requests on one token in the order in which they start. Such requests share fsyncs, Paxos
 * rounds and leases. The node timestamps small plain writes in order, and engine/operation-queues.ts has a queue per key and per key group.
 */
export type Lane = 'timestamps' | 'key queue' | 'group queue';

/** What the rules need to know of a request. */
export interface OrderedRequest {
  readonly kind: RequestKind;
  /** The hash of the request's only key. In the lane `group queue`, the hash of the key group. */
  readonly token: Token;
  /** For an `MGET` of unordered keys, which counts as a `read`: the hashes of all its keys. */
  readonly tokens?: readonly Token[] | undefined;
  readonly lane: Lane | undefined;
  /** Whether a setting exempts this request from waiting for writes to other keys, and from holding up reads and simple writes. */
  readonly isUnordered?: boolean | undefined;
  /** Whether the settings and the request's key allow merges. Only two such requests keep the full order. */
  readonly allowsMerges: boolean;
  /** How many more waves (scheduler.ts) this request may wait for. If negative, it is released. */
  readonly wavesLeft: number;
  /** Whether the request is forwarded to another region, which keeps the order of the requests that it receives. */
  readonly needsForwarding: boolean;
}

/** The step of an earlier request that a later request waits for. */
export type Dependency = 'none' | 'start' | 'finish';

const {
  read,
  plainWrite,
  blindUpdate,
  update,
  deletion,
  wakingWrite,
  script,
  unorderedWrite,
  orderedRead,
  multiKeyRead,
  publish,
} = requestKinds;

/** What `later` waits for. */
export function findWait(earlier: OrderedRequest, later: OrderedRequest): Dependency {
  const dependency = findDependency(earlier, later);
  if (dependency === 'finish' || earlier.isUnordered === true || later.isUnordered === true)
    return dependency;
  const order = keepFullOrder(earlier, later) ? findFullOrder(earlier, later) : findWaveOrder(earlier, later);
  return order === 'none' ? dependency : order;
}

/** Whether `later` would not have waited for `earlier` if it were released. */
export function isWaveWait(earlier: OrderedRequest, later: OrderedRequest): boolean {
  return !keepFullOrder(earlier, later) && findWait(earlier, later) !== findDependency(earlier, later);
}

function keepFullOrder(earlier: OrderedRequest, later: OrderedRequest): boolean {
  return earlier.allowsMerges && later.allowsMerges;
}

/** The order that always holds. */
function findDependency(earlier: OrderedRequest, later: OrderedRequest): Dependency {
  // In `HSET doc …; PUBLISH …; DEL lock`, only the message keeps the lock until the document is written.
  if (earlier.kind === publish) return later.kind === read ? 'none' : 'start';
  const isSameToken =
    hasSameToken(earlier, later) ||
    (earlier.tokens !== undefined && includesToken(earlier.tokens, later.token)) ||
    (later.tokens !== undefined && includesToken(later.tokens, earlier.token));
  const hasKeyConflict = isSameToken && (earlier.kind.isWrite || later.kind.isWrite);
  if (
    hasKeyConflict ||
    includes(later.kind.follows, earlier.kind) ||
    includes(earlier.kind.holds, later.kind)
  ) {
    const sharesLane = isSameToken && earlier.lane !== undefined && earlier.lane === later.lane;
    return sharesLane || (earlier.needsForwarding && later.needsForwarding) ? 'start' : 'finish';
  }
  // An update stays behind a waiting script or waking write, with which it may merge. Consecutive reads start together.
  if (isScriptOrWakingWrite(earlier))
    return later.kind === update || later.kind === deletion || later.kind === unorderedWrite
      ? 'start'
      : 'none';
  return earlier.kind === multiKeyRead && later.kind === read ? 'start' : 'none';
}

function findFullOrder(earlier: OrderedRequest, later: OrderedRequest): Dependency {
  if (!earlier.kind.isWrite) return later.kind === script && isKeyRead(earlier) ? 'finish' : 'none';
  const travelTogether = earlier.kind === plainWrite && later.kind === plainWrite;
  return travelTogether || sharesQueue(earlier, later) ? 'start' : 'finish';
}

/**
 * The order of a simple write behind an earlier write to another key, where nothing can merge. Writes of different kinds take different numbers
 * of round trips, so in `HSET report …; SET ready 1` either could become visible first. Writes of one kind only start in order.
 */
function findWaveOrder(earlier: OrderedRequest, later: OrderedRequest): Dependency {
  if (later.wavesLeft < 0 || !isSimpleWrite(later)) return 'none';
  if (!isSimpleWrite(earlier) && !isScriptOrWakingWrite(earlier)) return 'none';
  // Each wait would cost a round trip to the other region.
  if (earlier.needsForwarding !== later.needsForwarding) return 'none';
  const sharesPath = earlier.kind === later.kind && later.kind !== deletion;
  return sharesPath || later.needsForwarding || sharesQueue(earlier, later) ? 'start' : 'finish';
}

function sharesQueue(earlier: OrderedRequest, later: OrderedRequest): boolean {
  return later.lane !== undefined && earlier.lane === later.lane && hasSameToken(earlier, later);
}

export function hasSameToken({ token }: OrderedRequest, other: OrderedRequest): boolean {
  return token.low === other.token.low && token.high === other.token.high;
}

/** Whether a request is a read that holds up no write of a key that it does not declare, except a script. */
export function isKeyRead({ kind }: Pick<OrderedRequest, 'kind'>): boolean {
  return kind === read || kind === orderedRead;
}

export function isScriptOrWakingWrite({ kind }: Pick<OrderedRequest, 'kind'>): boolean {
  return kind === script || kind === wakingWrite;
}

export function isSimpleWrite({ kind }: Pick<OrderedRequest, 'kind'>): boolean {
  return kind === plainWrite || kind === update || kind === blindUpdate || kind === deletion;
}

function includesToken(tokens: readonly Token[], { low, high }: Token): boolean {
  return tokens.some((token) => token.low === low && token.high === high);
}

function includes(scope: RequestKind['follows'], { isWrite }: RequestKind): boolean {
  return scope === 'all' || (scope === 'writes' && isWrite);
}
