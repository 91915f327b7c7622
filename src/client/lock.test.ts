import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect, StoreError, type Client, type Held } from './client.ts';

/** An in-memory store of one key, behind a network that loses requests and responses. Virtual time advances when all clients wait. */
class LockStore {
  nowMs = 1_000;
  /** Lost requests per thousand. */
  lost = 0;
  isDown = false;
  /** The node that accepts requests but never replies, and the node that got the last request. */
  hanging = '';
  asked = '';
  held: { readonly name: string; readonly tag: string; readonly endsAtMs: number } | undefined;
  readonly #timers = new Set<{ readonly atMs: number; readonly callback: () => void }>();
  #versions = 0;
  #seed: number;

  constructor(seed = 1) {
    this.#seed = seed;
  }

  client(): Client {
    return connect(['http://a', 'http://b'], {
      environment: {
        fetch: async (url, init) => {
          const { host, pathname } = new URL(url);
          const ended = neverReply(init);
          if (pathname === '/ready') return host === this.hanging ? await ended : new Response('{}');
          this.asked = host;
          return await (this.asked === this.hanging ? ended : Promise.race([this.#answer(init), ended]));
        },
        now: () => this.nowMs,
        after: (delayMs, callback) => this.#after(delayMs, callback),
        random: () => this.random(),
      },
    });
  }

  /** mulberry32 */
  random(): number {
    this.#seed = (this.#seed + 0x6d2b79f5) | 0;
    let mixed = Math.imul(this.#seed ^ (this.#seed >>> 15), 1 | this.#seed);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  }

  async sleep(delayMs: number): Promise<void> {
    await new Promise<void>((resolve) => this.#after(delayMs, resolve));
  }

  /** Lets time pass until the call has settled. */
  async until<Result>(call: Promise<Result>): Promise<Result> {
    let isSettled = false;
    const settle = (): void => void (isSettled = true);
    call.then(settle, settle);
    for (;;) {
      await new Promise(setImmediate);
      if (isSettled) return await call;
      const [next] = [...this.#timers].sort((left, right) => left.atMs - right.atMs);
      assert.ok(next !== undefined && this.nowMs < 1_000_000, 'the call never settles');
      this.#timers.delete(next);
      this.nowMs = Math.max(this.nowMs, next.atMs);
      next.callback();
    }
  }

  #after(delayMs: number, callback: () => void): () => void {
    const timer = { atMs: this.nowMs + Math.max(0, delayMs), callback };
    this.#timers.add(timer);
    return () => void this.#timers.delete(timer);
  }

  async #answer({ method, headers, body, signal }: RequestInit): Promise<Response> {
    await this.sleep(1 + this.random() * 5);
    const isLost = this.isDown || this.random() * 1_000 < this.lost;
    if (isLost && (this.isDown || this.random() < 0.5)) throw new TypeError('fetch failed');
    signal?.throwIfAborted();
    const answer = this.#carryOut(String(method), new Headers(headers), body as string | undefined);
    await this.sleep(1 + this.random() * 5);
    if (isLost) throw new TypeError('fetch failed');
    return answer;
  }

  #carryOut(method: string, headers: Headers, name: string | undefined): Response {
    if (this.held !== undefined && this.held.endsAtMs <= this.nowMs) this.held = undefined;
    const { held } = this;
    const tag = { 'X-Replicas-Answered': '2', ...(held === undefined ? {} : { ETag: held.tag }) };
    if (method === 'GET') {
      return new Response(held?.name ?? '', { status: held === undefined ? 404 : 200, headers: tag });
    }
    const match = headers.get('if-match');
    const isMet =
      match === null ? headers.get('if-none-match') === '*' && held === undefined : match === held?.tag;
    if (!isMet) return Response.json({ code: 'CONDITION_FAILED', outcome: 'not-applied' }, { status: 412 });
    const version = `"${Math.floor(this.nowMs)}-${++this.#versions}-n1.a"`;
    this.held = name === undefined ? undefined : { name, tag: version, endsAtMs: this.nowMs + ttlMs };
    return new Response(null, { status: 204, headers: { ETag: version } });
  }
}

async function neverReply({ signal }: RequestInit): Promise<never> {
  return await new Promise((_, reject) =>
    signal?.addEventListener('abort', () => reject(new TypeError('aborted'))),
  );
}

const ttlMs = 3_000;

test('the lock is held for as long as the work takes, and then released', async () => {
  const store = new LockStore();
  const fences: string[] = [];
  const work = async ({ fence, signal }: Held): Promise<string> => {
    fences.push(fence);
    await store.sleep(10 * ttlMs);
    assert.ok(!signal.aborted && store.held !== undefined);
    return 'done';
  };
  assert.equal(await store.until(store.client().lock('job', work, { ttlMs })), 'done');
  assert.equal(store.held, undefined);
  const failing = store.client().lock('job', ({ fence }) => {
    fences.push(fence);
    throw new RangeError('of the work');
  });
  await assert.rejects(store.until(failing), RangeError);
  assert.equal(store.held, undefined);
  assert.ok(String(fences[0]) < String(fences[1]), fences.join(' '));
});

test('a waiting client gets the lock after its release, or fails with LOCKED', async () => {
  const store = new LockStore();
  const order: string[] = [];
  const work = (name: string) => async (): Promise<void> => {
    order.push(`${name} begins`);
    await store.sleep(2_000);
    order.push(`${name} ends`);
  };
  const first = store.client().lock('job', work('first'), { ttlMs });
  await store.until(store.sleep(100));
  const hasty = store.client().lock('job', work('hasty'), { ttlMs, waitMs: 0 });
  const isLocked = (error: unknown): boolean =>
    error instanceof StoreError && error.code === 'LOCKED' && error.outcome === 'conflict';
  await assert.rejects(store.until(hasty), isLocked);
  const second = store.client().lock('job', work('second'), { ttlMs });
  await store.until(Promise.all([first, second]));
  assert.deepEqual(order, ['first begins', 'first ends', 'second begins', 'second ends']);
});

test('if the holder reaches no node, its signal aborts before the lock expires', async () => {
  const store = new LockStore();
  const work = async ({ signal }: Held): Promise<unknown> => {
    store.isDown = true;
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    assert.ok(store.nowMs < (store.held?.endsAtMs ?? 0));
    return signal.reason;
  };
  const reason = await store.until(store.client().lock('job', work, { ttlMs }));
  assert.ok(reason instanceof StoreError && reason.code === 'LOCK_LOST');
});

test('a node that hangs causes no lock to be lost while another node replies', async () => {
  const store = new LockStore();
  const db = store.client();
  await store.until(db.get('job'));
  store.hanging = store.asked;
  const work = async ({ signal }: Held): Promise<void> => {
    for (let node = 0; node < 4; node++) {
      assert.ok(!signal.aborted && store.held !== undefined, `after ${node} nodes`);
      await store.sleep(ttlMs);
      store.hanging = store.asked;
      await store.sleep(ttlMs);
    }
    assert.ok(!signal.aborted);
    store.hanging = store.asked;
  };
  await store.until(db.lock('job', work, { ttlMs }));
  assert.equal(store.held, undefined);
});

test('no work starts under a lock that expired before the node replied', async () => {
  const store = new LockStore();
  const work = (): void => assert.fail('another client may have the lock');
  // Each response takes at least two milliseconds.
  const locking = store.client().lock('job', work, { ttlMs: 2, waitMs: 50 });
  await assert.rejects(store.until(locking), { code: 'LOCK_LOST' });
});

test('a lock whose caller aborted during the write is released', async () => {
  const store = new LockStore();
  const ending = new AbortController();
  const work = (): void => assert.fail('nobody waits for this work');
  const locking = store.client().lock('job', work, { ttlMs: 30_000, signal: ending.signal });
  const refused = assert.rejects(locking, (reason) => reason === 'enough');
  const giveUp = async (): Promise<void> => {
    while (store.held === undefined) await store.sleep(0.1);
    ending.abort('enough');
  };
  await store.until(giveUp());
  await refused;
  await store.until(store.sleep(2_000));
  assert.equal(store.held, undefined);
});

test("the caller's signal aborts the wait, and is passed on to the work", async () => {
  const store = new LockStore();
  const ending = new AbortController();
  const { signal } = ending;
  const work = async (held: Held): Promise<unknown> => {
    await new Promise((resolve) => held.signal.addEventListener('abort', resolve));
    return held.signal.reason;
  };
  const first = store.client().lock('job', work, { ttlMs, signal });
  await store.until(store.sleep(100));
  const second = store.client().lock('job', work, { ttlMs, signal });
  await store.until(store.sleep(100));
  ending.abort('enough');
  assert.deepEqual(await store.until(Promise.allSettled([first, second])), [
    { status: 'fulfilled', value: 'enough' },
    { status: 'rejected', reason: 'enough' },
  ]);
});

test('however many requests and responses are lost, the lock has one holder at a time, and fencing tokens increase', async () => {
  let done = 0;
  for (let seed = 1; seed <= 20; seed++) {
    const store = new LockStore(seed);
    store.lost = 300;
    let holders = 0;
    let last = '';
    const work = async ({ fence, signal }: Held): Promise<void> => {
      assert.ok(fence > last, `seed ${seed}: ${fence} after ${last}`);
      last = fence;
      holders++;
      assert.equal(holders, 1, `seed ${seed}`);
      const leave = new Promise((resolve) => signal.addEventListener('abort', resolve));
      await Promise.race([store.sleep(store.random() * 2 * ttlMs), leave]);
      holders--;
      done++;
    };
    const clients = Array.from({ length: 4 }, async () => {
      await store.client().lock('job', work, { ttlMs, waitMs: 60_000 });
    });
    for (const { status, ...rest } of await store.until(Promise.allSettled(clients))) {
      const { reason } = rest as { readonly reason?: unknown };
      assert.ok(status === 'fulfilled' || reason instanceof StoreError, String(reason));
    }
  }
  assert.ok(done > 60, `only ${done} got the lock`);
});
