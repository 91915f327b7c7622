/** The Redis server of the differential tests. It has the version that the store reports, whichever Redis the machine has. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { startRedis } from '../servers/redis-process.ts';
import { pinnedRedisFolder } from '../../../scripts/test/environment.mjs';
import { missing } from '../skips.ts';
import { RawRedisClient } from './test-harness.ts';

const program = join(pinnedRedisFolder, 'redis-server');

/** The `skip` value for a test that needs that server. */
export function withoutReferenceRedis(): string | false {
  return !existsSync(program) && missing(`Redis 7.4 in ${pinnedRedisFolder}`);
}

/** Starts an empty server, which stops when the test ends, and connects to it. */
export async function connectToReferenceRedis(context: TestContext): Promise<RawRedisClient> {
  const redis = await startRedis(program);
  const client = new RawRedisClient(Number(redis.urls[0]?.port));
  context.after(() => {
    client.close();
    return redis.stop();
  });
  return client;
}
