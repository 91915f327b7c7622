/** Creates a region that consists of one real node. Multi-node regions are tested in the simulator. */

import assert from 'node:assert/strict';

import { formatAddress } from '../../src/program/address.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { runCommand } from './run-command.ts';

export async function startRegion(id: string, extraSettings: object = {}): Promise<TemporaryCluster> {
  const [port] = await findFreePorts(1);
  const settings = { nodes: [{ id, addr: `127.0.0.1:${port}` }], n: 1, r: 1, w: 1, ...extraSettings };
  return TemporaryCluster.create({ nodes: 1, settings });
}

/** Runs a CLI command against a region and returns its output, or its exit code and standard error if it fails. */
export async function runCli(region: TemporaryCluster, ...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand([...words, '--config', region.local.configPath]);
  return code === 0 ? stdout : `exit code ${code}: ${stderr}`;
}

/** Adds `us` as a region that replicates from `eu`. */
export async function linkRegions(eu: TemporaryCluster, us: TemporaryCluster): Promise<void> {
  const [node] = us.nodes;
  assert.ok(node !== undefined);
  const added = await runCli(eu, 'regions', 'add', 'us', formatAddress(node.address), '--here', 'eu');
  assert.match(added, /^us \(.*\) follows eu/);
}
