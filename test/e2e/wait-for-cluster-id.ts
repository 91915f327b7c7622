import assert from 'node:assert/strict';

import { callRouteOrUndefined } from '../../src/program/api-client/typed-request.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import type { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

/** Waits until all nodes have stored the same cluster id, and returns it. The log is rate-limited, so it may not mention the id. */
export async function waitForClusterId({ nodes }: TemporaryCluster): Promise<string> {
  let ids: readonly (string | null | undefined)[] = [];
  const areEqual = async (): Promise<boolean> => {
    ids = await Promise.all(
      nodes.map(async ({ address }) => (await callRouteOrUndefined(address, 'GET /cluster'))?.cluster_id),
    );
    return ids.every((id) => typeof id === 'string' && id === ids[0]);
  };
  const hasAgreed = await waitUntil(areEqual, { timeoutMs: waitTimeoutMs });
  const replies = nodes.map(
    ({ id }, index) => `${id}: ${ids[index] === undefined ? 'no reply' : ids[index]}`,
  );
  assert.ok(hasAgreed, `the nodes did not agree on a cluster id (${replies.join(', ')})`);
  return String(ids[0]);
}
