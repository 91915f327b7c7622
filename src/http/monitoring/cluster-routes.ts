/**
 * `GET /debug/cluster`: a summary of all members, for the console and for scripts.
 *
 * Each member reports its own statistics at `GET /debug/figures`. The node that serves `/debug/cluster` fetches them from the other
 * members. The status values and warnings have the same wording as in `mini-dynamo status`.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type * as z from 'zod';
import type { NodeId } from '../../core/config.ts';
import { formatDuration } from '../../core/text/format-duration.ts';
import { pluralize } from '../../core/text/pluralize.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { PeerStatus } from '../../node/operator/status-api.ts';
import { siblingsToJson } from '../../api/siblings-schema.ts';
import { antiEntropyJson } from './anti-entropy-json.ts';
import { statsSchema, type ClusterStats } from '../../api/console-schemas.ts';
import type { RecentLoad } from '../../diagnosis/recent-load.ts';
import { json, route, type Route } from '../route.ts';
import {
  floorCell,
  repairWarnings,
  hintWarnings,
  inSyncCell,
  lagWarnings,
  loadWarnings,
  authoritativeCell,
  withoutInFlightWrites,
} from '../../diagnosis/status-summary.ts';
import { antiEntropySchema, floorSchema, loadSchema } from '../../api/debug-schemas.ts';
import { tombstoneFloorJson, loadJson } from './status-routes.ts';

export { statsSchema };
export type MemberStats = z.infer<typeof statsSchema>;

/** Access to the HTTP routes of the other members. */
export interface PeerHttpClient {
  /** A member's URL for links, such as `http://127.0.0.1:9002`. */
  urlOf(id: NodeId): string | undefined;
  /**
   * Fetches a member's `/debug/figures`. The client's `Authorization` header can be forwarded, because all members have the same users. On
   * failure, resolves to undefined or rejects.
   */
  getStats(id: NodeId, authorization?: string): Promise<MemberStats | undefined>;
  /** The command that restarts a member; undefined if unknown. */
  startCommand?(id: NodeId): string | undefined;
  /** Fetches any path from a member, without validating the response. */
  fetchJson(id: NodeId, path: string, authorization?: string, timeoutMs?: number): Promise<unknown>;
}

/** How long the console's polls wait for a peer. The console takes the serving node for unreachable after 5 s. */
export const peerPageWaitMs = 2_000;

export function clusterRoutes({
  node,
  peerClient,
  recentLoad,
}: {
  readonly node: NodeApi;
  readonly peerClient: PeerHttpClient;
  readonly recentLoad: RecentLoad;
}): readonly Route[] {
  const localStats = (): MemberStats => getStats(node, recentLoad);
  return [
    route('GET /debug/figures', 'monitor', () => json(localStats())),
    route('GET /debug/cluster', 'monitor', async ({ exchange }) => {
      const { authorization } = exchange.requestHeaders;
      const authorizedClient = {
        ...peerClient,
        getStats: (id: NodeId) => peerClient.getStats(id, authorization),
      };
      return json(await buildClusterStats(node, localStats(), authorizedClient));
    }),
  ];
}

function getStats(node: NodeApi, recentLoad: RecentLoad): MemberStats {
  const { id, members } = node;
  const { softwareVersion } = members;
  const health = node.health();
  const hints = node.hints();
  const load = loadSchema.parse(loadJson(node));
  const floor = floorSchema.parse(tombstoneFloorJson(node.floor()));
  const antiEntropy = antiEntropySchema.parse(antiEntropyJson(node.antiEntropy()));
  // A replica that is down is expected to be out of sync, so it is not reported.
  const downIds = new Set<string>(node.peers().flatMap((peer) => (peer.up ? [] : [peer.id])));
  const owners = withoutInFlightWrites(antiEntropy).owners.filter((replica) => !downIds.has(replica.id));
  const settledAntiEntropy = { ...antiEntropy, owners };
  return {
    id,
    ...(softwareVersion === undefined ? {} : { program: softwareVersion }),
    operations: recentLoad.totals.requests,
    running_ms: Math.round(performance.now()),
    recent: recentLoad.stats,
    keys: node.storage().keys,
    hints: Object.fromEntries(hints.targets.map(({ target, count }) => [target, count])),
    level: inSyncCell(settledAntiEntropy),
    floor: floorCell(floor, node.wallNow()),
    witness: authoritativeCell(antiEntropy),
    remarks: [
      ...(health.ok ? [] : [`${id}: ${health.message}`]),
      ...loadWarnings(id, load),
      // A stalled tombstone floor is not urgent, so only `mini-dynamo status` warns about it.
      ...repairWarnings(id, settledAntiEntropy, undefined),
      ...hintWarnings(id, { count: hints.count, last_error: hints.lastError }),
    ],
    symptoms: [
      ...loadWarnings(id, load),
      ...(antiEntropy.enabled ? lagWarnings(id, settledAntiEntropy) : []),
    ],
  };
}

interface MemberView {
  readonly id: NodeId;
  /** `silent`: the member is connected, but did not return its statistics. */
  readonly state: 'up' | 'slow' | 'silent' | 'down';
  readonly stats: MemberStats | undefined;
  /** Milliseconds since the member was last heard from; undefined if never. */
  readonly silentMs: number | undefined;
}

async function buildClusterStats(
  node: NodeApi,
  stats: MemberStats,
  peerClient: PeerHttpClient,
): Promise<ClusterStats> {
  const local: MemberView = { id: node.id, state: 'up', stats, silentMs: 0 };
  const peers = await Promise.all(node.peers().map((peer) => fetchMemberView(peer, peerClient)));
  const members = [local, ...peers].sort((left, right) =>
    left.id.localeCompare(right.id, 'en', { numeric: true }),
  );
  const { ready, read, write, message } = node.readiness();
  const { quorum, epoch } = node.ring();
  const isAlone = reachesNoOtherNode(node, peers);
  return {
    id: node.id,
    epoch,
    cluster_level: node.members.record.level,
    siblings: siblingsToJson(node.members.settings.siblings),
    quorum,
    read,
    write,
    ...(isAlone && { alone: true }),
    members: members.map(({ id, state, stats, silentMs }) => {
      const { remarks: _, symptoms: __, ...memberStats } = stats ?? { remarks: [], symptoms: [] };
      // The console needs this node's own command once this node can no longer be asked.
      const start = state === 'up' && id !== node.id ? undefined : peerClient.startCommand?.(id);
      return {
        ...memberStats,
        id,
        state,
        url: peerClient.urlOf(id) ?? null,
        ...(start === undefined ? {} : { start }),
        ...(state === 'down' && silentMs !== undefined ? { silent_ms: Math.round(silentMs) } : {}),
      };
    }),
    remarks: [
      ...(ready && !isAlone ? [] : [`${node.id}: ${message}`]),
      ...peers.flatMap((peer) => unreachableWarnings(peer, members)),
      ...members.flatMap(({ stats }) => stats?.remarks ?? []),
    ],
    symptoms: members.flatMap((member) =>
      member.state === 'silent' ? unreachableWarnings(member, members) : (member.stats?.symptoms ?? []),
    ),
  };
}

/** Whether there are other nodes, and all of them seem down. The workers of this node do not count. */
function reachesNoOtherNode({ id: localId, members }: NodeApi, peers: readonly MemberView[]): boolean {
  const nodeOf = (id: NodeId): NodeId =>
    members.record.members.find((member) => member.id === id)?.node ?? id;
  const others = peers.filter(({ id }) => nodeOf(id) !== nodeOf(localId));
  return others.length > 0 && others.every(({ state }) => state === 'down');
}

async function fetchMemberView(
  { id, up, suspect, silentMs }: PeerStatus,
  peerClient: PeerHttpClient,
): Promise<MemberView> {
  if (!up) return { id, state: 'down', stats: undefined, silentMs };
  // If the member exits during the request, its reply is missing or truncated.
  const stats = await Promise.race([
    peerClient.getStats(id).catch(() => undefined),
    sleep(peerPageWaitMs, 'late' as const, { ref: false }),
  ]);
  if (stats === 'late') return { id, state: 'slow', stats: undefined, silentMs };
  return { id, state: stats === undefined ? 'silent' : suspect ? 'slow' : 'up', stats, silentMs };
}

/** Warnings about an unreachable member: how long it has been down, and which nodes store hints for it. */
export function unreachableWarnings(
  { id, state, silentMs }: Omit<MemberView, 'stats'>,
  members: readonly Pick<MemberView, 'id' | 'stats'>[],
): readonly string[] {
  if (state === 'silent') return [`${id} is up, but this node cannot fetch its statistics.`];
  if (state !== 'down') return [];
  const hintNotes = members.flatMap((member) => {
    const count = member.stats?.hints[id] ?? 0;
    return count === 0 ? [] : [`${member.id} keeps ${pluralize(count, 'hint')} for it.`];
  });
  // Round down to whole minutes. The console shows this sentence, and screen readers announce it again whenever it changes.
  const minutes = Math.floor((silentMs ?? 0) / 60_000);
  const downtime = formatDuration(minutes * 60_000);
  const downMessage = minutes === 0 ? `${id} is down.` : `${id} is down, last seen ${downtime} ago.`;
  return [[downMessage, ...hintNotes, `Next: start ${id}.`].join(' ')];
}
