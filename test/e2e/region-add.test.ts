/** `regions add` beside nodes that are not ready for it yet, on real nodes. */

import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';

import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { linkRegions } from './small-region.ts';

test('regions add waits for a node that is being rebuilt', async (context) => {
  // A node on an empty disk is not in sync until a request timeout has passed.
  const eu = await TemporaryCluster.create({
    nodes: 2,
    settings: { n: 2, timing: { requestTimeoutMs: 3_000 } },
  });
  const nodes = (await findFreePorts(2)).map((port, index) => ({
    id: `u${index + 1}`,
    addr: `127.0.0.1:${port}`,
  }));
  const us = await TemporaryCluster.create({ nodes: 2, settings: { nodes, n: 2 } });
  context.after(() => Promise.all([eu.remove(), us.remove()]));
  await Promise.all([eu.start(), us.start()]);
  await eu.client('n1').put('greeting', 'hello');
  await eu.kill('n2');
  await rm(join(eu.local.dataRoot, 'n2'), { recursive: true });
  await eu.launch('n2');
  await assert.doesNotReject(linkRegions(eu, us));
});
