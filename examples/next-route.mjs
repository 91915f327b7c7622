/**
 * A Next.js route that accepts orders. Copy it to `app/api/orders/route.js`.
 *
 *   npx mini-dynamo dev                                  # three nodes, in another terminal
 *   npx next dev
 *   curl http://localhost:3000/api/orders -d '{"id":"7f3a","item":"apples"}'
 */
import { connect } from 'mini-dynamo';

const nodes = process.env.STORE ?? 'http://127.0.0.1:9001,http://127.0.0.1:9002,http://127.0.0.1:9003';
const db = connect(nodes.split(','), { keysAs: 'text' });

/** Places an order. The page generates the order id and reuses it when it retries, so the order is placed only once. */
export async function POST(request) {
  const { id, item } = await request.json();
  const stock = `stock/${item}`;
  const order = await db.once(`once/order/${id}`, [stock], (shop) => {
    const left = (shop.get(stock) ?? 0) - 1;
    if (left < 0) return undefined;
    shop.set(stock, left);
    return { item, left };
  });
  return order === undefined ? Response.json({ problem: 'sold out' }, { status: 409 }) : Response.json(order);
}

/** Returns an item's stock level. Example request: `/api/orders?item=apples`. */
export async function GET(request) {
  const found = await db.get(`stock/${new URL(request.url).searchParams.get('item')}`);
  return Response.json({ left: found?.value ?? 0 });
}
