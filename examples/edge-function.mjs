/**
 * A rate limiter in an edge function, where raw TCP is unavailable. Each visitor may make 20 requests a minute, counted across all edge
 * locations. The module runs on Cloudflare Workers, Deno and Bun.
 *
 *   npx mini-dynamo dev                                  # three nodes, in another terminal
 *   deno serve --allow-net edge-function.mjs
 *   for i in $(seq 25); do curl http://127.0.0.1:8000; done
 */
import { connect, StoreError } from 'mini-dynamo';

const nodes = 'http://127.0.0.1:9001,http://127.0.0.1:9002,http://127.0.0.1:9003';
let db;

export default {
  async fetch(request, { STORE = nodes } = {}) {
    db ??= connect(STORE.split(','), { keysAs: 'text', timeoutMs: 1_000 });
    const visitor = request.headers.get('x-forwarded-for') ?? 'somebody';
    try {
      const limit = await db.limit(`requests/${visitor}`, { count: 20, perMs: 60_000 });
      if (limit.isAllowed) return new Response(`hello, ${limit.left} left\n`);
      const headers = { 'Retry-After': String(Math.ceil(limit.retryAfterMs / 1_000)) };
      return new Response('too many requests\n', { status: 429, headers });
    } catch (error) {
      // Fail open: while the store is unavailable, allow requests instead of rejecting every visitor.
      if (error instanceof StoreError) return new Response('hello\n');
      throw error;
    }
  },
};
