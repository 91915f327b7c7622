/** The HTTP and Redis frontends on one real node, so that Redis commands can also be sent over HTTP. */

import type { TestContext } from 'node:test';

import type { HttpFrontendConfig } from '../../../src/http/http-server.ts';
import { startRedisHarness } from '../redis/test-harness.ts';
import { startHarness } from './test-harness.ts';
import type { TestNode } from '../node/test-node.ts';

export interface CommandHarness {
  readonly node: TestNode;
  readonly url: string;
  readonly redisPort: number;
  /** Stops the HTTP frontend. */
  readonly stop: () => Promise<void>;
}

export async function startCommandHarness(
  test: TestContext,
  givenNode?: TestNode,
  config: Pick<HttpFrontendConfig, 'access' | 'replyBudget' | 'limits'> & {
    readonly valueBytesMax?: number;
    readonly groups?: readonly string[];
  } = {},
): Promise<CommandHarness> {
  const redis = await startRedisHarness(test, { ...config, ...(givenNode && { node: givenNode }) });
  const { node } = redis;
  const http = await startHarness(test, { ...config, node, redis: redis.frontend.gateway });
  return { node, url: `http://127.0.0.1:${http.port}`, redisPort: redis.port, stop: () => http.stop() };
}

/** Starts a harness, and mocks `fetch` until the test ends so that the web console's relative URLs resolve to the harness. */
export async function startConsoleHarness(test: TestContext): Promise<CommandHarness> {
  const harness = await startCommandHarness(test);
  const { fetch } = globalThis;
  test.mock.method(globalThis, 'fetch', (path: string, init: RequestInit) =>
    fetch(new URL(path, harness.url), init),
  );
  return harness;
}
