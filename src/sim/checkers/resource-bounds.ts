/**
 * Checks that no queue grows without bound and no resource leaks. The load of each node is sampled throughout the run, and once more after
 * a quiet phase (a period without faults or client requests).
 *
 * During faults, the bounds are derived from `core/limits.ts` and the number of clients. In the quiet phase they are tight, so a single run
 * reveals a timer, peer call or file that is never released.
 */

import { replicaLimits } from '../../node/base/replica-limits.ts';
import { limits } from '../../core/limits.ts';
import { storageLimits } from '../../storage/storage-limits.ts';
import type { NodeLoad } from '../node-load.ts';
import type { Violation } from './violation.ts';

const guarantee = 'nothing-piles-up';

/** The load of a node, or of the network, at one instant. */
export interface LoadSample {
  readonly node: string;
  readonly micros: number;
  readonly load: NodeLoad;
}

export interface LoadBounds {
  /** The number of clients. Each sends one request at a time. */
  readonly clientCount: number;
  /**
   * The maximum number of requests in flight per client. It exceeds one because nodes may still be executing a request after its client has
   * timed out and sent the next.
   */
  readonly requestsPerClient?: number;
  readonly nodeCount: number;
  /** Whether the nodes run a Redis frontend and have a cache. */
  readonly hasFrontends?: boolean;
}

/** Load measurements of the network and the scheduler, which belong to no single node. */
export interface NetworkLoad {
  readonly connections: number;
  /** The total size of the frames delayed by network partitions. */
  readonly heldBytes: number;
  /** The number of events pending in the scheduler. */
  readonly events: number;
}

/** Maximum timers on an idle node: one per background loop, one for its clock, and hinted-handoff timers for each member. */
const quietTimersMax = (nodeCount: number): number => 8 + 3 * nodeCount;
/**
 * Maximum watches on an idle node. A Redis frontend stores its settings in keys, and watches the replicas of those keys for changes. Each
 * watch is a pending peer call with timers on both nodes.
 */
const watchesMax = (nodeCount: number): number => 2 * nodeCount;
const timersPerWatch = 3;
/** Maximum peer calls in flight on an idle node: heartbeats and anti-entropy. */
const quietCallsMax = (nodeCount: number): number => 4 * nodeCount;
/**
 * Maximum pending events other than timers in an idle cluster: frames, connection timeouts, disk operations and the scenario's own events.
 */
const quietEventsMax = (nodeCount: number): number => 20 + 4 * nodeCount * nodeCount;
/** Maximum bytes queued for the log on an idle node. A heartbeat or a new floor may cause a small write. */
const quietLogBytesMax = 4_096;
/** Maximum open files other than segments, such as the lock file and a checkpoint being written. */
const nonSegmentFilesMax = 8;
/** Maximum events queued for a paused process: three seconds of frames, timers and I/O completions. */
const queuedEventsMax = 5_000;
/**
 * Maximum peer calls in flight per client. Replication continues after the reply, up to the request timeout, so one busy client causes many
 * concurrent calls.
 */
const callsPerClient = 1_000;
/** The default for `LoadBounds.requestsPerClient`. */
const defaultRequestsPerClient = 4;

/** Reports every bound that was exceeded during a run. `samples` needs to contain only the peak samples. */
export function checkLoadBounds(input: {
  readonly samples: readonly LoadSample[];
  readonly bounds: LoadBounds;
}): Violation[] {
  const { clientCount, nodeCount, requestsPerClient = defaultRequestsPerClient } = input.bounds;
  const requests = requestsPerClient * clientCount;
  const calls = Math.min(replicaLimits.peerRequestsInFlightMax * nodeCount, callsPerClient * clientCount);
  return checkSamples(input.samples, 'during faults', {
    requests,
    calls,
    timers: quietTimersMax(nodeCount) + 2 * calls,
    waiting: queuedEventsMax,
    hintBytes: limits.hintBytesMax,
    logBytes: storageLimits.logQueueBytesMax,
    segments: storageLimits.segmentsMax,
  });
}

/** Reports requests, timers and other resources that remain after a quiet phase. */
export function checkNoLeaks(input: {
  readonly samples: readonly LoadSample[];
  readonly network: NetworkLoad;
  readonly bounds: LoadBounds;
}): Violation[] {
  const { samples, network, bounds } = input;
  const { nodeCount } = bounds;
  const watchCount = bounds.hasFrontends === true ? watchesMax(nodeCount) : 0;
  const violations = checkSamples(samples, 'in the quiet phase', {
    requests: 0,
    calls: quietCallsMax(nodeCount) + watchCount,
    timers: quietTimersMax(nodeCount) + timersPerWatch * watchCount,
    waiting: 0,
    hintBytes: 0,
    logBytes: quietLogBytesMax,
    segments: storageLimits.segmentsMax,
  });
  const checkBound = (label: string, actual: number, bound: number): void => {
    if (actual <= bound) return;
    const message = `in the quiet phase there were ${actual} ${label}; expected at most ${bound}`;
    violations.push({ guarantee, key: undefined, message });
  };
  checkBound('connections', network.connections, (nodeCount * (nodeCount - 1)) / 2);
  checkBound('bytes held back by the network', network.heldBytes, 0);
  const timers = samples.reduce((sum, { load }) => sum + load.timers, 0);
  checkBound('events in the scheduler', network.events, timers + quietEventsMax(nodeCount));
  return violations;
}

function checkSamples(
  samples: readonly LoadSample[],
  phase: string,
  bounds: Omit<NodeLoad, 'openFiles'>,
): Violation[] {
  const violations: Violation[] = [];
  const reported = new Set<string>();
  const checkBound = (sample: LoadSample, label: string, actual: number, bound: number): void => {
    if (actual <= bound || reported.has(`${sample.node} ${label}`)) return;
    reported.add(`${sample.node} ${label}`);
    const message = `${sample.node} had ${actual} ${label} ${phase}, at ${Math.round(sample.micros / 1_000)} ms; expected at most ${bound}`;
    violations.push({ guarantee, key: undefined, message });
  };
  const peakSegments = new Map<string, number>();
  for (const { node, load } of samples) {
    peakSegments.set(node, Math.max(load.segments, peakSegments.get(node) ?? 0));
  }
  for (const sample of samples) {
    const { load } = sample;
    checkBound(sample, 'client requests in flight', load.requests, bounds.requests);
    checkBound(sample, 'calls to peers in flight', load.calls, bounds.calls);
    checkBound(sample, 'timers', load.timers, bounds.timers);
    checkBound(sample, 'events waiting', load.waiting, bounds.waiting);
    checkBound(sample, 'bytes of hints', load.hintBytes, bounds.hintBytes);
    checkBound(sample, 'bytes waiting for the log', load.logBytes, bounds.logBytes);
    checkBound(sample, 'segments', load.segments, bounds.segments);
    // A segment that compaction has replaced stays open while it is being read. If many are replaced together, they are closed one by one,
    // so the bound uses the peak segment count.
    const peakSegmentCount = peakSegments.get(sample.node) ?? 0;
    checkBound(sample, 'open files', load.openFiles, 2 * peakSegmentCount + nonSegmentFilesMax);
  }
  return violations;
}
