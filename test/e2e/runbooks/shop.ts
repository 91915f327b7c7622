/** Runs `examples/express-shop.mjs` unmodified, with customers who remember everything that it has acknowledged. */

import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import { eventually } from '../../support/wait.ts';
import { repositoryRoot } from '../run-command.ts';
import { applicationHost, enterApplicationMachine } from './migration-guide.ts';

const customerCount = 3;
/** Each visit lengthens the customers' pauses by this much until the next step, so that a slow machine does not get much more data. */
const slowdownMs = 50;

export class Shop {
  /** The working directory. `/run` is private to the test's namespaces. */
  readonly folder = '/run/shop/app';
  /** The cookie of each acknowledged cart, by the one product in it. */
  readonly #carts = new Map<string, string>();
  /** The acknowledged orders. An order's id is the name of its product. */
  readonly orders: string[] = [];
  #cachedPage: unknown;
  #visitCount = 0;
  #pauseMs = 0;
  #isVisited = true;
  #customers: readonly Promise<void>[] = [];
  #process: ChildProcess | undefined;
  #output = '';

  constructor() {
    const packages = join(repositoryRoot, 'node_modules');
    mkdirSync(join(this.folder, 'node_modules'), { recursive: true });
    symlinkSync(packages, join(this.folder, '../node_modules'));
    // The checkout's `redis` is Bee-Queue's version 3. Today's `redis` is `@redis/client` plus the commands of modules.
    symlinkSync(join(packages, '@redis/client'), join(this.folder, 'node_modules/redis'));
    copyFileSync(join(repositoryRoot, 'examples/express-shop.mjs'), join(this.folder, 'shop.mjs'));
  }

  /** Starts the shop with this source of `connections.mjs`. Customers keep coming from then on, also while the shop is stopped. */
  async start(connections: string, variables: Readonly<Record<string, string>>): Promise<void> {
    writeFileSync(join(this.folder, 'connections.mjs'), connections);
    const child = spawn('nsenter', [enterApplicationMachine, process.execPath, 'shop.mjs'], {
      cwd: this.folder,
      env: { ...variables, SESSION_SECRET: 'secret' },
    });
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => (this.#output += String(chunk)));
    this.#process = child;
    this.#cachedPage ??= await this.#read('/products/tea');
    if (this.#customers.length === 0)
      this.#customers = Array.from({ length: customerCount }, () => this.#keepVisiting());
  }

  async stop(): Promise<void> {
    assert.ok(this.#process?.kill('SIGTERM') === true, this.#output.slice(-3_000));
    assert.deepEqual(await once(this.#process, 'exit'), [0, null], this.#output.slice(-3_000));
  }

  async endTraffic(): Promise<void> {
    this.#isVisited = false;
    await Promise.all(this.#customers);
  }

  /** Waits until ten more orders have been placed, shipped and announced. */
  async waitForOrders(): Promise<void> {
    const { length } = this.orders;
    this.#pauseMs = 0;
    await eventually(async () => {
      const announced = this.orders.slice(length).filter((id) => this.#output.includes(`shipped ${id}\n`));
      assert.ok(announced.length >= 10, this.#output.slice(-3_000));
    });
  }

  /** Checks that the cached page and every cart so far are intact, and that every order so far is shipped. */
  async check(): Promise<void> {
    const [carts, orders] = [[...this.#carts], [...this.orders]];
    assert.deepEqual(await this.#read('/products/tea'), this.#cachedPage);
    for (const [product, cookie] of carts) assert.deepEqual(await this.#read('/cart', cookie), [product]);
    for (const id of orders)
      await eventually(async () => assert.deepEqual(await this.#read(`/orders/${id}`), { shipped: [id] }));
  }

  /** Rejects unless the status is a success. */
  async request(
    method: string,
    path: string,
    cookie = '',
  ): Promise<{ readonly body: unknown; readonly cookie: string }> {
    const response = await fetch(`http://${applicationHost}:3000${path}`, { method, headers: { cookie } });
    const text = await response.text();
    assert.ok(response.ok, `status ${response.status}: ${text}`);
    return { body: JSON.parse(text), cookie: response.headers.get('set-cookie')?.split(';')[0] ?? '' };
  }

  async #read(path: string, cookie?: string): Promise<unknown> {
    return (await eventually(() => this.request('GET', path, cookie))).body;
  }

  async #keepVisiting(): Promise<void> {
    while (this.#isVisited) {
      // A request that fails has promised nothing.
      await this.#visit(`p${this.#visitCount++}`).catch(() => undefined);
      await sleep((this.#pauseMs += slowdownMs));
    }
  }

  async #visit(product: string): Promise<void> {
    await this.request('GET', `/products/${product}`);
    const { cookie } = await this.request('PUT', `/cart/${product}`);
    this.#carts.set(product, cookie);
    await this.request('PUT', `/orders/${product}`, cookie);
    this.orders.push(product);
  }
}
