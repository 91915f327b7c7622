/** The programs of `examples/`, unmodified, while nodes die. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import type { Server } from 'node:http';
import { registerHooks } from 'node:module';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { after, before, test, type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';

import { build, stop } from 'esbuild';

import { startCluster, type TestCluster } from '../../src/testing/test-cluster.ts';
import type { Client } from '../../src/client/client.ts';
import { until } from '../support/wait.ts';
import { withoutBrowser, openPage, startBrowser } from './browser.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

// An application imports the package; here the client replaces it, as one module that also runs in a browser.
const built = await mkdtemp(path.join(tmpdir(), 'examples-'));
const client = path.join(built, 'client/client.js');
const source = path.join(import.meta.dirname, '../../src/client/client.ts');
await writeFile(path.join(built, 'package.json'), '{"type":"module"}');
await build({ entryPoints: [source], outfile: client, bundle: true, format: 'esm', logLevel: 'warning' });
await stop();
registerHooks({
  resolve: (name, context, next) =>
    name === 'mini-dynamo' ? { url: pathToFileURL(client).href, shortCircuit: true } : next(name, context),
});

let cluster: TestCluster;
before(async () => {
  cluster = await startCluster({ settings: { groups: ['{}'] } });
  process.env['STORE'] = cluster.nodes.map((node) => cluster.url(node)).join();
  process.env['PORT'] = '0';
});
after(async () => {
  await cluster[Symbol.asyncDispose]();
  await rm(built, { recursive: true });
});

async function load<Example>(name: string): Promise<Example> {
  return (await import(new URL(`../../examples/${name}`, import.meta.url).href)) as Example;
}

async function addressOf(server: Server): Promise<string> {
  if (!server.listening) await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function close(server: Server): void {
  server.closeAllConnections();
  server.close();
}

/** Starts the shop as a process, which is killed once the store has answered so many requests of an order. */
async function startShop(context: TestContext, answersMax: number): Promise<string> {
  const shop = await readFile(new URL('../../examples/shop.mjs', import.meta.url), 'utf8');
  const program = `${shop.replace("'mini-dynamo'", JSON.stringify(pathToFileURL(client).href))}
    mailer.send = () => {};
    const [usualFetch, answers] = [fetch, { left: Infinity }];
    globalThis.fetch = (...request) => usualFetch(...request).finally(() => {
      if (--answers.left === 0) process.kill(process.pid, 'SIGKILL');
    });
    server.prependListener('request', () => (answers.left = ${answersMax}));
    server.on('listening', () => console.log(server.address().port));`;
  const child = spawn(process.execPath, ['--input-type=module', '--eval', program], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  context.after(() => child.kill());
  const port: unknown[] = await once(child.stdout, 'data', { signal: AbortSignal.timeout(waitTimeoutMs) });
  return `http://127.0.0.1:${Number.parseInt(String(port[0]))}`;
}

interface Shop {
  readonly db: Client;
  readonly server: Server;
  readonly mailer: { send: (mail: { readonly to: string; readonly order: string }) => unknown };
  readonly mailWorker: Promise<void>;
}

/** Sends a request as a customer would: again after each 503. */
async function askShop(method: string, url: string, session = ''): Promise<Response> {
  const signal = AbortSignal.timeout(waitTimeoutMs);
  for (;;) {
    const response = await fetch(url, { method, headers: { Cookie: session }, signal });
    if (response.status !== 503) return response;
  }
}

/** Returns the session cookie of a new customer. */
async function signUp(address: string, name: string): Promise<string> {
  await askShop('POST', `${address}/signup?name=${name}&email=${name}@example.org`);
  return (
    (await askShop('POST', `${address}/login?name=${name}`)).headers.get('set-cookie')?.split(';')[0] ?? ''
  );
}

test('the shop signs up, sells, lists and mails each order while a node dies, and never oversells', async () => {
  const { db, server, mailer, mailWorker } = await load<Shop>('shop.mjs');
  const mailed = new Set<string>();
  mailer.send = ({ to, order }) => mailed.add(`${to} ${order}`);
  const address = await addressOf(server);
  const ask = async (method: string, path: string, session?: string): Promise<Record<string, unknown>> =>
    (await (await askShop(method, address + path, session)).json()) as Record<string, unknown>;
  // The worker waits at the first replica of its stream.
  const ring = await fetch(`${cluster.url('n1')}/debug/ring?key=order-mails`);
  const victim = /"owners":\["(\w+)"/.exec(await ring.text())?.[1] ?? assert.fail('no replica is named');
  try {
    assert.equal((await fetch(`${address}/cart`)).status, 401);
    const rivals = await Promise.all(
      ['cy', 'di', 'ed'].map((name) => ask('POST', `/signup?name=${name}&email=a@b`)),
    );
    assert.equal(rivals.filter(({ problem }) => problem === 'the email is taken').length, 2);
    const [ada, bob] = [await signUp(address, 'ada'), await signUp(address, 'bob')];
    await ask('POST', '/cart?item=apples&count=6', bob);
    await db.update('stock/apples', () => 30);
    const ids = Array.from({ length: 25 }, (_, index) => String(index + 10));
    for (const id of ids) {
      await ask('POST', '/cart?item=apples&count=1', ada);
      // Ada sends each order twice.
      await Promise.all([ask('POST', `/order?id=${id}`, ada), id === '20' && cluster.kill(victim)]);
      assert.deepEqual(await ask('POST', `/order?id=${id}`, ada), { ordered: { apples: 1 } });
    }
    assert.deepEqual(await ask('POST', '/order', bob), { problem: 'sold out' });
    assert.deepEqual(await ask('GET', '/cart', bob), { apples: 6 });
    assert.deepEqual(
      [(await db.get('stock/apples'))?.value, (await db.get('orders-placed'))?.value],
      [5, 25],
    );
    const history = ids.toReversed().map((id) => ({ id, items: { apples: 1 } }));
    const { orders, cursor } = await ask('GET', '/orders', ada);
    assert.deepEqual(orders, history.slice(0, 20));
    assert.deepEqual(await ask('GET', `/orders?cursor=${String(cursor)}`, ada), {
      orders: history.slice(20),
    });
    await until(async () => (await db.command('XLEN', 'order-mails')) === 0);
    assert.deepEqual(mailed, new Set(ids.map((id) => `ada@example.org ${id}`)));
  } finally {
    close(server);
    await mailWorker;
    await cluster.start(victim);
  }
});

test('the shop creates an order once, even if it is killed at any of its requests to the store', async (context) => {
  const db = cluster.client();
  const lasting = await startShop(context, Infinity);
  const headers = { Cookie: await signUp(lasting, 'fay') };
  const post = async (url: string): Promise<unknown> =>
    await (await fetch(url, { method: 'POST', headers })).json();
  const pears = async (): Promise<number | undefined> => (await db.get<number>('stock/pears'))?.value;
  await db.update('stock/pears', () => 100);
  let orders = 0;
  for (let isKilled = true; isKilled;) {
    const order = `/order?id=${++orders}`;
    await post(`${lasting}/cart?item=pears&count=1`);
    const dying = await startShop(context, orders);
    isKilled = (await post(dying + order).catch(() => undefined)) === undefined;
    assert.deepEqual(await post(lasting + order), { ordered: { pears: 1 } }, `order ${orders}`);
    assert.equal(await pears(), 100 - orders);
  }
  assert.ok(orders > 2, 'it was killed before and after its change');
});

test('an edge function admits each visitor 20 times a minute, even when a node dies', async () => {
  interface Example {
    readonly default: { readonly fetch: (request: Request, env?: object) => Promise<Response> };
  }
  const { default: edge } = await load<Example>('edge-function.mjs');
  const visit = async (visitor: string): Promise<Response> => {
    const headers = { 'X-Forwarded-For': visitor };
    return await edge.fetch(new Request('http://shop/', { headers }), { STORE: process.env['STORE'] });
  };
  try {
    for (let visits = 0; visits < 10; visits++) assert.equal((await visit('ada')).status, 200);
    await cluster.kill('n2');
    let allowed = 10;
    // A minute may begin meanwhile, and some requests may go uncounted.
    let answer = await visit('ada');
    for (; answer.ok; answer = await visit('ada')) assert.ok(++allowed < 100, 'nobody is turned away');
    assert.ok(allowed >= 20, `only ${allowed} were let in`);
    assert.ok(Number(answer.headers.get('retry-after')) > 0);
    assert.equal((await visit('bob')).status, 200);
  } finally {
    await cluster.start('n2');
  }
});

test('a route of Next.js makes an order once, however often it is sent', async () => {
  interface Example {
    readonly POST: (request: Request) => Promise<Response>;
    readonly GET: (request: Request) => Promise<Response>;
  }
  const { POST, GET } = await load<Example>('next-route.mjs');
  await cluster.client().put('stock/plums', 1);
  const url = 'http://shop/api/orders';
  const order = async (id: string): Promise<readonly unknown[]> => {
    const answer = await POST(
      new Request(url, { method: 'POST', body: JSON.stringify({ id, item: 'plums' }) }),
    );
    return [answer.status, await answer.json()];
  };
  assert.deepEqual(await order('1'), [200, { item: 'plums', left: 0 }]);
  assert.deepEqual(await order('1'), [200, { item: 'plums', left: 0 }]);
  assert.deepEqual(await order('2'), [409, { problem: 'sold out' }]);
  assert.deepEqual(await (await GET(new Request(`${url}?item=plums`))).json(), { left: 0 });
});

test('a page in a browser shows keys as they change', { skip: withoutBrowser() }, async () => {
  const { server } = await load<{ readonly server: Server }>('live-page.mjs');
  const browser = await startBrowser();
  const db = cluster.client();
  try {
    await db.put('stock/figs', 3);
    const page = await openPage(browser);
    await page.goto(await addressOf(server));
    await page.getByText('figs: 3').waitFor();
    await db.put('stock/figs', 2);
    await page.getByText('figs: 2').waitFor();
    await db.put('stock/dates', 1);
    await page.getByText('dates: 1').waitFor();
    await db.delete('stock/figs');
    await page.getByText('figs: sold out').waitFor();
  } finally {
    await browser.close();
    close(server);
  }
});

test('the sum of all accounts is unchanged when a node dies', async () => {
  interface Example {
    readonly db: Client;
    readonly transfer: (from: string, to: string, amount: number) => Promise<number>;
  }
  const { db, transfer } = await load<Example>('accounts.mjs');
  // Groups begin soon after the first start.
  const hasGroups = (): Promise<boolean> =>
    transfer('ada', 'bob', 1).then(...([() => true, () => false] as const));
  await until(hasGroups);
  const transfers = Array.from({ length: 20 }, (_, index) => {
    const moved = index % 2 === 0 ? transfer('ada', 'bob', 5) : transfer('bob', 'cy', 5);
    return moved.catch(() => 0);
  });
  await cluster.kill('n2');
  await Promise.all(transfers);
  const names = ['ada', 'bob', 'cy'];
  const found = await db.getMany<number>(names.map((name) => `{bank}${name}`));
  // An account that took part in no transfer does not exist yet.
  const sum = found.reduce((total, { result, error }) => total + (error ? NaN : (result?.value ?? 100)), 0);
  await cluster.start('n2');
  assert.equal(sum, 300);
});

test('exactly one of several concurrent workers does a job, even when a node dies', async () => {
  interface Example {
    readonly db: Client;
    readonly reportOf: (month: string) => Promise<boolean>;
  }
  const { db, reportOf } = await load<Example>('monthly-report.mjs');
  await db.putMany([
    ['visits/2027-01-01', 3],
    ['visits/2027-01-31', 4],
  ]);
  const workers = Array.from({ length: 4 }, () => reportOf('2027-01'));
  await cluster.kill('n3');
  const written = (await Promise.all(workers)).filter(Boolean).length;
  assert.ok(written <= 1, `${written} have written it`);
  const report = await db.get<{ visits: number }>('report/2027-01');
  assert.equal(report?.value.visits, 7);
  await cluster.start('n3');
});

test('every mail of the queue is sent, also when a worker and a node die', async () => {
  interface Example {
    readonly open: () => Promise<void>;
    readonly addMail: (mail: object) => Promise<string>;
    readonly work: (
      name: string,
      send: (mail: { readonly to: number }) => unknown,
      signal: AbortSignal,
    ) => Promise<void>;
    readonly redis: { readonly disconnect: () => void; readonly xlen: (key: string) => Promise<number> };
  }
  process.env['TIMEOUT_MS'] = '1000';
  const { open, addMail, work, redis } = await load<Example>('mail-queue.mjs');
  // The nodes agree on the compatibility level soon after their start.
  const isOpen = (): Promise<boolean> => open().then(...([() => true, () => false] as const));
  await until(isOpen);
  const [sent, end, death] = [new Set<number>(), new AbortController(), new AbortController()];
  const dying = work('dying', () => new Promise(() => death.abort()), death.signal);
  const working = [1, 2].map((name) => work(`worker ${name}`, ({ to }) => sent.add(to), end.signal));
  try {
    for (let to = 0; to < 40; to++) {
      // When a node dies, it may be unknown whether the mail was enqueued. A duplicate does no harm here.
      const isAdded = (): Promise<boolean> => addMail({ to }).then(...([() => true, () => false] as const));
      await until(isAdded, `mail ${to} can't be added`);
      if (to === 20) await cluster.kill('n1');
    }
    const isEmpty = async (): Promise<boolean> =>
      sent.size === 40 && (await redis.xlen('mails').catch(() => -1)) === 0;
    await until(isEmpty, () => `${sent.size} are sent`);
  } finally {
    death.abort();
    end.abort();
    redis.disconnect();
  }
  await Promise.all(working);
  void dying;
  await cluster.start('n1');
});
