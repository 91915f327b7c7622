/**
 * Checks that no queue grows without bound, and no work is left over. The load of each node is checked during the whole run, and once more
 * after a quiet phase.
 *
 * While faults happen, the bounds come from `core/limits.ts` and the number of clients. In the quiet phase they are tight, so a single run
 * shows a timer, call or file that is never released.
 */

import { replicaLimits } from '../../replica/replica-limits.ts';
import { limits } from '../../core/limits.ts';
import { storageLimits } from '../../storage/storage-limits.ts';
import type { NodeLoad } from '../node-load.ts';
import type { Violation } from './broken-promise.ts';

const guarantee = 'nothing-piles-up';

/** The load of a node, or of the network, at one instant. */
export interface LoadSample {
  readonly node: string;
  readonly micros: number;
  readonly load: NodeLoad;
}

export interface LoadBounds {
  /** Clients, each with one request at a time. */
  readonly clients: number;
  /** Number of requests that nodes may still be executing for one client, which times out and moves on before the nodes do. */
  readonly requestsOfClient?: number;
  readonly nodes: number;
  /** Whether nodes run a Redis frontend and keep a cache. */
  readonly hasFrontends?: boolean;
}

/** Load that belongs to no single node. */
export interface NetworkLoad {
  readonly connections: number;
  /** Bytes of frames that partitions hold back. */
  readonly heldBytes: number;
  /** Events that wait in the scheduler. */
  readonly events: number;
}

/** Timers of an idle node: one for each background loop and for its clock, plus hinted-handoff timers for each member. */
const quietTimersMax = (nodes: number): number => 8 + 3 * nodes;
/** A Redis frontend watches the keys of its settings at their owners. Each watch is a call, with timers at both ends. */
const watchesMax = (nodes: number): number => 2 * nodes;
const timersOfWatch = 3;
/** Heartbeats and background comparisons. */
const quietCallsMax = (nodes: number): number => 4 * nodes;
/** Events other than timers: frames, timeouts of silent connections, disk operations, and events of the scenario itself. */
const quietEventsMax = (nodes: number): number => 20 + 4 * nodes * nodes;
/** Even an idle node may be writing a little when it is sampled, caused by a heartbeat or a new tombstone GC watermark. */
const quietLogBytesMax = 4_096;
/** Files other than segments: a lock, and a checkpoint while it is written. */
const filesBesideSegmentsMax = 8;
/** Work that waits for a paused process: three seconds of frames, timers and completions. */
const waitingMax = 5_000;
/** Replication continues after the client's reply, up to the request timeout, so one busy client causes many concurrent calls. */
const callsPerClient = 1_000;
/** Old requests may still be in flight when the next requests arrive. */
const requestsOfClientUsually = 4;

/** Finds bounds that were exceeded during a run. Only the maximum samples are needed. */
export function nothingPilesUp(evidence: {
  readonly samples: readonly LoadSample[];
  readonly bounds: LoadBounds;
}): Violation[] {
  const { clients, nodes, requestsOfClient = requestsOfClientUsually } = evidence.bounds;
  const requests = requestsOfClient * clients;
  const calls = Math.min(replicaLimits.peerRequestsInFlightMax * nodes, callsPerClient * clients);
  return judge(evidence.samples, 'during faults', {
    requests,
    calls,
    timers: quietTimersMax(nodes) + 2 * calls,
    waiting: waitingMax,
    hintBytes: limits.hintBytesMax,
    logBytes: storageLimits.logQueueBytesMax,
    segments: storageLimits.segmentsMax,
  });
}

/** Finds work that is left over after a quiet phase. */
export function nothingIsLeftOver(evidence: {
  readonly samples: readonly LoadSample[];
  readonly network: NetworkLoad;
  readonly bounds: LoadBounds;
}): Violation[] {
  const { samples, network, bounds } = evidence;
  const { nodes } = bounds;
  const watches = bounds.hasFrontends === true ? watchesMax(nodes) : 0;
  const broken = judge(samples, 'in the quiet phase', {
    requests: 0,
    calls: quietCallsMax(nodes) + watches,
    timers: quietTimersMax(nodes) + timersOfWatch * watches,
    waiting: 0,
    hintBytes: 0,
    logBytes: quietLogBytesMax,
    segments: storageLimits.segmentsMax,
  });
  const hold = (what: string, is: number, bound: number): void => {
    if (is <= bound) return;
    const message = `in the quiet phase there were ${is} ${what}; at most ${bound} are expected`;
    broken.push({ guarantee, key: undefined, message });
  };
  hold('connections', network.connections, (nodes * (nodes - 1)) / 2);
  hold('bytes held back by the network', network.heldBytes, 0);
  const timers = samples.reduce((sum, { load }) => sum + load.timers, 0);
  hold('events in the scheduler', network.events, timers + quietEventsMax(nodes));
  return broken;
}

function judge(
  samples: readonly LoadSample[],
  when: string,
  bounds: Omit<NodeLoad, 'openFiles'>,
): Violation[] {
  const broken: Violation[] = [];
  const told = new Set<string>();
  const hold = (sample: LoadSample, what: string, is: number, bound: number): void => {
    if (is <= bound || told.has(`${sample.node} ${what}`)) return;
    told.add(`${sample.node} ${what}`);
    const message = `${sample.node} had ${is} ${what} ${when}, at ${Math.round(sample.micros / 1_000)} ms; at most ${bound} are expected`;
    broken.push({ guarantee, key: undefined, message });
  };
  const greatestSegments = new Map<string, number>();
  for (const { node, load } of samples) {
    greatestSegments.set(node, Math.max(load.segments, greatestSegments.get(node) ?? 0));
  }
  for (const sample of samples) {
    const { load } = sample;
    hold(sample, 'client requests in flight', load.requests, bounds.requests);
    hold(sample, 'calls to peers in flight', load.calls, bounds.calls);
    hold(sample, 'timers', load.timers, bounds.timers);
    hold(sample, 'events waiting', load.waiting, bounds.waiting);
    hold(sample, 'bytes of hints', load.hintBytes, bounds.hintBytes);
    hold(sample, 'bytes waiting for the log', load.logBytes, bounds.logBytes);
    hold(sample, 'segments', load.segments, bounds.segments);
    // A segment that compaction has replaced stays open while it is read. If many are replaced at once, they
    // close one after the other.
    const segments = greatestSegments.get(sample.node) ?? 0;
    hold(sample, 'open files', load.openFiles, 2 * segments + filesBesideSegmentsMax);
  }
  return broken;
}
