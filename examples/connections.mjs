// The connections of express-shop.mjs to one URL. The migration guide changes REDIS_URL, and nothing else, to move to a cluster.
import { Redis } from 'ioredis';
import { createClient } from 'redis';

const url = process.env.REDIS_URL ?? 'redis://127.0.0.1:9001';

export const redis = new Redis(url);
export const subscriber = redis.duplicate();
export const queueConnection = new Redis(url, { maxRetriesPerRequest: null });
export const nodeRedis = createClient({ url, commandOptions: { timeout: 10000 } });
await nodeRedis.on('error', (error) => console.error(String(error))).connect();
