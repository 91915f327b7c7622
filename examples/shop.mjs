/**
 * A shop: sign-up, carts, checkout, order history and a mail worker. You can run any number of instances, on any number of machines.
 * docs/guides/data-modelling.md explains its keys.
 *
 *   npx mini-dynamo dev                                  # three nodes, in another terminal
 *   node shop.mjs
 *   curl -X POST 'http://127.0.0.1:3000/signup?name=ada&email=ada@example.org'
 *   curl -c jar -X POST 'http://127.0.0.1:3000/login?name=ada'    # a real shop would check a password
 *   curl -b jar -X POST 'http://127.0.0.1:3000/cart?item=apples&count=2'
 *   curl -b jar -X POST 'http://127.0.0.1:3000/order?id=1'
 *   curl -b jar 'http://127.0.0.1:3000/orders'                    # add ?cursor=… for the next page
 */
import { randomUUID } from 'node:crypto';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, StoreError } from 'mini-dynamo';

const nodes = process.env.STORE ?? 'http://127.0.0.1:9001,http://127.0.0.1:9002,http://127.0.0.1:9003';
export const db = connect(nodes.split(','), { keysAs: 'text' });
const dayMs = 24 * 60 * 60 * 1000;

const isConflict = (error) => error instanceof StoreError && error.outcome === 'conflict';

const items = ['apples', 'pears'];
// Create the initial stock on the first start. Later starts leave the stock unchanged.
for (const item of items) {
  await db.put(`stock/${item}`, 10, { ifAbsent: true }).catch((error) => {
    if (!isConflict(error)) throw error;
  });
}
await db.command('XGROUP', 'CREATE', 'order-mails', 'senders', 0, 'MKSTREAM').catch((error) => {
  if (error.code !== 'BUSYGROUP') throw error;
});

const publicRoutes = {
  // The key `email/…` is a unique index: the transaction commits only if nobody has taken the address or the name meanwhile.
  'POST /signup': async (query) => {
    const [name, email] = [query.get('name') ?? '', query.get('email')?.toLowerCase() ?? ''];
    if (!/^\w{1,40}$/.test(name) || !email.includes('@')) return { problem: 'which name, and which email?' };
    const [account, index] = [`{${name}}account`, `email/${email}`];
    return await db.transact([account, index], (tx) => {
      if (tx.get(index) === name) return { welcome: name }; // a repeated request
      if (tx.get(index) !== undefined) return { problem: 'the email is taken' };
      if (tx.get(account) !== undefined) return { problem: 'the name is taken' };
      tx.set(account, { name, email });
      tx.set(index, name);
      return { welcome: name };
    });
  },

  'POST /login': async (query, _customer, response) => {
    const account = await db.get(`{${query.get('name')}}account`);
    if (account === undefined) return { problem: 'sign up first' };
    const session = randomUUID();
    await db.put(`session/${session}`, account.value, { ttlMs: dayMs });
    response.setHeader('Set-Cookie', `session=${session}; HttpOnly; SameSite=Lax`);
    return { welcome: account.value.name };
  },
};

const customerRoutes = {
  'GET /cart': async (_query, { name }) => (await db.get(`{${name}}cart`))?.value ?? {},

  // Sets the quantity instead of adding to it, so that a customer who clicks again after an error does not buy more.
  'POST /cart': async (query, { name }) => {
    const [item, count] = [query.get('item') ?? '', Number(query.get('count'))];
    if (!items.includes(item) || !Number.isInteger(count) || count < 1) {
      return { problem: 'which item, and how many?' };
    }
    const set = (cart) => ({ ...cart, [item]: count });
    return (await db.update(`{${name}}cart`, set, { ttlMs: 7 * dayMs })).value;
  },

  // Cart, stock, order, counter and mail change in one transaction, so nothing is lost if this process crashes. A customer who gets no
  // reply retries with the same id, and the order is placed only once.
  'POST /order': async (query, { name, email }) => {
    const id = query.get('id') ?? randomUUID();
    const [cart, order] = [`{${name}}cart`, `{${name}}order/${new Date().toISOString()}/${id}`];
    const stock = items.map((item) => `stock/${item}`);
    return await db.once(`{${name}}once/${id}`, [cart, order, ...stock], (tx) => {
      const wanted = tx.get(cart);
      if (wanted === undefined) return { problem: 'the cart is empty' };
      const left = items.map((item, index) => tx.get(stock[index]) - (wanted[item] ?? 0));
      if (left.some((count) => count < 0)) return { problem: 'sold out' };
      left.forEach((count, index) => tx.set(stock[index], count));
      tx.delete(cart);
      tx.set(order, { id, items: wanted });
      tx.add('orders-placed', 1);
      tx.command('XADD', 'order-mails', '*', 'mail', JSON.stringify({ to: email, order: id }));
      return { ordered: wanted };
    });
  },

  // An order's key starts with its time, so the reverse key order is newest first.
  'GET /orders': async (query, { name }) => {
    const page = await db.list({
      prefix: `{${name}}order/`,
      reverse: true,
      limit: 20,
      cursor: query.get('cursor'),
    });
    return { orders: page.entries.map(({ value }) => value), cursor: page.cursor };
  },
};

export const server = createServer(async (request, response) => {
  try {
    const { pathname, searchParams } = new URL(request.url, 'http://shop');
    const name = `${request.method} ${pathname}`;
    const route = publicRoutes[name] ?? customerRoutes[name];
    const session = /session=([\w-]+)/.exec(request.headers.cookie)?.[1];
    const customer = session && (await db.get(`session/${session}`))?.value;
    if (route === undefined) response.writeHead(404).end();
    else if (name in customerRoutes && customer === undefined) response.writeHead(401).end();
    else response.end(`${JSON.stringify(await route(searchParams, customer, response))}\n`);
  } catch (error) {
    console.error(error);
    response.writeHead(error.code === 'BAD_REQUEST' ? 400 : 503).end('please try again\n');
  }
}).listen(process.env.PORT ?? 3000);

/** Replace `send` with a call to your mail service. */
export const mailer = {
  send: async ({ to, order }) => console.log(`mail to ${to}: order ${order} is placed`),
};

/** Sends each mail at least once. A mail stays pending until it is acknowledged, so neither an error nor a crash loses it. */
async function sendMails(worker, signal) {
  const abandonedMs = 60_000;
  const read = async (from) => {
    const options = ['GROUP', 'senders', worker, 'COUNT', 10, 'BLOCK', abandonedMs];
    const streams = await db.command('XREADGROUP', ...options, 'STREAMS', 'order-mails', from, {
      block: true,
      signal,
    });
    return streams?.[0][1] ?? [];
  };
  while (!signal.aborted) {
    try {
      // Take over the mails of crashed workers, finish this worker's pending mails, and only then wait for new ones.
      await db.command('XAUTOCLAIM', 'order-mails', 'senders', worker, abandonedMs, 0, 'JUSTID');
      const pending = await read(0);
      for (const [id, [, mail]] of pending.length > 0 ? pending : await read('>')) {
        await mailer.send(JSON.parse(mail));
        await db.command('XACKDEL', 'order-mails', 'senders', 'IDS', 1, id);
      }
    } catch (error) {
      if (signal.aborted) return;
      console.error(error);
      await sleep(1000);
    }
  }
}

const closing = new AbortController();
server.on('close', () => closing.abort());
export const mailWorker = sendMails(randomUUID(), closing.signal);
