// Replaces connections.mjs, to connect express-shop.mjs to a cluster from `init` without a proxy. It needs ca.crt in the working directory,
// and a user and its token in REDIS_USERNAME and REDIS_PASSWORD. The timeouts and pings make the clients leave a frozen node.
import { readFileSync } from 'node:fs';
import { Redis } from 'ioredis';
import { createSentinel } from 'redis';

const sentinels = ['10.0.0.1', '10.0.0.2', '10.0.0.3'].map((host) => ({ host, port: 26379 }));
const login = { username: process.env.REDIS_USERNAME ?? 'app', password: process.env.REDIS_PASSWORD };
const tls = { ca: readFileSync('ca.crt') };

// ioredis
const options = {
  name: 'mymaster',
  sentinels,
  ...login,
  tls,
  sentinelTLS: tls,
  enableTLSForSentinelMode: true,
  connectTimeout: 1000,
  sentinelCommandTimeout: 1000,
  socketTimeout: 3000,
};
export const redis = new Redis({ ...options, commandTimeout: 10000 });
export const subscriber = new Redis(options);
setInterval(() => subscriber.ping().catch(() => {}), 1000);

// BullMQ: the `connection` of each Queue, Worker and QueueEvents. The last two block on a duplicate for up to ten seconds.
const queueOptions = { ...options, maxRetriesPerRequest: null };
export const queueConnection = new Redis(queueOptions);
queueConnection.duplicate = (changes) => new Redis({ ...queueOptions, ...changes, socketTimeout: 11000 });
setInterval(() => queueConnection.ping().catch(() => {}), 1000);

// node-redis
const socket = { tls: true, ...tls, connectTimeout: 1000, socketTimeout: 3000, reconnectStrategy: 100 };
export const nodeRedis = createSentinel({
  name: 'mymaster',
  sentinelRootNodes: sentinels,
  commandOptions: { timeout: 10000 },
  sentinelClientOptions: { socket, pingInterval: 1000 },
  nodeClientOptions: { socket, pingInterval: 1000, ...login },
});
await nodeRedis.on('error', (error) => console.error(String(error))).connect();
