/**
 * `GET /debug/traffic`: the cluster's recent traffic, its hot keys, and the causes of slow requests. The serving node adds up what each
 * member reports at `GET /debug/traffic/node`. A member names only the keys that the user may read.
 */

import type { NodeId } from '../../core/config.ts';
import { badRequest } from '../../core/errors.ts';
import { latencyBucketsMs } from '../../core/latency/latency-histogram.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { User } from '../../serving/access/users.ts';
import { redactSecrets } from '../../serving/recent/recent-requests.ts';
import type { RequestHistory } from '../../serving/recent/request-history.ts';
import type { Tally, TopKeys } from '../../serving/recent/top-keys.ts';
import type { Traffic } from '../../serving/recent/traffic.ts';
import { toKeyFields, type KeyFields } from '../../values/json-key.ts';
import {
  nodeTrafficSchema,
  type Finding,
  type KeyRanking,
  type NodeTraffic,
  type PeerView,
  type TrafficPage,
} from '../../api/traffic-schemas.ts';
import { json, route, type Route } from '../route.ts';
import { closesConnections } from '../../diagnosis/closing-probe.ts';
import type { PeerHttpClient } from './cluster-routes.ts';
import { diagnose } from '../../diagnosis/diagnosis.ts';
import { tasksJson } from './tasks-json.ts';
import { adviseGroups, candidatesMax, listCandidates } from '../../diagnosis/group-advice.ts';
import type { ProcessStats } from '../../diagnosis/metric-table.ts';
import {
  intervalsMax,
  roundToPrecision,
  sampleIntervalMs,
  toRate,
  type RecentLoad,
} from '../../diagnosis/recent-load.ts';
import { isLimping, type MemberTraffic } from '../../diagnosis/sick-nodes.ts';
import { reportWaits } from '../../diagnosis/waiting-clients.ts';

export interface TrafficRoutesOptions {
  readonly node: NodeApi;
  readonly history: RequestHistory;
  readonly recentLoad: Pick<RecentLoad, 'intervals'>;
  readonly peerClient: PeerHttpClient;
  /** The node that this node names to Sentinel clients. */
  readonly masterId: () => NodeId | undefined;
  readonly processStats: (() => Promise<ProcessStats>) | undefined;
}

type PeerReports = readonly (readonly [NodeId, NodeTraffic | undefined])[];
type ReportFetcher = (ids: readonly NodeId[], query: string, timeoutMs: number) => Promise<PeerReports>;

const reportedKeysMax = 20;
/** How long to wait for a member's report, unless `?wait_ms=` asks for less. The caller must get a reply even if a member hangs. */
const reportTimeoutMs = 3_000;
/** For a second request to the members that have just replied. */
const followUpTimeoutMs = 1_500;
/** An interval is shown this long after its end, when every member has ended it too. */
const settleMs = 1_000;

export function trafficRoutes(options: TrafficRoutesOptions): readonly Route[] {
  return [
    route('GET /debug/traffic/node', 'monitor', async ({ query, exchange: { user } }) =>
      json({
        ...(await buildReport(options, user)),
        ...(!wantsSamples(query) && { intervals: [] }),
        prefix_requests: reportPrefixes(options, query, user),
      }),
    ),
    route('GET /debug/traffic', 'monitor', async ({ query, exchange: { user, requestHeaders } }) =>
      json(
        await fetchTraffic(options, {
          user,
          authorization: requestHeaders.authorization,
          waitMs: parseWaitMs(query),
          hasSamples: wantsSamples(query),
        }),
      ),
    ),
  ];
}

/** The samples are most of a report, and may not get through a bad link in time. */
function wantsSamples(query: string): boolean {
  return new URLSearchParams(query).get('samples') !== 'none';
}

function parseWaitMs(query: string): number | undefined {
  const text = new URLSearchParams(query).get('wait_ms');
  if (text === null) return undefined;
  if (!/^[1-9]\d*$/.test(text)) throw badRequest('query parameter "wait_ms" must be a positive integer');
  return Number(text);
}

interface TrafficRequest {
  readonly user: User | undefined;
  readonly authorization: string | undefined;
  /** How long to wait for the members in all. */
  readonly waitMs?: number | undefined;
  readonly hasSamples: boolean;
}

/** Collects the members' reports, and diagnoses the cluster. */
export async function fetchTraffic(
  options: TrafficRoutesOptions,
  { user, authorization, waitMs = Infinity, hasSamples }: TrafficRequest,
): Promise<TrafficPage> {
  const { node, peerClient } = options;
  const [untilMs, endMs] = [node.wallNow() - settleMs, performance.now() + waitMs];
  const reportsEndMs = Math.min(endMs, performance.now() + reportTimeoutMs);
  const fetchReports: ReportFetcher = (ids, query, timeoutMs) =>
    Promise.all(
      ids.map(async (id) => {
        const leftMs = Math.max(1, Math.min(timeoutMs, endMs - performance.now()));
        const page = peerClient.fetchJson(id, `/debug/traffic/node${query}`, authorization, leftMs);
        return [id, nodeTrafficSchema.safeParse(await page.catch(() => undefined)).data] as const;
      }),
    );
  const peerIds = node.peers().flatMap(({ id, up }) => (up ? [id] : []));
  const [report, peerReports] = await Promise.all([
    buildReport(options, user),
    fetchReports(peerIds, hasSamples ? '' : '?samples=none', reportTimeoutMs),
  ]);
  const [members, groupAdvice] = await Promise.all([
    listMembers(options, new Map([...peerReports, [node.id, report]]), reportsEndMs),
    fetchGroupAdvice(options, report, peerReports, fetchReports),
  ]);
  const intervals = hasSamples ? members.flatMap((member) => member.report?.intervals ?? []) : [];
  return {
    every_ms: sampleIntervalMs,
    samples: mergeIntervals(intervals, untilMs),
    nodes: members.map((member) => ({
      id: member.id,
      up: member.isUp,
      limping: isLimping(member, members),
      resources: member.report?.resources ?? null,
    })),
    ...(report.master !== undefined && { master: report.master }),
    ...diagnose(members, groupAdvice),
  };
}

/** Uses the time until `endMs` to find out why a live member has sent no report. */
async function listMembers(
  { node, peerClient }: TrafficRoutesOptions,
  reports: ReadonlyMap<NodeId, NodeTraffic | undefined>,
  endMs: number,
): Promise<readonly MemberTraffic[]> {
  const members = [{ id: node.id, up: true, suspect: false }, ...node.peers()].map(
    async ({ id, up, suspect }): Promise<MemberTraffic> => {
      const [report, address] = [reports.get(id), parseAddress(peerClient.urlOf(id))];
      const leftMs = endMs - performance.now();
      const shouldProbe = up && report === undefined && address !== undefined && leftMs > 0;
      return {
        id,
        node: node.members.record.members.find((member) => member.id === id)?.node,
        host: address?.host,
        isUp: up,
        isSuspect: suspect,
        closesConnections: shouldProbe && (await closesConnections(address, leftMs)),
        report,
      };
    },
  );
  return (await Promise.all(members)).sort((left, right) =>
    left.id.localeCompare(right.id, 'en', { numeric: true }),
  );
}

function parseAddress(url = ''): { readonly host: string; readonly port: number } | undefined {
  const [, host, port] = /\/\/\[?(.*?)\]?:(\d+)$/.exec(url) ?? [];
  return host === undefined ? undefined : { host, port: Number(port) };
}

/** Asks the peers for their requests under the candidate prefixes: a node without conflicts may serve the plain ones. */
async function fetchGroupAdvice(
  { node, history }: TrafficRoutesOptions,
  ownReport: NodeTraffic,
  peerReports: PeerReports,
  fetchReports: ReportFetcher,
): Promise<Finding | undefined> {
  const reports = [ownReport, ...peerReports.flatMap(([, report]) => report ?? [])];
  const candidates = [
    ...reports
      .flatMap((report) => report.contended_prefixes ?? [])
      .sort((left, right) => right.conflicts - left.conflicts),
    ...reports
      .flatMap((report) => report.slow_prefixes ?? [])
      .sort((left, right) => right.scripts - left.scripts),
  ];
  const prefixes = [...new Set(candidates.map(({ prefix }) => prefix))].slice(0, candidatesMax);
  if (prefixes.length === 0) return undefined;
  const ids = peerReports.flatMap(([id, report]) => (report?.contended_prefixes === undefined ? [] : [id]));
  const query = `?prefixes=${prefixes.map((prefix) => Buffer.from(prefix).toString('base64url')).join()}`;
  const replies = await fetchReports(ids, query, followUpTimeoutMs);
  // A group is permanent, and the missing report may be the one that rules it out.
  if (replies.some(([, report]) => report === undefined)) return undefined;
  const mixes = replies.flatMap(([, report]) => report?.prefix_requests ?? []);
  return adviseGroups(
    node,
    candidates.filter(({ prefix }) => prefixes.includes(prefix)),
    (prefix) =>
      mixes
        .filter((mix) => mix.prefix === prefix)
        .reduce(
          (sum, { plain, other }) => ({ plain: sum.plain + plain, other: sum.other + other }),
          history.traffic.prefixes.countRequests(Buffer.from(prefix)),
        ),
  );
}

/** Counts the requests under `?prefixes=`. The counts would let a user guess key names, so they need the permission to read those keys. */
function reportPrefixes(
  { history }: TrafficRoutesOptions,
  query: string,
  user: User | undefined,
): NodeTraffic['prefix_requests'] {
  return (new URLSearchParams(query).get('prefixes')?.split(',', candidatesMax) ?? [])
    .map((text) => Buffer.from(text, 'base64url'))
    .filter((prefix) => user?.mayReadPrefix(prefix) !== false)
    .map((prefix) => ({ prefix: prefix.toString(), ...history.traffic.prefixes.countRequests(prefix) }));
}

/** This member's measurements, as far as the user may see them. */
export async function buildReport(
  {
    node,
    history: { traffic },
    recentLoad,
    processStats,
    masterId,
  }: Omit<TrafficRoutesOptions, 'peerClient'>,
  user: User | undefined,
): Promise<NodeTraffic> {
  const process = await processStats?.();
  const { logBytes, snapshotBytes, sharedHistoryBytes } = node.storage();
  const [health, master] = [node.health(), masterId()];
  const candidates = listCandidates(node, traffic.prefixes, user);
  const sumLostMs = (kind: string): number =>
    Math.round(traffic.lostTime.list().find(({ name }) => name === kind)?.sum ?? 0);
  return {
    intervals: recentLoad.intervals,
    resources:
      process === undefined
        ? null
        : {
            cpu: roundToPrecision(process.recentCpu),
            memory_bytes: process.residentBytes,
            ...(process.memoryLimitBytes !== undefined && { memory_limit_bytes: process.memoryLimitBytes }),
            ...(process.socketBufferBytes !== undefined && {
              socket_buffer_bytes: process.socketBufferBytes,
            }),
            data_bytes: logBytes + snapshotBytes,
            disk_free_bytes: process.disk === undefined ? null : process.disk.freeBytes + sharedHistoryBytes,
            disk_size_bytes: process.disk?.sizeBytes ?? null,
            paused_ms: sumLostMs('paused'),
            throttled_ms: sumLostMs('throttled'),
          },
    slow_disk: !health.ok && health.code === 'DISK_SLOW',
    limping: node.master.limpingMembers.includes(node.id),
    ...(master !== undefined && { master }),
    peers: reportPeers(node),
    failed_tasks: tasksJson(node).filter(({ failures }) => failures > 0),
    keys: {
      busiest: reportKeys(
        { total: traffic.keys.busiest.total, list: () => listBusiest(traffic, user) },
        user,
      ),
      contended: reportKeys(traffic.keys.contended, user),
      largest: reportKeys(traffic.keys.largest, user),
      delayed: reportKeys(traffic.keys.delayed, user),
    },
    contended_prefixes: candidates.filter((each) => 'conflicts' in each),
    slow_prefixes: candidates.filter((each) => 'scripts' in each),
    ...reportWaits(traffic.clients),
    scripts: traffic.scripts
      .list()
      .slice(0, reportedKeysMax)
      .map(({ name, detail, ...tally }) => ({
        ...tally,
        script: name,
        ...(detail?.key && toVisibleKey(detail.key, user)),
        // A script's text is an argument of its command, and users do not see each other's arguments.
        ...(user === undefined && detail?.source && { source: detail.source }),
      })),
  };
}

function reportPeers(node: NodeApi): PeerView[] {
  const { laggingPeers, limpingMembers } = node.master;
  return node.peers().map(({ id, up, events, wasBusy }) => {
    const sentinelPort = node.master.sentinelPortOf(id);
    return {
      id,
      up,
      since_ms: events.sinceMs === undefined ? null : Math.round(events.sinceMs),
      lagging: laggingPeers.includes(id),
      limping: limpingMembers.includes(id),
      busy: wasBusy,
      restarts_1m: events.restartsLastMinute,
      restarts_10m: events.restartsLastTenMinutes,
      outages_1m: events.outagesLastMinute,
      reconnections_1m: events.reconnectionsLastMinute,
      ...(sentinelPort !== undefined && { sentinel_port: sentinelPort }),
    };
  });
}

/** Ranks hash tags among the keys. A tag is left out if one key has all of its requests, or if it came from a key that the user may not read. */
function listBusiest({ keys, tags }: Traffic, user: User | undefined): readonly Tally<unknown>[] {
  const tallies = new Map<string, Tally<unknown>>(keys.busiest.list().map((tally) => [tally.name, tally]));
  for (const tag of tags.list()) {
    const { name, sum, detail: keyName = '' } = tag;
    const isVisible = user?.mayRead(Buffer.from(keyName, 'latin1')) !== false;
    if (isVisible && sum > (tallies.get(keyName)?.sum ?? 0)) tallies.set(name, tag);
  }
  return [...tallies.values()].sort((left, right) => right.sum - left.sum);
}

/** The heaviest keys that the user may read and, without its name, the heaviest other key. */
function reportKeys(ranking: Pick<TopKeys<unknown>, 'total' | 'list'>, user: User | undefined): KeyRanking {
  const top: KeyRanking['top'] = [];
  let hasHiddenKey = false;
  for (const { name, count, sum, max } of ranking.list()) {
    const fields = toVisibleKey(Buffer.from(name, 'latin1'), user);
    if (fields !== undefined || !hasHiddenKey) top.push({ ...fields, count, sum, max });
    hasHiddenKey ||= fields === undefined;
    if (top.length === reportedKeysMax) break;
  }
  return { total: ranking.total, top };
}

function toVisibleKey(key: Uint8Array, user: User | undefined): KeyFields | undefined {
  return user?.mayRead(key) === false ? undefined : toKeyFields(redactSecrets(key));
}

/** Adds up the members' intervals of the 15 minutes before `untilMs`. */
export function mergeIntervals(intervals: NodeTraffic['intervals'], untilMs: number): TrafficPage['samples'] {
  const byEnd = new Map<number, NodeTraffic['intervals']>();
  for (const interval of intervals) byEnd.set(interval.at, [...(byEnd.get(interval.at) ?? []), interval]);
  return [...byEnd]
    .filter(([at]) => at <= untilMs && at > untilMs - intervalsMax * sampleIntervalMs)
    .sort(([left], [right]) => left - right)
    .map(([at, parts]) => {
      const sum = (read: (part: (typeof parts)[number]) => number): number =>
        parts.reduce((total, part) => total + read(part), 0);
      const latencies = [...latencyBucketsMs, Infinity].map((_, index) =>
        sum((part) => part.latencies[index] ?? 0),
      );
      return {
        at,
        requests: toRate(sum((part) => part.requests)),
        errors: toRate(sum((part) => part.errors)),
        store_errors: toRate(sum((part) => part.store_errors)),
        conflicts: toRate(sum((part) => part.conflicts)),
        p50_ms: estimateQuantileMs(latencies, 0.5),
        p99_ms: estimateQuantileMs(latencies, 0.99),
      };
    });
}

/** Interpolates within the quantile's bucket, as Prometheus' `histogram_quantile` does. */
function estimateQuantileMs(cumulativeCounts: readonly number[], quantile: number): number | null {
  const rank = quantile * (cumulativeCounts.at(-1) ?? 0);
  if (rank === 0) return null;
  const bucket = cumulativeCounts.findIndex((count) => count >= rank);
  const [below, upTo] = [cumulativeCounts[bucket - 1] ?? 0, cumulativeCounts[bucket] ?? 0];
  const lowerMs = latencyBucketsMs[bucket - 1] ?? 0;
  const upperMs = latencyBucketsMs[bucket] ?? lowerMs;
  return roundToPrecision(lowerMs + ((upperMs - lowerMs) * (rank - below)) / (upTo - below));
}
