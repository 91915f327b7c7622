/**
 * The workload of the soak test. Nearly every key, hash field, channel, script and connection is used once and never again, and all data
 * expires or is deleted. So whatever a node retains per name or per request shows up as growth.
 */

import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';

const host = '127.0.0.1';
const ttlSeconds = 60;
const session = 's'.repeat(30_000);
const slidingKeys = 100;
const twoWeeksSeconds = 14 * 86_400;
/** If the nodes fall behind, steps are skipped, so that the load generator does not queue up an overload. */
const inFlightMax = 200;

export class SoakLoad {
  /** The number of tasks that succeeded and failed, and of the notifications and invalidations that clients received. */
  readonly counts = { done: 0, failed: 0, expiredEvents: 0, invalidations: 0 };
  /** How often each error occurred, by the start of its message. */
  readonly errors = new Map<string, number>();
  readonly #ports: readonly number[];
  readonly #clients: readonly Redis[];
  readonly #listeners: Redis[] = [];
  readonly #inFlight = new Set<Promise<void>>();
  #step = 0;

  /** `ports` are those of the nodes that stay up. */
  constructor(ports: readonly number[]) {
    this.#ports = ports;
    this.#clients = ports.map(connect);
  }

  /** Turns on keyspace notifications, and client tracking on every long-lived connection. One of them tracks in broadcast mode. */
  async listen(): Promise<void> {
    await this.#clientOf(0).config('SET', 'notify-keyspace-events', 'KEA');
    for (const [index, port] of this.#ports.entries()) {
      const listener = connect(port);
      this.#listeners.push(listener);
      const id = await listener.client('ID');
      listener.on('message', (channel) => {
        this.counts[channel === '__redis__:invalidate' ? 'invalidations' : 'expiredEvents']++;
      });
      await listener.subscribe('__redis__:invalidate', ...(index === 0 ? ['__keyevent@0__:expired'] : []));
      const mode = index === 1 ? ['BCAST', 'PREFIX', 'counter:'] : [];
      await this.#clientOf(index).call('CLIENT', 'TRACKING', 'ON', 'REDIRECT', id, ...mode);
    }
  }

  /** Runs `rate` steps a second until `signal` is aborted, and then waits for the tasks in flight. */
  async run(rate: number, signal: AbortSignal): Promise<void> {
    for (let dueMs = performance.now(); !signal.aborted; dueMs += 1_000 / rate) {
      await sleep(Math.max(0, dueMs - performance.now()));
      if (this.#inFlight.size < inFlightMax) this.#startStep(this.#step++);
    }
    await Promise.all(this.#inFlight);
    await this.#clientOf(0).del(
      'presence',
      ...Array.from({ length: slidingKeys }, (_, at) => `sliding:${at}`),
    );
  }

  close(): void {
    for (const client of [...this.#clients, ...this.#listeners]) client.disconnect();
  }

  #startStep(step: number): void {
    // The intervals are odd, so that each kind of task visits every node.
    const every = (steps: number, task: () => Promise<unknown>): void => {
      if (step % steps === 0) this.#start(task());
    };
    const client = this.#clientOf(step);
    const port = this.#ports[step % this.#ports.length] ?? 0;
    every(1, async () => {
      await client.set(`session:${step}`, session, 'EX', ttlSeconds);
      await this.#clientOf(step + 1).strlen(`session:${step}`);
    });
    every(1, () => client.set(`sliding:${step % slidingKeys}`, step, 'EX', twoWeeksSeconds));
    every(3, () => client.get(`sliding:${(step * 7) % slidingKeys}`));
    every(5, () => client.set(`deleted:${step}`, step).then(() => client.del(`deleted:${step}`)));
    every(7, () => client.multi().incr(`counter:${step}`).expire(`counter:${step}`, ttlSeconds).exec());
    every(9, () => client.eval(`return redis.call('GET', KEYS[1]) or ${step}`, 1, `missing:${step}`));
    every(11, () => client.call('HSETEX', 'presence', 'EX', ttlSeconds, 'FIELDS', 1, `user:${step}`, step));
    every(13, () => visit(port, client, step));
    every(15, () => putByHttp(port, step));
    every(401, () => writeLargeHash(client, step));
  }

  #start(task: Promise<unknown>): void {
    const counted = task
      .then(
        () => void this.counts.done++,
        (error: unknown) => {
          this.counts.failed++;
          const text = String(error).replaceAll(/\d+/g, 'N').slice(0, 100);
          this.errors.set(text, (this.errors.get(text) ?? 0) + 1);
        },
      )
      .then(() => void this.#inFlight.delete(counted));
    this.#inFlight.add(counted);
  }

  #clientOf(step: number): Redis {
    const client = this.#clients[step % this.#clients.length];
    if (client === undefined) throw new Error('expected at least one node');
    return client;
  }
}

function connect(port: number): Redis {
  // A lost connection fails its commands, which are counted.
  return new Redis({ host, port, protocol: 2, retryStrategy: () => null }).on('error', () => {});
}

/** A short-lived connection that tracks a key, receives one message on a channel of its own, and closes without unsubscribing. */
async function visit(port: number, publisher: Redis, step: number): Promise<void> {
  const visitor = connect(port);
  try {
    await visitor.call('CLIENT', 'TRACKING', 'ON');
    await visitor.get(`sliding:${step % slidingKeys}`);
    await visitor.psubscribe(`topic:${step}:*`);
    await visitor.subscribe(`channel:${step}`);
    const received = once(visitor, 'message', { signal: AbortSignal.timeout(30_000) });
    await Promise.all([received, publisher.publish(`channel:${step}`, 'hello')]);
  } finally {
    visitor.disconnect();
  }
}

async function putByHttp(port: number, step: number): Promise<void> {
  const url = `http://${host}:${port}/kv/page${step}/body?ttl=${ttlSeconds * 1_000}`;
  const response = await fetch(url, { method: 'PUT', body: session, headers: { connection: 'close' } });
  const text = await response.text();
  if (!response.ok) throw new Error(`HTTP ${response.status} ${text}`);
}

/** Writes a hash that is large enough to be stored as a B+tree. */
async function writeLargeHash(client: Redis, step: number): Promise<void> {
  const fields = Array.from({ length: 500 }, (_, at) => [`item:${at}`, 'v'.repeat(400)]).flat();
  await client
    .multi()
    .hset(`cart:${step}`, ...fields)
    .expire(`cart:${step}`, ttlSeconds)
    .exec();
}
