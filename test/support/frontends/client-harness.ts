/** The client library on both frontends of one real node, with key groups. A test can observe and lose its requests. */

import type { TestContext } from 'node:test';

import {
  connect,
  type Client,
  type ClientEnvironment,
  type ConnectOptions,
} from '../../../src/client/client.ts';
import { startCommandHarness, type CommandHarness } from './command-harness.ts';
import type { TestNode } from '../node/test-node.ts';

export interface ClientHarness extends CommandHarness {
  readonly db: Client;
}

export async function startClientHarness(
  test: TestContext,
  { node, ...config }: Parameters<typeof startCommandHarness>[2] & { readonly node?: TestNode } = {},
): Promise<ClientHarness> {
  const harness = await startCommandHarness(test, node, { groups: ['{}'], ...config });
  return { ...harness, db: connect(harness.url, { routeToReplicas: false }) };
}

/**
 * A client that calls `onResponse` with each request, such as `POST /keys`, once the node has replied. If that throws, the reply is lost.
 * The client starts at the first address.
 */
export function connectObserved(
  urls: string | readonly string[],
  onResponse: (request: string) => unknown,
  options: ConnectOptions = {},
): Client {
  const send: ClientEnvironment['fetch'] = async (url, init) => {
    const response = await fetch(url, init);
    await onResponse(`${init.method} ${new URL(url).pathname}`);
    init.signal?.throwIfAborted();
    return response;
  };
  return connectThrough(urls, send, options);
}

/** A client that uses `send` as its `fetch`. */
export function connectThrough(
  urls: string | readonly string[],
  send: ClientEnvironment['fetch'],
  options: ConnectOptions = {},
  now = (): number => performance.now(),
): Client {
  return connect(urls, {
    ...options,
    environment: {
      fetch: send,
      now,
      after: (delayMs, callback) => {
        const timer = setTimeout(callback, Math.max(0, Math.min(delayMs, 2 ** 31 - 1)));
        return () => clearTimeout(timer);
      },
      random: () => 0,
    },
  });
}

/** A client that loses the first reply to this request. */
export function connectLosing(url: string, lostRequest: string): Client {
  let isLost = false;
  return connectObserved(url, (request) => {
    if (isLost || request !== lostRequest) return;
    isLost = true;
    throw new TypeError('fetch failed');
  });
}

export async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const collected: Item[] = [];
  for await (const item of items) collected.push(item);
  return collected;
}
