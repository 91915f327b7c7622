/** The Python rows of the application table in docs/guides/compatible-packages.md. The test compares results, and ignores times. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { applications } from '../applications/applications.ts';
import { runScenario } from '../applications/run-scenario.ts';
import { withoutReferenceRedis } from '../support/redis/reference-redis.ts';
import { unsupported, withoutLinux, withoutProgram } from '../support/skips.ts';
import { checkNamespaceSupport } from './faults/network-namespace.ts';

const skip = withoutLinux || withoutProgram('python3', 'ip', 'nft') || withoutReferenceRedis();

for (const name of ['django-cacheops', 'RQ', 'Dramatiq']) {
  test(`${name} has the same results as on Redis, also while a node is killed`, { skip }, async (context) => {
    const problem = checkNamespaceSupport();
    if (problem !== undefined) return context.skip(unsupported(problem));
    const application = applications.find((each) => each.name === name) ?? assert.fail();
    const { command } = await application.install();
    const expected = await runScenario({ command, server: 'redis', hasLongTimeouts: true });
    assert.ok(expected.isComplete && expected.results.length > 1, expected.log);
    for (const server of ['cluster', 'node killed'] as const) {
      const { isComplete, results, log } = await runScenario({ command, server, hasLongTimeouts: true });
      assert.ok(isComplete, `${server}: ${log}`);
      assert.deepEqual({ server, results }, { server, results: expected.results });
    }
  });
}
