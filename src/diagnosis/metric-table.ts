/**
 * The metrics of `/metrics`: the name, type and meaning of each metric, and where its value comes from.
 *
 * The help texts are their only full reference. The names are stable: dashboards and alerts depend on them.
 */

import type { LatencyHistogram } from '../core/latency/latency-histogram.ts';
import type { CacheStatus } from '../node/caches/caches-api.ts';
import type { RegionLag } from '../protocol/messages.ts';
import type { NodeApi } from '../node/node-api.ts';
import type { ReplyBudget } from '../serving/memory/reply-budget.ts';
import type { OperationCounts, Traffic } from '../serving/recent/traffic.ts';
import type { Finding } from '../api/traffic-schemas.ts';
import { twoPhaseReasons } from '../node/transactions/direct/choose-path.ts';

/** Statistics of the process and its machine. */
export interface ProcessStats {
  readonly version: string;
  readonly runtimeVersion: string;
  readonly startedWallMs: number;
  readonly cpuSeconds: number;
  /** The CPU use of the last few seconds; 1 is one core. */
  readonly recentCpu: number;
  readonly residentBytes: number;
  /** This process's share of the cgroup's memory limit, if there is one. */
  readonly memoryLimitBytes?: number | undefined;
  /** This process's share of the socket buffers that count toward that limit. */
  readonly socketBufferBytes?: number | undefined;
  readonly heapBytes: number;
  readonly externalBytes: number;
  /** The longest delay of the event loop in each second. */
  readonly eventLoopDelays: LatencyHistogram;
  /** Size and free space of the file system that holds the data directory; undefined if it cannot be queried. */
  readonly disk: { readonly sizeBytes: number; readonly freeBytes: number } | undefined;
  /** Open connections, including peer connections. */
  readonly connections: number;
  /** When the last cluster-wide backup that included this node finished. */
  readonly lastBackupWallMs?: number | undefined;
}

export interface MetricsSources {
  readonly node: NodeApi;
  readonly traffic: Traffic;
  readonly replyBudget: ReplyBudget;
  /** Counters of components outside the node object, such as the transport. */
  readonly componentCounters: Readonly<Record<string, number>>;
  /** When this node's peer certificate or its CA expires (wall-clock ms); undefined without TLS. */
  readonly certificateExpiresMs: number | undefined;
  /** When the certificate presented to clients, or its CA, expires (wall-clock ms); undefined without TLS. */
  readonly clientCertificateExpiresMs: number | undefined;
  /** Process statistics; undefined if they are not collected. */
  readonly process: ProcessStats | undefined;
  /** The diagnosis of the cluster; absent or empty if this node makes none. */
  readonly findings?: readonly Finding[];
}

/** A value with its labels. */
export type Sample = readonly [labels: Readonly<Record<string, string>>, value: number | LatencyHistogram];

export interface Metric {
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  /** The text of the `# HELP` line. */
  readonly help: string;
  /** Returns the metric's samples, or a single value without labels, or undefined to omit the metric. */
  readonly read: (sources: MetricsSources) => readonly Sample[] | number | LatencyHistogram | undefined;
}

const toSeconds = (ms: number | undefined): number | undefined => (ms === undefined ? undefined : ms / 1_000);

const requestMetrics: readonly Metric[] = [
  {
    name: 'mini_dynamo_requests_total',
    type: 'counter',
    help: 'Client requests received by this node, by API (redis or http) and operation.',
    read: ({ traffic }) => listOperations(traffic).map(([labels, { requests }]) => [labels, requests]),
  },
  {
    name: 'mini_dynamo_request_errors_total',
    type: 'counter',
    help: 'Client requests that got an error other than a conflict, by API, operation and fault (client or store).',
    read: ({ traffic }) =>
      listOperations(traffic).flatMap(([labels, { outcomes }]) => [
        [{ ...labels, fault: 'client' }, outcomes.rejected + outcomes['client-error']],
        [{ ...labels, fault: 'store' }, outcomes['store-error']],
      ]),
  },
  {
    name: 'mini_dynamo_request_conflicts_total',
    type: 'counter',
    help: 'Conditional HTTP writes whose condition did not hold, and transactions aborted by WATCH; by API and operation.',
    read: ({ traffic }) =>
      listOperations(traffic).map(([labels, { outcomes }]) => [labels, outcomes.conflict]),
  },
  {
    name: 'mini_dynamo_reply_budget_limit_bytes',
    type: 'gauge',
    help: 'Size of the memory budget for replies.',
    read: ({ replyBudget }) => replyBudget.limits.bytesMax,
  },
  {
    name: 'mini_dynamo_reply_budget_used_bytes',
    type: 'gauge',
    help: 'Memory reserved for replies that are being built or sent.',
    read: ({ replyBudget }) => replyBudget.reservedBytes,
  },
  {
    name: 'mini_dynamo_reply_budget_waiting',
    type: 'gauge',
    help: 'Requests waiting for reply memory.',
    read: ({ replyBudget }) => replyBudget.waiterCount,
  },
  {
    name: 'mini_dynamo_reply_budget_waits_total',
    type: 'counter',
    help: 'Requests that had to wait for reply memory.',
    read: ({ replyBudget }) => replyBudget.waitCount,
  },
  {
    name: 'mini_dynamo_reply_budget_refusals_total',
    type: 'counter',
    help: 'Requests refused because no reply memory became free in time.',
    read: ({ replyBudget }) => replyBudget.refusalCount,
  },
];

const loadMetrics: readonly Metric[] = [
  {
    name: 'mini_dynamo_request_duration_seconds',
    type: 'histogram',
    help: 'Latency of client requests by outcome and operation (read, write or change; a change is an atomic update). All changes are measured, but only about 1 in 7 reads and writes.',
    read: ({ node }) =>
      Object.entries(node.durations).flatMap(([operation, outcomes]) =>
        Object.entries(outcomes).map(([outcome, durations]) => [{ operation, outcome }, durations] as const),
      ),
  },
  {
    name: 'mini_dynamo_quorum_misses_total',
    type: 'counter',
    help: 'Client requests that did not reach their quorum in time, by operation.',
    read: (sources) => [
      [{ operation: 'read' }, sumCounters(sources, 'gets.unavailable')],
      [{ operation: 'write' }, sumCounters(sources, 'puts.unknown')],
      [{ operation: 'change' }, sumCounters(sources, 'changes.unavailable')],
    ],
  },
  {
    name: 'mini_dynamo_overload_refusals_total',
    type: 'counter',
    help: 'Client requests refused by admission control because the node was overloaded.',
    read: (sources) => sumCounters(sources, 'admission.refused.late', 'admission.refused.full'),
  },
  {
    name: 'mini_dynamo_connection_backlog_seconds_total',
    type: 'counter',
    help: 'Time that Redis connections have spent at their limit while further commands waited, summed over connections.',
    read: ({ traffic }) => toSeconds(traffic.clients.atLimitMs),
  },
  {
    name: 'mini_dynamo_admission_limit',
    type: 'gauge',
    help: 'Current limit on client requests in flight.',
    read: ({ node }) => node.admission().limit,
  },
  {
    name: 'mini_dynamo_admission_in_flight',
    type: 'gauge',
    help: 'Client requests in flight.',
    read: ({ node }) => node.admission().inFlight,
  },
  {
    name: 'mini_dynamo_admission_queued',
    type: 'gauge',
    help: 'Client requests queued for admission.',
    read: ({ node }) => node.admission().queued,
  },
  {
    name: 'mini_dynamo_admission_queue_age_seconds',
    type: 'gauge',
    help: 'How long the oldest queued request has waited.',
    read: ({ node }) => toSeconds(node.admission().oldestMs),
  },
  {
    name: 'mini_dynamo_admission_latency_seconds',
    type: 'gauge',
    help: 'Average latency of client requests in the latest admission control window.',
    read: ({ node }) => toSeconds(node.admission().averageMs),
  },
  {
    name: 'mini_dynamo_connections',
    type: 'gauge',
    help: 'Open connections that this node has accepted, from clients and peers.',
    read: ({ process }) => process?.connections,
  },
  {
    name: 'mini_dynamo_connections_dropped_total',
    type: 'counter',
    help: 'Connections rejected because the node was at its connection limit.',
    read: (sources) => sumCounters(sources, 'connections.dropped'),
  },
];

const replicationMetrics: readonly Metric[] = [
  {
    name: 'mini_dynamo_healthy',
    type: 'gauge',
    help: '1 if /health returns "ok", else 0.',
    read: ({ node }) => Number(node.health().ok),
  },
  {
    name: 'mini_dynamo_ready',
    type: 'gauge',
    help: '1 if a quorum is available for every key, else 0; by operation (read or write).',
    read: ({ node }) => {
      const { read, write } = node.readiness();
      return [
        [{ operation: 'read' }, Number(read)],
        [{ operation: 'write' }, Number(write)],
      ];
    },
  },
  {
    name: 'mini_dynamo_members',
    type: 'gauge',
    help: 'Members of the cluster, including this node.',
    read: ({ node }) => node.peers().length + 1,
  },
  {
    name: 'mini_dynamo_peers_up',
    type: 'gauge',
    help: 'Other members that this node considers up.',
    read: ({ node }) => node.peers().filter(({ up }) => up).length,
  },
  {
    name: 'mini_dynamo_limping',
    type: 'gauge',
    help: '1 if this node has stepped down because it replies late, else 0.',
    read: ({ node }) => Number(node.master.limpingMembers.includes(node.id)),
  },
  {
    name: 'mini_dynamo_finding',
    type: 'gauge',
    help: '1 for each finding of "mini-dynamo status", by kind, member at fault, and peer at the other end of a link.',
    read: ({ findings = [] }) => {
      // Keys never become labels, so the findings of one kind about several keys are one sample.
      const labels = findings.map(({ kind, node = '', peer = '' }) => ({ kind, member: node, peer }));
      return Array.from(new Map(labels.map((each) => [JSON.stringify(each), each])).values(), (each) => [
        each,
        1,
      ]);
    },
  },
  {
    name: 'mini_dynamo_hints',
    type: 'gauge',
    help: 'Hints stored on this node, by target node; targets with no hints are omitted.',
    read: ({ node }) => node.hints().targets.map(({ target, count }) => [{ target }, count]),
  },
  {
    name: 'mini_dynamo_hint_bytes',
    type: 'gauge',
    help: 'Bytes of stored hints, by target.',
    read: ({ node }) => node.hints().targets.map(({ target, bytes }) => [{ target }, bytes]),
  },
  {
    name: 'mini_dynamo_hint_age_seconds',
    type: 'gauge',
    help: 'Age of the oldest stored hint, by target.',
    read: ({ node }) =>
      node
        .hints()
        .oldest.map(({ target, wallMs }) => [{ target }, Math.max(0, node.wallNow() - wallMs) / 1_000]),
  },
  {
    name: 'mini_dynamo_owners_different',
    type: 'gauge',
    help: 'Other replicas that are out of sync with this node, not counting writes in flight.',
    read: ({ node }) => node.antiEntropy().peers.filter(({ lacksVersions }) => lacksVersions).length,
  },
  {
    name: 'mini_dynamo_unreadable_keys',
    type: 'gauge',
    help: 'Keys that are corrupt on this node and that no other replica could restore.',
    read: ({ node }) => node.antiEntropy().unreadable.length,
  },
  {
    name: 'mini_dynamo_floor_lag_seconds',
    type: 'gauge',
    help: "Age of the oldest tombstone GC watermark (floor) of any partition. For a partition with no floor yet, the node's uptime is used.",
    read: tombstoneFloorLagSeconds,
  },
  {
    name: 'mini_dynamo_messages_published_total',
    type: 'counter',
    help: 'Pub/sub messages published by clients of this node.',
    read: (sources) => sumCounters(sources, 'messages.published'),
  },
  {
    name: 'mini_dynamo_messages_delivered_total',
    type: 'counter',
    help: 'Pub/sub messages delivered to subscribers on this node.',
    read: (sources) => sumCounters(sources, 'messages.delivered'),
  },
  {
    name: 'mini_dynamo_subscribers_cut_off_total',
    type: 'counter',
    help: 'Subscribers disconnected for not reading their messages fast enough.',
    read: (sources) =>
      sumCounters(sources, 'redis.disconnected.messages_not_read', 'http.disconnected.messages_not_read'),
  },
  {
    name: 'mini_dynamo_key_queue_timeouts_total',
    type: 'counter',
    help: 'Requests that timed out while queued behind other updates of the same key or key group.',
    read: (sources) => sumCounters(sources, 'key-queue.timeouts'),
  },
  {
    name: 'mini_dynamo_forwarded_updates_total',
    type: 'counter',
    help: 'Atomic updates that this worker forwarded to the worker of its node that is a replica, and that were answered.',
    read: (sources) => sumCounters(sources, 'workers.forwarded'),
  },
  {
    name: 'mini_dynamo_agreement_rounds_total',
    type: 'counter',
    help: 'Paxos rounds coordinated by this node that needed a prepare phase.',
    read: (sources) => sumCounters(sources, 'agreement.rounds'),
  },
  {
    name: 'mini_dynamo_agreement_claims_refused_total',
    type: 'counter',
    help: 'Paxos rounds that failed because too few replicas replied with a promise in time.',
    read: (sources) => sumCounters(sources, 'agreement.claims-refused'),
  },
  {
    name: 'mini_dynamo_transaction_paths_total',
    type: 'counter',
    help: 'Attempts to commit a transaction through this node: directly, or else by the reason for taking two phases.',
    read: (sources) =>
      ['direct', ...twoPhaseReasons].map((path) => [{ path }, sumCounters(sources, `commit-path.${path}`)]),
  },
  {
    name: 'mini_dynamo_transaction_recoveries_total',
    type: 'counter',
    help: 'Direct commits of this node whose outcome it had to find out afterwards.',
    read: (sources) => sumCounters(sources, 'direct.recoveries'),
  },
  {
    name: 'mini_dynamo_peer_certificate_expires_timestamp_seconds',
    type: 'gauge',
    help: "When this node's peer certificate or its CA expires; absent without TLS.",
    read: ({ certificateExpiresMs }) => toSeconds(certificateExpiresMs),
  },
  {
    name: 'mini_dynamo_client_certificate_expires_timestamp_seconds',
    type: 'gauge',
    help: 'When the certificate presented to clients, or its CA, expires; absent without TLS.',
    read: ({ clientCertificateExpiresMs }) => toSeconds(clientCertificateExpiresMs),
  },
];

const regionMetrics: readonly Metric[] = [
  {
    name: 'mini_dynamo_region_reached',
    type: 'gauge',
    help: '1 if replication with the other region is working, else 0; absent in a single-region cluster.',
    read: ({ node }) =>
      node.members.regions
        .status()
        .map(({ name, up, problem }) => [{ region: name }, Number(up.length > 0 && problem === '')]),
  },
  {
    name: 'mini_dynamo_region_behind_seconds',
    type: 'gauge',
    help: 'Upper bound on the replication lag of each region; +Inf during its initial sync.',
    read: ({ node }) => regionLags(node).map(([region, { ms }]) => [{ region }, ms / 1_000]),
  },
  {
    name: 'mini_dynamo_region_behind_partitions',
    type: 'gauge',
    help: 'Partitions whose replication lag is more than a few seconds, by region.',
    read: ({ node }) => regionLags(node).map(([region, { partitions }]) => [{ region }, partitions]),
  },
];

const machineMetrics: readonly Metric[] = [
  {
    name: 'mini_dynamo_log_commit_duration_seconds',
    type: 'histogram',
    help: 'Time to write a batch to the log, including the fsync if durability is "always".',
    read: ({ node }) => node.storage().commits,
  },
  {
    name: 'mini_dynamo_data_bytes',
    type: 'gauge',
    help: "Disk space used by this node's log and snapshot.",
    read: ({ node }) => node.storage().logBytes + node.storage().snapshotBytes,
  },
  {
    name: 'mini_dynamo_last_backup_timestamp_seconds',
    type: 'gauge',
    help: 'When the last cluster-wide backup finished; 0 if no backup has included this node.',
    read: ({ process }) => process && toSeconds(process.lastBackupWallMs ?? 0),
  },
  {
    name: 'mini_dynamo_cache_limit_bytes',
    type: 'gauge',
    help: 'Size limit for the keys and values of each cache, by key prefix; all nodes report the same value.',
    read: ({ node }) => cacheStatuses(node).map(({ prefix, bytes }) => [{ prefix }, bytes]),
  },
  {
    name: 'mini_dynamo_cache_used_bytes',
    type: 'gauge',
    help: 'Cluster-wide size of each cache, counting each key once; all nodes report the same value.',
    read: ({ node }) =>
      cacheStatuses(node).flatMap(({ prefix, usedBytes }) =>
        usedBytes === undefined ? [] : [[{ prefix }, usedBytes] as const],
      ),
  },
  {
    name: 'mini_dynamo_evicted_keys_total',
    type: 'counter',
    help: 'Keys evicted from caches; each eviction is counted on only one node.',
    read: ({ node }) => node.caches?.status().localEvictedKeys ?? 0,
  },
  {
    name: 'mini_dynamo_disk_free_bytes',
    type: 'gauge',
    help: 'Free space on the file system that holds the data directory, including the space of the history.',
    read: ({ node, process }) => process?.disk && process.disk.freeBytes + node.storage().sharedHistoryBytes,
  },
  {
    name: 'mini_dynamo_history_seconds',
    type: 'gauge',
    help: 'How far back the history for restore --as-of reaches on this node.',
    read: ({ node }) =>
      Math.max(0, node.timestampNow() - (node.storage().historyStartMs ?? Infinity)) / 1_000,
  },
  {
    name: 'mini_dynamo_history_bytes',
    type: 'gauge',
    help: 'Size of the files that are kept only for the history.',
    read: ({ node }) => node.storage().historyBytes,
  },
  {
    name: 'mini_dynamo_disk_size_bytes',
    type: 'gauge',
    help: 'Size of the file system that holds the data directory.',
    read: ({ process }) => process?.disk?.sizeBytes,
  },
  {
    name: 'mini_dynamo_event_loop_delay_seconds',
    type: 'histogram',
    help: 'The longest delay of the event loop in each second.',
    read: ({ process }) => process?.eventLoopDelays,
  },
  {
    name: 'mini_dynamo_build_info',
    type: 'gauge',
    help: 'Always 1; the labels give the mini-dynamo and Node.js versions.',
    read: ({ process }) =>
      process === undefined
        ? undefined
        : [[{ version: process.version, node_version: process.runtimeVersion }, 1]],
  },
  {
    name: 'process_resident_memory_bytes',
    type: 'gauge',
    help: 'Resident memory size of the process.',
    read: ({ process }) => process?.residentBytes,
  },
  {
    name: 'mini_dynamo_memory_limit_bytes',
    type: 'gauge',
    help: "The cgroup's memory limit, divided by the number of workers. Absent without a limit.",
    read: ({ process }) => process?.memoryLimitBytes,
  },
  {
    name: 'mini_dynamo_socket_buffer_bytes',
    type: 'gauge',
    help: "The cgroup's socket buffers, divided by the number of workers. Absent unless they count toward a memory limit.",
    read: ({ process }) => process?.socketBufferBytes,
  },
  {
    name: 'nodejs_heap_size_used_bytes',
    type: 'gauge',
    help: 'Used size of the JavaScript heap.',
    read: ({ process }) => process?.heapBytes,
  },
  {
    name: 'nodejs_external_memory_bytes',
    type: 'gauge',
    help: 'Memory outside the JavaScript heap, such as the index of all keys.',
    read: ({ process }) => process?.externalBytes,
  },
  {
    name: 'process_cpu_seconds_total',
    type: 'counter',
    help: 'CPU time used.',
    read: ({ process }) => process?.cpuSeconds,
  },
  {
    name: 'process_start_time_seconds',
    type: 'gauge',
    help: 'When the process started, in Unix time.',
    read: ({ process }) => toSeconds(process?.startedWallMs),
  },
];

const eventsMetric: Metric = {
  name: 'mini_dynamo_events_total',
  type: 'counter',
  help: 'Internal events since startup, by name; an event appears after its first occurrence.',
  read: ({ node, componentCounters }) =>
    Object.entries({ ...componentCounters, ...node.counters() })
      .sort(([left], [right]) => (left < right ? -1 : 1))
      .map(([event, value]) => [{ event }, value]),
};

export const metrics: readonly Metric[] = [
  ...requestMetrics,
  ...loadMetrics,
  ...replicationMetrics,
  ...regionMetrics,
  ...machineMetrics,
  eventsMetric,
];

function listOperations({ operations }: Traffic): readonly (readonly [Sample[0], OperationCounts])[] {
  return Object.entries(operations).flatMap(([api, byName]) =>
    Array.from(byName, ([operation, counts]) => [{ api, operation }, counts] as const),
  );
}

/** The replication lag of each region for which a lag has been reported. */
function regionLags({ members }: NodeApi): readonly (readonly [region: string, lag: RegionLag])[] {
  const { here: localRegion = '' } = members.regions.regions ?? {};
  return members.regions
    .status()
    .flatMap(({ name, localLag, lag }) => [
      ...(localLag === undefined ? [] : [[localRegion, localLag] as const]),
      ...(lag === undefined ? [] : [[name, lag] as const]),
    ]);
}

function cacheStatuses(node: NodeApi): readonly CacheStatus[] {
  return node.caches?.status().caches ?? [];
}

function sumCounters({ node, componentCounters }: MetricsSources, ...names: readonly string[]): number {
  const counters = { ...componentCounters, ...node.counters() };
  return names.reduce((sum, name) => sum + (counters[name] ?? 0), 0);
}

function tombstoneFloorLagSeconds({ node, process }: MetricsSources): number | undefined {
  const tombstoneFloorsMs = node.floor().partitions.map(({ floorMs }) => floorMs || process?.startedWallMs);
  const knownFloorsMs = tombstoneFloorsMs.filter((floorMs) => floorMs !== undefined);
  return knownFloorsMs.length === 0
    ? undefined
    : Math.max(0, node.wallNow() - Math.min(...knownFloorsMs)) / 1_000;
}
