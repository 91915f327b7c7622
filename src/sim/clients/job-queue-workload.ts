/**
 * A job queue outside key groups, as queue libraries build it: the key of a job is known only while the script runs. Producers and workers
 * are spread over all nodes.
 */

import type { JobRequest, StoredQueue } from '../checkers/jobs-are-taken-once.ts';
import type { World } from '../kernel/simulation.ts';
import type { SimNode } from '../sim-node.ts';
import { findErrorText, type RedisCommand, type SimRedisClient } from './sim-redis-client.ts';
import type { SimRedis } from './sim-redis.ts';

const addScript = `local id = tostring(redis.call('INCR', KEYS[1]))
  redis.call('HSET', 'q:job:' .. id, 'add', ARGV[1])
  redis.call('RPUSH', 'q:waiting', id)
  return id`;
const takeScript = `local id = redis.call('LPOP', KEYS[1])
  if not id then return nil end
  redis.call('RPUSH', 'q:active', id)
  redis.call('HSET', 'q:job:' .. id, 'take', ARGV[1])
  redis.call('HINCRBY', 'q:job:' .. id, 'takes', 1)
  return id`;
const scripts = {
  add: { script: addScript, keys: ['q:id', 'q:waiting'] },
  take: { script: takeScript, keys: ['q:waiting', 'q:active'] },
} as const;

const reconnectMicros = 200_000;

export interface JobQueueOptions {
  readonly world: World;
  readonly redis: SimRedis;
  readonly nodes: readonly SimNode[];
  /** How many of its two fixed keys a script declares. The frontend batches scripts that declare one. */
  readonly declaredKeyCount: number;
  /** Whether a node's producers share one connection, and its workers another, as in a Node process. Only then can their scripts merge. */
  readonly sharesConnections: boolean;
}

export class JobQueueWorkload {
  readonly requests: JobRequest[] = [];
  readonly #options: JobQueueOptions;
  #tokenCount = 0;

  constructor(options: JobQueueOptions) {
    this.#options = options;
  }

  /** The clients share `requestCount` requests, and each sends its next one as soon as it has a reply. */
  async send(
    kind: JobRequest['kind'],
    { clientCount, requestCount }: Readonly<Record<'clientCount' | 'requestCount', number>>,
  ): Promise<void> {
    const { world, nodes, redis, declaredKeyCount, sharesConnections } = this.#options;
    const keys = scripts[kind].keys.slice(0, declaredKeyCount);
    let remaining = requestCount;
    const connections = new Map<number, SimRedisClient | undefined>();
    const runClient = async (index: number): Promise<void> => {
      const node = nodes[index % nodes.length];
      const slot = sharesConnections ? index % nodes.length : index;
      const sender = { client: `client ${index}`, connection: `connection ${slot} to ${node?.id}` };
      while (node !== undefined && remaining-- > 0) {
        redis.startAll(nodes);
        if (connections.get(slot)?.isClosed !== false) connections.set(slot, redis.connect(node));
        const connection = connections.get(slot);
        if (connection === undefined) {
          await world.sleep(reconnectMicros);
          continue;
        }
        const token = `${kind}-${this.#tokenCount++}`;
        const reply = await connection.call([
          'EVAL',
          scripts[kind].script,
          String(keys.length),
          ...keys,
          token,
        ]);
        const error = findErrorText(reply);
        this.requests.push({ kind, ...sender, token, jobId: toText(reply) ?? undefined, error });
        if (error !== undefined) await world.sleep(reconnectMicros);
      }
      if (!sharesConnections) connections.get(slot)?.close();
    };
    await Promise.all(Array.from({ length: clientCount }, (_, index) => runClient(index)));
    if (sharesConnections) for (const connection of connections.values()) connection?.close();
  }

  /** Reads the queue once the clients have finished. Resolves to undefined if a read fails. */
  async readQueue(node: SimNode): Promise<StoredQueue | undefined> {
    const ids = this.requests.filter(({ kind }) => kind === 'add').map((_, index) => String(index + 1));
    const connection = this.#options.redis.connect(node);
    const replies = await connection?.pipeline([
      ['GET', 'q:id'],
      ['LRANGE', 'q:waiting', '0', '-1'],
      ['LRANGE', 'q:active', '0', '-1'],
      ...ids.map((id): RedisCommand => ['HMGET', `q:job:${id}`, 'add', 'take', 'takes']),
    ]);
    connection?.close();
    if (replies === undefined || replies.some((reply) => findErrorText(reply) !== undefined))
      return undefined;
    const [lastId, waiting, active, ...hashes] = replies;
    const jobs = ids.map((id, index) => {
      const [add, take, takes] = toArray(hashes[index]);
      return { id, add: toText(add), take: toText(take), takeCount: Number(takes) };
    });
    return {
      lastId: Number(lastId),
      waiting: toArray(waiting).map(String),
      active: toArray(active).map(String),
      jobs,
    };
  }
}

function toText(reply: unknown): string | null {
  return typeof reply === 'string' ? reply : null;
}

function toArray(reply: unknown): readonly unknown[] {
  return Array.isArray(reply) ? reply : [];
}
