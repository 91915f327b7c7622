/** The shapes of cluster that a load can run on. All have the default key groups, unless a variant sets others. */

import { findFreePortRange } from '../../src/server/local-cluster/free-ports.ts';
import type { RunningServer } from '../../test/support/servers/server-process.ts';
import { awaitSettled, groups, startVersion, type RunningStore } from '../suite/store-cluster.ts';
import { startDistantNodes } from './distant-nodes.ts';
import { startRegions } from './two-regions.ts';
import type { Variant } from './variants.ts';

/** Starts a variant's cluster, and waits until it has settled. */
export type Shape = (variant: Variant) => Promise<RunningServer>;

/** With regions, the keys under this prefix are active-active, or have their home in the other region. */
export const regionalPrefix = 'regional:';

export const shapes = {
  'three nodes': (variant) => startNodes(variant, 3),
  // As behind Sentinel, and as with the primary of other stores.
  'one of three nodes': async (variant) => {
    const server = await startNodes(variant, 3);
    return { ...server, urls: server.urls.slice(0, 1) };
  },
  'one node down': async (variant) => {
    const server = await startNodes(variant, 3);
    await server.cluster.kill(...server.cluster.ids.slice(2));
    return { ...server, urls: server.urls.slice(0, 1), pids: server.pids.slice(0, 2) };
  },
  'five nodes': (variant) => startNodes(variant, 5),
  '50 ms between nodes': ({ program, cluster }) =>
    startDistantNodes(program, { groups, ...cluster }).then(awaitSettled),
  workers: startWithWorkers,
  'two regions': withRegions('us'),
  'active-active': withRegions('any'),
} satisfies Record<string, Shape>;

export type ShapeName = keyof typeof shapes;

function startNodes({ program, cluster }: Variant, nodes: number): Promise<RunningStore> {
  return startVersion(program, { nodes, settings: { groups, ...cluster } }).then(awaitSettled);
}

function withRegions(home: 'us' | 'any'): Shape {
  return ({ program, cluster }) =>
    startRegions(program, regionalPrefix, home, { groups, ...cluster }).then(awaitSettled);
}

async function startWithWorkers(variant: Variant): Promise<RunningServer> {
  const [nodeCount, workers] = [3, 2];
  const firstPort = await findFreePortRange(nodeCount * (1 + workers));
  if (firstPort === undefined) throw new Error('no free ports for the workers');
  const nodes = Array.from({ length: nodeCount }, (_, index) => {
    const port = firstPort + index * (1 + workers);
    return { id: `n${index + 1}`, addr: `127.0.0.1:${port}`, peerAddr: `127.0.0.1:${port + 1}`, workers };
  });
  return await startNodes({ ...variant, cluster: { ...variant.cluster, nodes } }, nodeCount);
}
