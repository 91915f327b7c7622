/**
 * Status routes for operators, load balancers and monitors: `/health`, `/ready`, `/metrics` and `/debug/*`.
 *
 * Routes inherited from this project's predecessor, a demo written in Go, keep their original names. Each route shows this node's own view
 * at the time of the request. Only `/debug/why`, `/spare` and the findings in `/metrics` query other members too.
 */

import type { NodeId } from '../../core/config.ts';
import { badRequest, StoreError } from '../../core/errors.ts';
import { limits } from '../../core/limits.ts';
import { countReplicas } from '../../core/cluster/replication-factor.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { FloorStatus } from '../../node/floor/floor-status.ts';
import type { StoreStatus } from '../../storage/store.ts';
import { cachesJson } from '../admin/cache-settings.ts';
import { scrubStatusJson } from '../admin/maintenance-routes.ts';
import type { Access } from '../../serving/access/access.ts';
import { digestUsers } from '../../serving/access/users-digest.ts';
import type { User } from '../../serving/access/users.ts';
import type { ReplyBudget } from '../../serving/memory/reply-budget.ts';
import type { RequestHistory } from '../../serving/recent/request-history.ts';
import { antiEntropyJson } from './anti-entropy-json.ts';
import { tasksJson } from './tasks-json.ts';
import { prefersJson } from '../connection/error-reply.ts';
import { decodeBase64, toKeyFields, checkKeyLength } from '../../values/json-key.ts';
import { percentDecode } from '../kv/key-path.ts';
import type { ProcessStats } from '../../diagnosis/metric-table.ts';
import { metricsContentType, renderMetrics } from '../../diagnosis/metrics-text.ts';
import { ringRoute } from '../admin/ring-route.ts';
import { json, route, type RouteResponse, type Route } from '../route.ts';
import { summarizeCollection } from '../../values/collection-summary.ts';
import { ScrapedFindings } from '../../diagnosis/scraped-findings.ts';
import type { Finding } from '../../api/traffic-schemas.ts';
import { whyJson } from './why-json.ts';
import { describeAtomicRisk } from '../../node/operator/atomic-availability.ts';
import type { FileSettings } from '../../api/debug-schemas.ts';

/** The paths of this node's data files, for `/debug/persist` and `/debug/hints`. */
export interface PersistencePaths {
  readonly log: string;
  readonly snapshot: string;
  readonly hints: string;
}

/** The TLS status of peer connections, for `/debug/peers`. */
export interface PeerTlsStatus {
  readonly mode: 'required' | 'optional';
  /** When this node's peer certificate or its CA expires (wall-clock ms). */
  readonly certificateExpiresMs: number;
  readonly isEncrypted: (peer: NodeId) => boolean;
}

/** The TLS status of client connections. */
export interface ClientTlsStatus {
  /** When the certificate presented to clients, or its CA, expires (wall-clock ms). */
  readonly certificateExpiresMs: number;
}

export interface StatusOptions {
  readonly node: NodeApi;
  readonly access: Pick<Access, 'users'>;
  readonly history: RequestHistory;
  readonly replyBudget: ReplyBudget;
  readonly paths: PersistencePaths;
  /** Returns the TLS status of peer connections; undefined if they do not use TLS. */
  readonly peerTls: (() => PeerTlsStatus) | undefined;
  /** The TLS status of client connections; undefined if they do not use TLS. */
  readonly clientTls: ClientTlsStatus | undefined;
  /** Counters of components outside the node object, such as the transport. */
  readonly componentCounters: () => Readonly<Record<string, number>>;
  /** Returns process statistics; undefined if they are not collected. */
  readonly processStats: (() => Promise<ProcessStats>) | undefined;
  /** Returns the paths of Redis's files in the data directory, if the cluster has no keys. */
  readonly listRedisFiles: () => Promise<readonly string[]>;
  /** What the node has read from its settings file, for `/debug/peers`. */
  readonly fileSettings?: FileSettings | undefined;
}

export function statusRoutes(
  options: StatusOptions,
  diagnose: (user: User | undefined, authorization: string | undefined) => Promise<readonly Finding[]>,
): readonly Route[] {
  const scrapedFindings = new ScrapedFindings(options.node);
  const { node, access, paths, peerTls, clientTls, componentCounters, processStats } = options;
  return [
    route('GET /health', 'none', ({ exchange }) => healthResponse(node, exchange.requestHeaders.accept)),
    route('GET /ready', 'none', ({ query }) => {
      const readiness =
        new URLSearchParams(query).get('keys') === 'most' ? readinessForMostKeys(node) : node.readiness();
      return json(readiness, readiness.ready ? 200 : 503);
    }),
    ringRoute(node),
    route('GET /spare', 'none', async () => {
      const { isSafe, isPossible, waitingFor, isLimping } = await node.operator.checkSafeToStop();
      return json(
        {
          spare: isSafe,
          possible: isPossible,
          waiting_for: waitingFor,
          warning: describeAtomicRisk(node.ring().quorum),
          ...(isLimping && { limping: true }),
        },
        isSafe ? 200 : 503,
      );
    }),
    route('GET /metrics', 'monitor', async ({ exchange: { user, requestHeaders } }) => {
      const [process, findings] = await Promise.all([
        processStats?.(),
        scrapedFindings.read(() => diagnose(user, requestHeaders.authorization)),
      ]);
      const body = renderMetrics({
        node,
        traffic: options.history.traffic,
        replyBudget: options.replyBudget,
        componentCounters: componentCounters(),
        certificateExpiresMs: peerTls?.().certificateExpiresMs,
        clientCertificateExpiresMs: clientTls?.certificateExpiresMs,
        process,
        findings,
      });
      return { type: metricsContentType, body };
    }),
    route('GET /debug/tasks', 'monitor', () => json({ tasks: tasksJson(node) })),
    route('GET /debug/load', 'monitor', () => json(loadJson(node))),
    route('GET /debug/hints', 'monitor', () => json(hintsJson(node, paths))),
    route('GET /debug/ae', 'monitor', ({ exchange }) =>
      json(antiEntropyJson(node.antiEntropy(), exchange.user)),
    ),
    route('GET /debug/floor', 'monitor', ({ exchange }) =>
      json(tombstoneFloorJson(node.floor(), exchange.user)),
    ),
    route('GET /debug/persist', 'monitor', async () =>
      json({
        ...persistenceJson(node.storage(), paths),
        history: historyJson(node),
        scrub: scrubStatusJson(node.operator.scrubStatus()),
        ...cachesJson(node),
        redis_files: await options.listRedisFiles(),
      }),
    ),
    route('GET /debug/why', 'admin', async ({ query }) => {
      const key = parseKeyQuery(query);
      if (key === undefined) throw new StoreError('MISSING_KEY', 'missing key; use /debug/why?key=…');
      const group = node.groupOf(key);
      const [trace, read] = await Promise.all([node.operator.traceKey(group ?? key), node.get({ key })]);
      const summary =
        read.kind === 'found' ? summarizeCollection(read.version, node.pagesOf(read)) : undefined;
      return json(whyJson(key, trace, { group, summary }));
    }),
    route('GET /debug/ring', 'monitor', ({ query }) => json(ringJson(node, parseKeyQuery(query)))),
    route('GET /debug/peers', 'monitor', ({ exchange }) =>
      json({
        ...peersJson(node, peerTls?.(), clientTls),
        settings: options.fileSettings,
        users_digest: access.users === undefined ? null : digestUsers(access.users, exchange.user),
      }),
    ),
  ];
}

/** Readiness by Sentinel's rule of health. `read` and `write` still refer to all keys. */
function readinessForMostKeys(node: NodeApi): ReturnType<NodeApi['readiness']> {
  const [readiness, problem] = [node.readiness(), node.master.unhealthyReason()];
  return { ...readiness, ready: problem === undefined, message: problem ?? readiness.message };
}

function healthResponse(node: NodeApi, accept: string | undefined): RouteResponse {
  const health = node.health();
  const status = health.ok ? 200 : 503;
  if (prefersJson(accept, false)) return json(health, status);
  return { status, body: health.ok ? 'ok' : `${health.code}: ${health.message}\n` };
}

/** Admission control statistics: the concurrency limit, latency, and how many client requests are in flight, queued or refused. */
export function loadJson(node: NodeApi): Record<string, unknown> {
  const { limit, inFlight, queued, oldestMs, averageMs, baselineMs, targetMs } = node.admission();
  const counters = node.counters();
  const counter = (name: string): number => counters[name] ?? 0;
  return {
    limit,
    in_flight: inFlight,
    queued,
    oldest_ms: roundMs(oldestMs),
    crowded: node.isSaturated,
    average_ms: roundMs(averageMs),
    usual_ms: roundMs(baselineMs),
    target_ms: roundMs(targetMs),
    queued_total: counter('admission.queued'),
    refused_late: counter('admission.refused.late'),
    refused_full: counter('admission.refused.full'),
    dropped: counter('admission.dropped'),
    expired: counter('requests.expired'),
  };
}

function hintsJson(node: NodeApi, paths: PersistencePaths): Record<string, unknown> {
  const { count, bytes, targets, written, delivered, refused, lastError, ...rest } = node.hints();
  return {
    count,
    bytes,
    targets: Object.fromEntries(targets.map((hint) => [hint.target, hint.count])),
    target_bytes: Object.fromEntries(targets.map((hint) => [hint.target, hint.bytes])),
    wal: paths.hints,
    written,
    delivered,
    refused,
    cancelled: rest.cancelled,
    stale: rest.stale,
    left_out: rest.skipped,
    full: rest.full,
    bytes_max: limits.hintBytesMax,
    target_bytes_max: limits.hintBytesPerTargetMax,
    last_error: lastError,
  };
}

function historyJson(node: NodeApi): Record<string, unknown> {
  const { historyStartMs, historyBytes } = node.storage();
  return { start_ms: historyStartMs ?? null, now_ms: Math.ceil(node.timestampNow()), bytes: historyBytes };
}

function persistenceJson(status: StoreStatus, paths: PersistencePaths): Record<string, unknown> {
  return {
    kv_snapshot: paths.snapshot,
    kv_wal: paths.log,
    // Snapshots are triggered by log growth, not by a timer, so the interval is always 0.
    snapshot_tick: 0,
    wal_bytes: status.logBytes,
    wal_ops: status.logEntries,
    engine: 'log',
    state: status.state,
    reason: status.reason,
    keys: status.keys,
    live_bytes: status.liveBytes,
    segments: status.segments,
    operations: status.operations,
    queued_bytes: status.queuedBytes,
    last_sync_ms: status.lastSyncWallMs ?? null,
    last_snapshot_ms: status.lastSnapshotWallMs ?? null,
    snapshot_bytes: status.snapshotBytes,
    compactions: status.compactions,
    compacted_bytes: status.compactedBytes,
    collected_keys: status.collectedKeys,
    collected_bytes: status.collectedBytes,
    floor_min_ms: status.floorMinMs,
    floor_max_ms: status.floorMaxMs,
    quarantined: status.quarantined,
    evidence_lost: status.lossReason !== false,
    evidence_lost_cause: status.lossReason === false ? null : status.lossReason,
  };
}

/** The tombstone floor of each partition. A blocking key is named only if `user` may read it. */
export function tombstoneFloorJson(status: FloorStatus, user?: User): Record<string, unknown> {
  return {
    promise_ms: status.closedTimestampMs,
    strays_refused: status.straysRefused,
    strays_dropped: status.straysDropped,
    late_writes_refused: status.lateWritesRefused,
    collected_keys: status.collectedKeys,
    collected_bytes: status.collectedBytes,
    partitions: status.partitions.map(({ partition, floorMs, leader, reason }) => ({
      partition,
      floor_ms: floorMs,
      leader: leader ?? null,
      reason,
    })),
    blocking_keys: status.blockingKeys.map(({ key, kind, peer, code, blockedMs }) => ({
      ...(user?.mayRead(key) === false ? {} : toKeyFields(key)),
      kind,
      peer,
      code,
      blocked_ms: Math.round(blockedMs),
    })),
  };
}

function ringJson(node: NodeApi, key: Uint8Array | undefined): Record<string, unknown> {
  const { epoch, partitions, quorum, partitionsPerNode, firstOwners } = node.ring();
  return {
    epoch,
    partitions,
    partitioner: node.partitioner.name,
    quorum,
    replicas: countReplicas(node.members.record),
    founding: node.members.record.founding,
    cluster_id: node.members.record.id ?? null,
    removed: node.members.record.removed?.map(({ id }) => id) ?? [],
    partitions_per_node: Object.fromEntries(partitionsPerNode.map((row) => [row.id, row.partitions])),
    first_owners: firstOwners,
    ...(key === undefined ? {} : { key: { ...toKeyFields(key), ...node.placementOf(key) } }),
  };
}

function peersJson(
  node: NodeApi,
  tls: PeerTlsStatus | undefined,
  clientTls: ClientTlsStatus | undefined,
): Record<string, unknown> {
  return {
    id: node.id,
    incarnation: node.incarnation,
    tls: tls === undefined ? null : { mode: tls.mode, certificate_expires_ms: tls.certificateExpiresMs },
    client_tls: clientTls === undefined ? null : { certificate_expires_ms: clientTls.certificateExpiresMs },
    peers: node.peers().map((peer) => ({
      id: peer.id,
      up: peer.up,
      encrypted: tls?.isEncrypted(peer.id) ?? false,
      suspect: peer.suspect,
      latency_ms: roundMs(peer.latencyMs),
      incarnation: peer.incarnation ?? null,
      silent_ms: roundMs(peer.silentMs),
      hints_pending: peer.hintsPending,
    })),
  };
}

/** Parses the key from `?key=` or `?key_base64=`. Uses the raw query, because keys need not be valid text. */
function parseKeyQuery(query: string): Uint8Array | undefined {
  if (query === '') return undefined;
  const equalsIndex = query.indexOf('=');
  const name = query.slice(0, Math.max(equalsIndex, 0));
  const text = query.slice(equalsIndex + 1);
  // HTML forms and most libraries encode a space as `+`, but in base64 `+` is a literal character.
  const value = percentDecode(name === 'key' ? text.replaceAll('+', ' ') : text);
  if ((name !== 'key' && name !== 'key_base64') || query.includes('&')) {
    throw badRequest('specify exactly one query parameter: "key" or "key_base64"');
  }
  const key = name === 'key' ? value : decodeBase64(Buffer.from(value).toString('latin1'), 'key_base64');
  if (key.length === 0) throw new StoreError('MISSING_KEY', 'missing key');
  return checkKeyLength(key);
}

/** Rounds milliseconds to three decimal places. */
function roundMs(ms: number | undefined): number | null {
  return ms === undefined ? null : Number(ms.toFixed(3));
}
