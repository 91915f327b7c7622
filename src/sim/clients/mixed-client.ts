/**
 * Sends the requests of the mixed workload, as Redis commands or as plain writes. Records them
 * in a history (`mixed-history.ts`). It reaches nodes through `MixedCluster`, which may be simulated or real.
 */

import type { QuorumSettings } from '../../core/config.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { LockAcquisition, MixedOperation } from './mixed-history.ts';

type Outcome = MixedOperation['outcome'];
type Commands = readonly (readonly string[])[];

/** A cluster as its clients see it. Each request goes to an arbitrary node and is never retried. */
export interface MixedCluster {
  readonly quorum: QuorumSettings;
  /** Whether hints may count towards R and W: the quorum is sloppy, and there are more nodes than N. */
  readonly isSloppy: boolean;
  readonly nowMicros: () => number;
  readonly sleep: (micros: number) => Promise<unknown>;
  /**
   * Sends Redis commands over one connection and resolves to the last reply: null, a number, a string, an array or `{ error }`. A lost
   * connection is reported as the error `UNKNOWN`.
   */
  readonly sendRedis: (commands: Commands) => Promise<unknown>;
  /** Sends a plain write with `w=1`, or a delete if `value` is undefined. */
  readonly writeWithW1: (key: string, value: string | undefined) => Promise<Outcome>;
  /** Called with each finished operation and the name of its request. */
  readonly onOperation?: (operation: MixedOperation, request: RequestName) => void;
}

interface RequestArgs {
  readonly key: string;
  readonly value: string;
  readonly otherKey: string;
  readonly otherValue: string;
  readonly ttl: string;
}

/** The effect of a request on one key. */
type Effect = Pick<MixedOperation, 'kind' | 'observedList'> & { readonly isUncertain?: boolean };

interface RedisRequest {
  readonly commands: (args: RequestArgs) => Commands;
  /** The kind of operation that the request may perform on each of its one or two keys. */
  readonly kinds: readonly MixedOperation['kind'][];
  readonly hasTtl?: true;
  /** Derives the request's actual effects from its reply. Absent if the reply reveals no more than `kinds`. */
  readonly effects?: (reply: unknown) => readonly Effect[];
}

const appendScript = `local old = redis.call('GET', KEYS[1])
redis.call('APPEND', KEYS[1], ARGV[1])
return { old, redis.call('GET', KEYS[2]) }`;
const releaseScript = `if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end
return 0`;

const redisRequests = {
  get: {
    commands: ({ key }) => [['GET', key]],
    kinds: ['read'],
    effects: (reply) => [observedEffect('read', reply)],
  },
  set: { commands: ({ key, value }) => [['SET', key, value]], kinds: ['set'] },
  'set-px': {
    commands: ({ key, value, ttl }) => [['SET', key, value, 'PX', ttl]],
    kinds: ['set'],
    hasTtl: true,
  },
  unlink: {
    commands: ({ key }) => [['UNLINK', key]],
    kinds: ['delete'],
    // UNLINK reads the key first, and may skip the write if the key has no value.
    effects: (reply) => [{ kind: 'delete', isUncertain: reply === 0 }],
  },
  del: {
    commands: ({ key }) => [['DEL', key]],
    kinds: ['remove'],
    effects: (reply) => [{ kind: 'remove', observedList: reply === 0 ? [] : undefined }],
  },
  getdel: {
    commands: ({ key }) => [['GETDEL', key]],
    kinds: ['remove'],
    effects: (reply) => [observedEffect('remove', reply)],
  },
  pexpire: {
    commands: ({ key, ttl }) => [['PEXPIRE', key, ttl]],
    kinds: ['expire'],
    hasTtl: true,
    effects: (reply) => [reply === 0 ? observedEffect('check', null) : { kind: 'expire' }],
  },
  getex: {
    commands: ({ key, ttl }) => [['GETEX', key, 'PX', ttl]],
    kinds: ['expire'],
    hasTtl: true,
    effects: (reply) => [observedEffect(reply === null ? 'check' : 'expire', reply)],
  },
  append: { commands: ({ key, value }) => [['APPEND', key, value]], kinds: ['append'] },
  getset: {
    commands: ({ key, value }) => [['GETSET', key, value]],
    kinds: ['replace'],
    effects: (reply) => [observedEffect('replace', reply)],
  },
  'set-nx': {
    commands: ({ key, value }) => [['SET', key, value, 'NX', 'GET']],
    kinds: ['replace'],
    effects: (reply) => [observedEffect(reply === null ? 'replace' : 'check', reply)],
  },
  'failing-condition': {
    commands: ({ key, value }) => [['SET', key, value, 'IFEQ', 'no list', 'GET']],
    kinds: ['check'],
    effects: (reply) => [observedEffect('check', reply)],
  },
  transaction: {
    commands: ({ key, value, otherKey, otherValue }) => [
      ['MULTI'],
      ['GET', key],
      ['GET', otherKey],
      ['APPEND', key, value],
      ['APPEND', otherKey, otherValue],
      ['EXEC'],
    ],
    kinds: ['append', 'append'],
    effects: (reply) => [
      observedEffect('append', itemAt(reply, 0)),
      observedEffect('append', itemAt(reply, 1)),
    ],
  },
  script: {
    commands: ({ key, value, otherKey }) => [['EVAL', appendScript, '2', key, otherKey, value]],
    kinds: ['append', 'check'],
    effects: (reply) => [
      observedEffect('append', itemAt(reply, 0)),
      observedEffect('check', itemAt(reply, 1)),
    ],
  },
} as const satisfies Record<string, RedisRequest>;

export type RequestName = keyof typeof redisRequests | 'set-w1' | 'delete-w1';
export const requestNames = [...Object.keys(redisRequests), 'set-w1', 'delete-w1'] as readonly RequestName[];

export interface MixedRequest {
  readonly name: RequestName;
  readonly key: string;
  /** The second key of a transaction or a script. */
  readonly otherKey?: string;
  /** The TTL, used only by requests that set one. */
  readonly ttlMs?: number;
  readonly isSettled?: boolean;
}

export class MixedClient {
  /** The finished operations, in order of completion. */
  readonly operations: MixedOperation[] = [];
  readonly lockAcquisitions: LockAcquisition[] = [];
  readonly cluster: MixedCluster;
  #lastId = 0;

  constructor(cluster: MixedCluster) {
    this.cluster = cluster;
  }

  /** Sends a request and records it. Calls may run concurrently. */
  async send({ name, key, otherKey = key, ttlMs, isSettled }: MixedRequest): Promise<Outcome> {
    const { cluster } = this;
    const id = this.#lastId + 1;
    this.#lastId += 2;
    const startMicros = cluster.nowMicros();
    const args = { key, otherKey, value: `${id},`, otherValue: `${id + 1},`, ttl: String(ttlMs) };
    const { outcome, effects, hasTtl } = await this.#execute(name, args);
    for (const [index, { kind, observedList, isUncertain }] of effects.entries()) {
      const operation: MixedOperation = {
        id: id + index,
        key: index === 0 ? key : otherKey,
        kind,
        startMicros,
        endMicros: cluster.nowMicros(),
        outcome: isUncertain === true ? 'unknown' : outcome,
        observedList,
        ttlMs: hasTtl ? ttlMs : undefined,
        isWeak: this.#isWeak(name, kind),
        isSettled,
      };
      this.operations.push(operation);
      cluster.onOperation?.(operation, name);
    }
    return outcome;
  }

  async #execute(
    name: RequestName,
    args: RequestArgs,
  ): Promise<{ readonly outcome: Outcome; readonly effects: readonly Effect[]; readonly hasTtl: boolean }> {
    if (name === 'set-w1' || name === 'delete-w1') {
      const outcome = await this.cluster.writeWithW1(args.key, name === 'set-w1' ? args.value : undefined);
      return { outcome, effects: [{ kind: name === 'set-w1' ? 'set' : 'delete' }], hasTtl: false };
    }
    const request: RedisRequest = redisRequests[name];
    const reply = await this.cluster.sendRedis(request.commands(args));
    const outcome = classifyReply(reply);
    const actualEffects = outcome === 'acknowledged' ? request.effects?.(reply) : undefined;
    return {
      outcome,
      effects: actualEffects ?? request.kinds.map((kind) => ({ kind })),
      hasTtl: request.hasTtl === true,
    };
  }

  #isWeak(name: RequestName, kind: MixedOperation['kind']): boolean {
    const { isSloppy, quorum } = this.cluster;
    if (kind === 'read') return isSloppy || 2 * quorum.r <= quorum.n;
    if (name === 'set-w1' || name === 'delete-w1') return isSloppy || quorum.w > 1;
    return isSloppy && (kind === 'set' || kind === 'delete');
  }

  /** Makes one attempt to acquire a lock. On success, either releases it later with a script or lets it expire, with equal probability. */
  async lock(key: string, ttlMs: number, random: SimRandom): Promise<void> {
    const { cluster } = this;
    const id = ++this.#lastId;
    const startMicros = cluster.nowMicros();
    if ((await cluster.sendRedis([['SET', key, String(id), 'NX', 'PX', String(ttlMs)]])) !== 'OK') return;
    const acquisition: LockAcquisition = { id, key, ttlMs, startMicros, endMicros: cluster.nowMicros() };
    this.lockAcquisitions.push(acquisition);
    if (random.below(2) === 0) return;
    await cluster.sleep(random.skewed(0, ttlMs * 2_000));
    acquisition.releasedMicros = cluster.nowMicros();
    await cluster.sendRedis([['EVAL', releaseScript, '1', key, String(id)]]);
  }
}

/** Classifies a reply. Every error except `UNKNOWN` means that the request had no effect. */
export function classifyReply(reply: unknown): Outcome {
  if (typeof reply !== 'object' || reply === null || !('error' in reply)) return 'acknowledged';
  return String(reply.error).startsWith('UNKNOWN') ? 'unknown' : 'refused';
}

/**
 * Returns the effect of an operation that observed `value`. A malformed value is recorded as a list with the invalid id 0, which the
 * checker reports.
 */
function observedEffect(kind: Effect['kind'], value: unknown): Effect {
  if (value === null) return { kind, observedList: [] };
  const isList = typeof value === 'string' && /^(?:\d+,)+$/.test(value);
  return { kind, observedList: isList ? value.slice(0, -1).split(',').map(Number) : [0] };
}

function itemAt(reply: unknown, index: number): unknown {
  return Array.isArray(reply) ? reply[index] : undefined;
}
