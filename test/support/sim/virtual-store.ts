/** A stand-in for the `/kv` API of a cluster, for tests of the client library in virtual time. */

import assert from 'node:assert/strict';
import { setImmediate } from 'node:timers/promises';

import { connect, type Client, type ConnectOptions } from '../../../src/client/client.ts';
import { SimRandom } from '../../../src/sim/kernel/sim-random.ts';
import { createResponse } from './simulated-fetch.ts';

export class VirtualStore {
  nowMs = 0;
  readonly values = new Map<
    string,
    { readonly text: string; readonly tag: string; readonly endsAtMs: number }
  >();
  readonly requests: { readonly method: string; readonly url: URL; readonly atMs: number }[] = [];
  /** Delays a request by its round trip, or fails it by rejecting. */
  travel: (url: URL) => Promise<void> = () => this.sleep(5);
  /** By the millisecond in which they are due. */
  readonly #timers = new Map<number, Set<() => void>>();
  readonly #random: SimRandom;
  #versionCount = 0;

  constructor(seed = 1) {
    this.#random = new SimRandom(seed);
  }

  client(urls = ['http://a'], options: ConnectOptions = {}): Client {
    return connect(urls, {
      ...options,
      environment: {
        fetch: (url, init) => this.#fetch(new URL(url), init),
        now: () => this.nowMs,
        after: (delayMs, callback) => this.#after(delayMs, callback),
        random: () => this.#random.below(1_000_000) / 1_000_000,
      },
    });
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#after(delayMs, resolve));
  }

  /** Lets time pass until the call has settled. */
  async run<Result>(call: Promise<Result>): Promise<Result> {
    const settled = Promise.allSettled([call]);
    while ((await Promise.race([settled, setImmediate()])) === undefined) {
      this.nowMs = Math.min(...this.#timers.keys());
      assert.ok(this.nowMs < 1_000_000, 'the call never settles');
      for (const callback of this.#timers.get(this.nowMs) ?? []) callback();
      this.#timers.delete(this.nowMs);
    }
    return await call;
  }

  #after(delayMs: number, callback: () => void): () => void {
    const atMs = this.nowMs + Math.max(0, Math.ceil(delayMs));
    const callbacks = this.#timers.get(atMs) ?? new Set();
    this.#timers.set(atMs, callbacks.add(callback));
    return () => void callbacks.delete(callback);
  }

  async #fetch(url: URL, { method = '', headers, body, signal }: RequestInit): Promise<Response> {
    const text = typeof body === 'string' ? body : new TextDecoder().decode(body as Uint8Array | undefined);
    this.requests.push({ method, url, atMs: this.nowMs });
    await new Promise((resolve, reject) => {
      signal?.addEventListener('abort', () => reject(new Error('aborted')));
      this.travel(url).then(resolve, reject);
    });
    if (url.pathname === '/keys') return createResponse(204, {}, '');
    if (!url.pathname.startsWith('/kv/')) return createResponse(200, {}, '{"replies":[1],"delivered":0}');
    const key = decodeURIComponent(url.pathname.slice('/kv/'.length));
    if ((this.values.get(key)?.endsAtMs ?? 0) <= this.nowMs) this.values.delete(key);
    const stored = this.values.get(key);
    if (method === 'GET')
      return createResponse(
        stored ? 200 : 404,
        { 'X-Replicas-Answered': '2', ETag: stored?.tag ?? '' },
        stored?.text ?? '',
      );
    const { 'If-Match': ifMatch = stored?.tag, 'If-None-Match': ifNoneMatch } = headers as Record<
      string,
      string
    >;
    if (ifMatch !== stored?.tag || (ifNoneMatch === '*' && stored !== undefined))
      return createResponse(412, {}, '{"code":"CONDITION_FAILED"}');
    const tag = `"${this.nowMs}-${++this.#versionCount}-n1.a"`;
    if (body === undefined) this.values.delete(key);
    else
      this.values.set(key, {
        text,
        tag,
        endsAtMs: this.nowMs + Number(url.searchParams.get('ttl') ?? Infinity),
      });
    return createResponse(204, { ETag: tag }, '');
  }
}
