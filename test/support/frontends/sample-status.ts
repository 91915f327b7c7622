/** Makes a node report the status of a troubled cluster, with a distinct value in each field, for the tests of how a status is shown. */

import type { NodeId } from '../../../src/core/config.ts';
import type { KeyTrace } from '../../../src/node/operator/key-trace.ts';
import type { PeerStatus } from '../../../src/node/operator/status-api.ts';
import type { TestNode } from '../node/test-node.ts';

export const samplePeer: PeerStatus = {
  id: 'n2' as NodeId,
  up: true,
  suspect: false,
  latencyMs: 0.75,
  incarnation: 2,
  silentMs: 12,
  hintsPending: 4,
  events: {
    sinceMs: undefined,
    restartsLastMinute: 0,
    restartsLastTenMinutes: 0,
    outagesLastMinute: 0,
    reconnectionsLastMinute: 0,
  },
  wasBusy: false,
};

export function reportSampleStatus(node: TestNode): TestNode {
  node.hints = () => {
    const targets = [{ target: 'n2' as NodeId, count: 4, bytes: 400 }];
    const dropped = { cancelled: 1, stale: 0, refused: 0, skipped: 2, full: 3 };
    const oldest = [{ target: 'n2' as NodeId, wallMs: node.wallMs - 90_000 }];
    return { count: 4, bytes: 400, targets, oldest, written: 9, delivered: 5, ...dropped, lastError: '' };
  };
  node.floor = () => {
    const led = { partition: 5, floorMs: 1_000, leader: 'n1' as NodeId, reason: 'blocked by n3: down 4 h' };
    return {
      closedTimestampMs: 2_000,
      partitions: [led, { ...led, partition: 7, leader: 'n2' as NodeId, floorMs: 0, reason: '' }],
      straysRefused: 1,
      straysDropped: 2,
      blockingKeys: [],
      lateWritesRefused: 3,
      collectedKeys: 4,
      collectedBytes: 500,
    };
  };
  node.peers = () => [samplePeer];
  node.admission = () => {
    const latencies = { averageMs: 3.25, baselineMs: 1.5, targetMs: 20 };
    return { limit: 256, inFlight: 12, queued: 3, oldestMs: 4.5, ...latencies };
  };
  node.antiEntropy = () => sampleAntiEntropy;
  const storage = node.storage.bind(node);
  node.storage = () => ({ ...storage(), logBytes: 1_000, snapshotBytes: 0, logEntries: 10 });
  return node;
}

/** Replaces the node's maintenance by jobs that report their progress, and then wait for `work`. */
export function stubMaintenance({ operator }: TestNode): {
  work?: Promise<void>;
  readonly repaired: unknown[];
} {
  const state: ReturnType<typeof stubMaintenance> = { repaired: [] };
  operator.repair = async ({ partitions, onProgress }) => {
    state.repaired.push(partitions);
    const peer = { peer: 'n2' as NodeId, partitions: 1, error: '' };
    onProgress?.({ peers: [{ ...peer, state: 'running', fetched: 1, sent: 0 }] });
    await state.work;
    return { peers: [{ ...peer, state: 'done', fetched: 3, sent: 4 }] };
  };
  operator.scrub = async (onProgress) => {
    const report = { records: 12, bytes: 3_400, corrupt: 1, sumMismatches: 0 };
    onProgress?.({ ...report, records: 6 });
    await state.work;
    return report;
  };
  operator.compact = async () => await state.work;
  return state;
}

/** The trace of a key whose other owner is down, and whose copy was handed over. */
export async function traceWithPeerDown(node: TestNode, key: Uint8Array): Promise<KeyTrace> {
  const version = (await node.local.get(key))?.version;
  const arrival = { path: 'handoff', from: 'n3' as NodeId, atWallMs: node.wallMs - 1_500 } as const;
  const copy =
    version === undefined
      ? undefined
      : { fingerprint: version, valueBytes: version.value.length, arrival, siblings: [] };
  const hints = copy === undefined ? [] : [{ target: 'n2' as NodeId, copy }];
  const reply = { kind: 'key-trace', isAuthoritative: true, failure: undefined, copy, hints } as const;
  const down = { state: 'down', message: 'it cannot be reached', reply: undefined } as const;
  return {
    token: { high: 0x0000_00ab, low: 0xcdef_0123 },
    partition: 5,
    nodes: [
      { id: 'n1' as NodeId, role: 'owner', state: 'answered', message: '', reply },
      { id: 'n2' as NodeId, role: 'owner', ...down },
    ],
    newest: version,
    isInSync: false,
    wallMs: node.wallMs,
  };
}

const sampleAntiEntropy: ReturnType<TestNode['antiEntropy']> = {
  isEnabled: true,
  intervalMs: 1_000,
  authorityGap: { cause: 'lost', partitions: 2 },
  lastSession: {
    peer: 'n2' as NodeId,
    atWallMs: 1_700_000_000_500,
    elapsedMs: 3.4,
    compared: 86,
    fetched: 5,
    error: '',
  },
  peers: [
    {
      peer: 'n2' as NodeId,
      partitions: 86,
      unfinished: 1,
      ahead: 0,
      isEqual: false,
      lacksVersions: true,
      lastComparedMs: 12.3,
      rounds: 4,
      errors: 1,
      lastError: 'n2 has restarted',
      fetched: 9,
      refused: 0,
      sentBytes: 800,
      receivedBytes: 4_000,
      different: [{ partition: 17, state: 'unfinished', lastComparedMs: 12.3 }],
    },
  ],
  misplaced: {
    foreignPartitions: 1,
    foreignRecords: 6,
    strandedHints: 4,
    handedOver: 2,
    lastError: 'n3 is down',
  },
  unreadable: [
    {
      key: new TextEncoder().encode('rotten'),
      token: { high: 1, low: 2 },
      partition: 5,
      wallMs: 7,
      reason: 'no other owner has it intact',
    },
  ],
};
