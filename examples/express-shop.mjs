// A shop that was written for Redis: sessions, a rate limiter, a cache, a job queue and pub/sub.
// docs/guides/migrating-from-redis.md moves it to a cluster.
//
//   npm install express express-session connect-redis express-rate-limit rate-limit-redis bullmq ioredis redis
//   SESSION_SECRET=change-me node express-shop.mjs
//   curl -c cookies -X PUT localhost:3000/cart/tea && curl -b cookies -X PUT localhost:3000/orders/1
import { once } from 'node:events';
import { Queue, Worker } from 'bullmq';
import { RedisStore as SessionStore } from 'connect-redis';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';
import { RedisStore as LimitStore } from 'rate-limit-redis';

import { nodeRedis, queueConnection, redis, subscriber } from './connections.mjs';

const queueOptions = { connection: queueConnection, prefix: 'shop' };
const orders = new Queue('orders', { ...queueOptions, defaultJobOptions: { attempts: 5, backoff: 1000 } });
const worker = new Worker('orders', ship, { ...queueOptions, concurrency: 8, maxStalledCount: 5 });

// A job may run twice, so shipping is idempotent.
async function ship({ data: { id, cart } }) {
  await redis.hsetnx('shipments', id, JSON.stringify(cart));
  await redis.publish('shipped', id);
}
await subscriber.on('message', (_channel, id) => console.log(`shipped ${id}`)).subscribe('shipped');

const app = express();
// The limiter has a connection of its own, so its scripts and the shop's other commands do not wait for each other.
const limiter = redis.duplicate();
const limits = new LimitStore({ prefix: 'rl:', sendCommand: (...args) => limiter.call(...args) });
app.use(rateLimit({ store: limits, windowMs: 60_000, limit: 10_000 }));
const sessions = new SessionStore({ client: nodeRedis });
app.use(
  session({ store: sessions, secret: process.env.SESSION_SECRET, resave: false, saveUninitialized: false }),
);

app.get('/products/:name', async ({ params: { name } }, response) => {
  const cached = await redis.get(`cache:${name}`);
  const page = cached ?? JSON.stringify({ name, renderedAt: Date.now() });
  if (cached === null) await redis.set(`cache:${name}`, page, 'EX', 3600);
  response.type('json').send(page);
});

app.put('/cart/:name', (request, response, next) => {
  request.session.cart = [...new Set(request.session.cart).add(request.params.name)];
  request.session.save((error) => (error ? next(error) : response.json(request.session.cart)));
});

app.get('/cart', (request, response) => response.json(request.session.cart ?? []));

// The client chooses the order's id, so that a repeated request adds no second job.
app.put('/orders/:id', async ({ params: { id }, session: { cart = [] } }, response) => {
  await orders.add('ship', { id, cart }, { jobId: `order-${id}`, delay: 1000 });
  response.status(202).json(cart);
});

app.get('/orders/:id', async ({ params: { id } }, response) => {
  response.json({ shipped: JSON.parse(await redis.hget('shipments', id)) });
});

const server = app.listen(process.env.PORT ?? 3000);
await once(process, 'SIGTERM');
server.close().closeAllConnections();
await worker.close();
process.exit();
