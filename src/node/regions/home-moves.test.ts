import assert from 'node:assert/strict';
import { test } from 'node:test';

import { defaultTiming, type NodeId } from '../../core/config.ts';
import { HomeRegions } from '../../core/cluster/home-regions.ts';
import { latestLevel } from '../../core/cluster/cluster-level.ts';
import {
  createInitialRecord,
  withHomes,
  withRegions,
  type ClusterRecord,
} from '../../core/cluster/cluster-record.ts';
import { anyRegion, startTransfers } from '../../core/cluster/home-transfer.ts';
import type { PrefixHome } from '../../core/cluster/regions.ts';
import type { NodeStatus } from '../../protocol/messages.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { NodeClock } from '../peers/clock/node-clock.ts';
import { applyHomes, HomeMoves } from './home-moves.ts';

const ids = ['e1', 'e2', 'e3'] as NodeId[];
const members = ids.map((id) => ({ id, weight: 1, zone: '', address: '', clients: '' }));
const other = { name: 'us', founding: 7, nodes: [{ id: 'u1' as NodeId, address: '' }] };
const regions = { here: 'eu', home: 'eu', others: [other] };
const initialRecord = createInitialRecord(members, { partitions: 4, replicas: 3, level: latestLevel });
const met = withRegions(initialRecord, regions);
const giving = withHomes(met, startTransfers(regions, new Map([['session:', anyRegion]]), []));

interface Told {
  readonly conditions?: Partial<Record<string, Partial<NodeStatus>>>;
  readonly down?: readonly string[];
  readonly records?: readonly ClusterRecord[];
  readonly nowMs?: number;
  readonly isAwaitingBound?: boolean;
}

/** The home regions after the next stage of a move; undefined if none is due. */
function nextHomes(
  record: ClusterRecord,
  {
    conditions = {},
    down = [],
    records: clusterRecords = [],
    nowMs = 1_000,
    isAwaitingBound = false,
  }: Told = {},
): readonly PrefixHome[] | undefined {
  const moves = new HomeMoves({
    config: { quorum: { n: 3, r: 2, w: 2 }, timing: defaultTiming },
    regionPeers: { clusterRecords, clockAheadMs: 0, findAutoEdit: () => undefined },
    isUp: (id) => !down.includes(id),
    statusOf: (id) => ({ epoch: record.version, ...conditions[id] }) as NodeStatus,
    nodeClock: { nextMs: nowMs + 300, wallNow: nowMs, isAwaitingBound },
  });
  return moves.findAutoEdit(record)?.(record).regions?.homes;
}

test('a home region releases its keys only once enough replicas have finished their updates and stopped', () => {
  assert.equal(nextHomes(met), undefined);
  assert.equal(nextHomes(giving, { conditions: { e2: { isMovingHomes: true } } }), undefined);
  assert.equal(nextHomes(giving, { conditions: { e3: { epoch: 1 } } }), undefined);
  assert.equal(nextHomes(giving, { down: ['e2', 'e3'] }), undefined);
  const stopped = nextHomes(giving, { down: ['e3'] }) ?? [];
  assert.deepEqual([stopped[0]?.state, stopped[0]?.sinceMs], ['stopped', 0]);
  const open = nextHomes(withHomes(giving, stopped)) ?? [];
  assert.deepEqual([open[0]?.state, open[0]?.sinceMs], ['open', 1_301]);
});

test('a node that awaits its clock bound dates no move', () => {
  const stopped = withHomes(giving, nextHomes(giving) ?? assert.fail());
  assert.equal(nextHomes(stopped, { isAwaitingBound: true }), undefined);
});

test('the new home region takes over once the former has stopped, and its own clocks have reached that time', () => {
  const [entry] = giving.regions?.homes ?? [];
  assert.ok(entry);
  const here = withRegions(met, { ...regions, here: 'us' });
  const told = (state: PrefixHome['state'], sinceMs: number): Told => ({
    records: [withHomes(met, [{ ...entry, state, sinceMs }])],
  });
  for (const state of ['ending', 'stopped'] as const)
    assert.equal(nextHomes(here, told(state, 0)), undefined);
  assert.equal(nextHomes(here, told('open', 1_500)), undefined);
  assert.equal(nextHomes(here, told('open', 1_499))?.[0]?.state, 'open');
});

test('writes after a move get later timestamps than all earlier writes', () => {
  const [entry] = giving.regions?.homes ?? [];
  assert.ok(entry);
  const clock = new NodeClock({
    awaitSave: (save) => save,
    clock: new ManualClock(1_000),
    clockSkewMsMax: 500,
    boundAtStartMs: 0,
    saveBound: () => Promise.resolve(),
  });
  applyHomes(withHomes(met, [{ ...entry, sinceMs: 1_400 }]), new HomeRegions(), clock);
  assert.equal(clock.mint()?.wallMs, 1_401);
});
