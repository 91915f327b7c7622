/** One real node and a browser for the tests of a suite, with a new console page for each test. */

import { after, afterEach, before, beforeEach } from 'node:test';
import { Redis } from 'ioredis';
import type { Browser } from 'playwright-core';
import { startCluster, type TestCluster } from '../../src/testing/test-cluster.ts';
import { openPage, startBrowser } from './browser.ts';
import { ConsoleSteps } from './console-steps.ts';
import { patientTiming } from './wait-timeout.ts';

export interface Visit {
  /** Its keys under `notes/` keep siblings. */
  readonly cluster: TestCluster;
  readonly redis: Redis;
  readonly user: ConsoleSteps;
}

/** Call it inside `describe`. It calls `onVisit` before each test. */
export function visitConsole(onVisit: (visit: Visit) => void): void {
  let cluster: TestCluster;
  let browser: Browser;
  let redis: Redis;
  let user: ConsoleSteps;
  before(async () => {
    cluster = await startCluster({ nodes: 1, settings: { siblings: ['notes/'], timing: patientTiming } });
    redis = new Redis(cluster.redisUrl('n1'));
    browser = await startBrowser();
  });
  after(async () => {
    redis?.disconnect();
    await browser?.close();
    await cluster?.close();
  });
  beforeEach(async () => {
    user = new ConsoleSteps(await openPage(browser, { viewport: { width: 1280, height: 900 } }));
    await user.page.goto(`${cluster.url('n1')}/ui`);
    onVisit({ cluster, redis, user });
  });
  afterEach(() => user.page.close());
}
