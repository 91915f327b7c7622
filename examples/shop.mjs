/**
 * A shop: sessions, carts and stock. You can run any number of instances, on any number of machines.
 *
 *   npx mini-dynamo dev                                  # three nodes, in another terminal
 *   node shop.mjs
 *   curl -c jar -X POST 'http://127.0.0.1:3000/login?name=ada'
 *   curl -b jar -X POST 'http://127.0.0.1:3000/cart?item=apples&count=2'
 *   curl -b jar -X POST 'http://127.0.0.1:3000/order?id=1'
 */
import { randomUUID } from 'node:crypto';
import { createServer } from 'node:http';
import { connect, StoreError } from 'mini-dynamo';

const nodes = process.env.STORE ?? 'http://127.0.0.1:9001,http://127.0.0.1:9002,http://127.0.0.1:9003';
export const db = connect(nodes.split(','));
const dayMs = 24 * 60 * 60 * 1000;

const isConflict = (error) => error instanceof StoreError && error.outcome === 'conflict';

const items = ['apples', 'pears'];
// Create the initial stock on the first start. Later starts leave the stock unchanged.
for (const item of items) {
  await db.put(`stock/${item}`, 10, { ifAbsent: true }).catch((error) => {
    if (!isConflict(error)) throw error;
  });
}

const routes = {
  'POST /login': async (query, response) => {
    const session = randomUUID();
    await db.put(`session/${session}`, { name: query.get('name') }, { ttlMs: dayMs });
    response.setHeader('Set-Cookie', `session=${session}; HttpOnly; SameSite=Lax`);
    return { welcome: query.get('name') };
  },

  'GET /cart': async (_query, _response, session) => (await db.get(`cart/${session}`))?.value ?? {},

  // Sets the quantity instead of adding to it, so that a customer who clicks again after an error does not buy more.
  'POST /cart': async (query, _response, session) => {
    const [item, count] = [query.get('item') ?? '', Number(query.get('count'))];
    if (!items.includes(item) || !Number.isInteger(count) || count < 1) {
      return { problem: 'which item, and how many?' };
    }
    const set = (cart) => ({ ...cart, [item]: count });
    return (await db.update(`cart/${session}`, set, { ttlMs: 7 * dayMs })).value;
  },

  // Cart, stock and order change in one transaction, so nothing is lost if this process crashes. A customer who gets no reply retries with
  // the same id, and the order is placed only once.
  'POST /order': async (query, _response, session) => {
    const [order, cart] = [`order/${session}/${query.get('id') ?? randomUUID()}`, `cart/${session}`];
    const stock = items.map((item) => `stock/${item}`);
    const buy = (shop) => {
      const wanted = shop.get(cart);
      if (wanted === undefined) return { problem: 'the cart is empty' };
      const left = items.map((item, index) => shop.get(stock[index]) - (wanted[item] ?? 0));
      if (left.some((count) => count < 0)) return { problem: 'sold out' };
      left.forEach((count, index) => shop.set(stock[index], count));
      shop.delete(cart);
      return { ordered: wanted };
    };
    // The result is stored under the order id, and a retry with that id gets the stored result.
    return await db.once(order, [cart, ...stock], buy, { ttlMs: Infinity });
  },
};

export const server = createServer(async (request, response) => {
  try {
    const { pathname, searchParams } = new URL(request.url, 'http://shop');
    const route = routes[`${request.method} ${pathname}`];
    const session = /session=([\w-]+)/.exec(request.headers.cookie)?.[1];
    const isKnown = pathname === '/login' || (session !== undefined && (await db.has(`session/${session}`)));
    if (route === undefined) response.statusCode = 404;
    else if (!isKnown) response.statusCode = 401;
    const isFine = response.statusCode === 200;
    response.end(isFine ? `${JSON.stringify(await route(searchParams, response, session))}\n` : '');
  } catch (error) {
    console.error(error);
    response.writeHead(isConflict(error) ? 409 : 503).end('please try again\n');
  }
}).listen(process.env.PORT ?? 3000);
