/** Provides `fetch`, time and randomness to the client library in a simulation. Node URLs are `http://n1`, `http://n2`, … */

import type { ClientEnvironment } from '../../../src/client/failover.ts';
import type { SimulatedCluster, SimulatedRead, SimulatedWrite } from '../../../src/sim/simulation-api.ts';

export function createEnvironment(cluster: SimulatedCluster): ClientEnvironment {
  return {
    fetch: async (url, init) => await handleFetch(cluster, new URL(url), init),
    now: () => cluster.nowMs,
    after: (delayMs, callback) => {
      let isActive = true;
      void cluster.sleep(delayMs).then(() => {
        if (isActive) callback();
      });
      return () => void (isActive = false);
    },
    random: () => cluster.random(),
  };
}

async function handleFetch(cluster: SimulatedCluster, url: URL, init: RequestInit): Promise<Response> {
  const { signal } = init;
  const aborted = new Promise<never>((_, reject) => {
    signal?.addEventListener('abort', () => reject(new Error('aborted')));
  });
  const client = cluster.client(url.hostname);
  const key = decodeURIComponent(url.pathname.slice('/kv/'.length));
  const context = new Headers(init.headers).get('x-causal-context')?.replaceAll('"', '');
  if (init.method === 'GET') return toReadResponse(await Promise.race([client.get(key), aborted]));
  const write =
    init.method === 'PUT'
      ? client.put(key, init.body as string, { context })
      : client.delete(key, { context });
  return toWriteResponse(await Promise.race([write, aborted]));
}

function toReadResponse({ kind, code, context, text }: SimulatedRead): Response {
  const headers = { 'Content-Type': 'text/plain', ETag: `"${context ?? ''}"` };
  if (kind === 'found') return createResponse(200, headers, text ?? '');
  if (kind === 'missing') return createResponse(404, { ...headers, 'X-Replicas-Answered': '2' }, '');
  if (kind === 'unavailable') return createResponse(503, headers, JSON.stringify({ code }));
  throw lostConnection(kind);
}

function toWriteResponse({ kind, code, context }: SimulatedWrite): Response {
  const headers = { ETag: `"${context ?? ''}"` };
  if (kind === 'stored') return createResponse(204, headers, '');
  if (kind === 'lost' || kind === 'not-sent') throw lostConnection(kind);
  const outcome = kind === 'unknown' ? 'unknown' : 'not-applied';
  return createResponse(503, headers, JSON.stringify({ code, outcome }));
}

/** Creates the error that Node's `fetch` throws when a connection is lost or refused. */
export function lostConnection(kind: 'lost' | 'not-sent'): TypeError {
  const code = kind === 'lost' ? 'UND_ERR_SOCKET' : 'ECONNREFUSED';
  return new TypeError('fetch failed', { cause: Object.assign(new Error(kind), { code }) });
}

/** Creates a stub `Response`. A real `Response` cannot be used in a simulation, because its streams need the event loop. */
export function createResponse(status: number, headers: Record<string, string>, text: string): Response {
  const body = new TextEncoder().encode(text);
  return {
    status,
    ok: status < 300,
    headers: new Headers(headers),
    arrayBuffer: () => Promise.resolve(body.buffer),
  } as unknown as Response;
}
