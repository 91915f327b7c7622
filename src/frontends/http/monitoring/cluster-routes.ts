/**
 * `GET /debug/cluster`: a summary of all members, for the console and for scripts.
 *
 * Each member reports its own statistics at `GET /debug/figures`. The node that serves `/debug/cluster` fetches them from the other
 * members. The status values and warnings (`remarks`) have the same wording as in `mini-dynamo status`.
 */

import type * as z from 'zod';
import type { NodeId } from '../../../core/config.ts';
import { formatDuration } from '../../../core/text/format-duration.ts';
import type { NodeApi, PeerStatus } from '../../../replica/node-api.ts';
import { siblingsJson } from '../../schemas/siblings-schema.ts';
import { antiEntropyJson } from './anti-entropy-json.ts';
import { figuresSchema, type ClusterFigures } from '../console/console-schemas.ts';
import { operationsOf, type RecentFigures, type RecentLoad } from './recent-load.ts';
import { json, route, type Route } from '../route.ts';
import {
  antiEntropySchema,
  floorCell,
  floorSchema,
  healingRemarks,
  hintRemarks,
  equalCell,
  loadRemarks,
  loadSchema,
  vouchesCell,
  type AntiEntropyPage,
} from './status-summary.ts';
import { floorJson, loadJson } from './status-routes.ts';

export { figuresSchema };
export type MemberFigures = z.infer<typeof figuresSchema>;

/** Access to the HTTP routes of the other members. */
export interface OtherMembers {
  /** A member's URL for links, such as `http://127.0.0.1:9002`. */
  urlOf(id: NodeId): string | undefined;
  /**
   * Fetches a member's `/debug/figures`. The client's `Authorization` header can be forwarded, because all members have the same users. On
   * failure, resolves to undefined or rejects.
   */
  figuresOf(id: NodeId, authorization?: string): Promise<MemberFigures | undefined>;
  /** The command that restarts a member; undefined if unknown. */
  startOf?(id: NodeId): string | undefined;
  /** Fetches any path from a member, without validating the response. */
  pageOf(id: NodeId, path: string, authorization?: string): Promise<unknown>;
}

export function clusterRoutes({
  node,
  others,
  recent,
}: {
  readonly node: NodeApi;
  readonly others: OtherMembers;
  readonly recent: RecentLoad;
}): readonly Route[] {
  const ownFigures = (): MemberFigures => figuresOf(node, recent.figures);
  return [
    route('GET /debug/figures', 'monitor', () => json(ownFigures())),
    route('GET /debug/cluster', 'monitor', async ({ reply }) => {
      const { authorization } = reply.requestHeaders;
      const asked = { ...others, figuresOf: (id: NodeId) => others.figuresOf(id, authorization) };
      return json(await clusterOf(node, ownFigures(), asked));
    }),
  ];
}

function figuresOf(node: NodeApi, recent: RecentFigures): MemberFigures {
  const { id, members } = node;
  const { softwareVersion } = members;
  const health = node.health();
  const hints = node.hints();
  const load = loadSchema.parse(loadJson(node));
  const floor = floorSchema.parse(floorJson(node.floor()));
  const healing = antiEntropySchema.parse(antiEntropyJson(node.antiEntropy()));
  // A replica that is down is expected to be out of sync, so it is not reported.
  const down = new Set<string>(node.peers().flatMap((peer) => (peer.up ? [] : [peer.id])));
  const owners = healing.owners.filter((owner) => !down.has(owner.id) && !isWriting(owner));
  const lasting = { ...healing, owners };
  return {
    id,
    ...(softwareVersion === undefined ? {} : { program: softwareVersion }),
    operations: operationsOf(node),
    running_ms: Math.round(performance.now()),
    recent,
    keys: node.storage().keys,
    hints: Object.fromEntries(hints.targets.map(({ target, count }) => [target, count])),
    level: equalCell(lasting),
    floor: floorCell(floor, node.wallNow()),
    witness: vouchesCell(healing),
    remarks: [
      ...(health.ok ? [] : [`${id}: ${health.message}`]),
      ...loadRemarks(id, load),
      // A stalled tombstone GC watermark (`floor`) is not urgent, so only `mini-dynamo status` warns about it.
      ...healingRemarks(id, lasting, undefined),
      ...hintRemarks(id, { count: hints.count, last_error: hints.lastError }),
    ],
  };
}

/**
 * Whether a replica differs from this node only because of writes in flight. This is assumed if the two were compared recently, with no
 * errors and no backlog.
 */
function isWriting({
  unfinished,
  ahead,
  last_error,
  last_compared_ms,
}: AntiEntropyPage['owners'][number]): boolean {
  const isCompared = last_compared_ms !== null && last_compared_ms < differsAfterMs;
  return isCompared && unfinished === 0 && ahead === 0 && last_error === '';
}
const differsAfterMs = 10_000;

interface MemberView {
  readonly id: NodeId;
  /** `silent`: the member is connected, but did not return its statistics. */
  readonly state: 'up' | 'slow' | 'silent' | 'down';
  readonly figures: MemberFigures | undefined;
  /** Milliseconds since the member was last heard from; undefined if never. */
  readonly silentMs: number | undefined;
}

async function clusterOf(
  node: NodeApi,
  figures: MemberFigures,
  others: OtherMembers,
): Promise<ClusterFigures> {
  const own: MemberView = { id: node.id, state: 'up', figures, silentMs: 0 };
  const peers = await Promise.all(node.peers().map((peer) => viewOf(peer, others)));
  const members = [own, ...peers].sort((left, right) =>
    left.id.localeCompare(right.id, 'en', { numeric: true }),
  );
  const { ready, read, write, message } = node.readiness();
  const { quorum, epoch } = node.ring();
  return {
    id: node.id,
    epoch,
    cluster_level: node.members.record.level,
    siblings: siblingsJson(node.members.settings.siblings),
    quorum,
    read,
    write,
    members: members.map(({ id, state, figures, silentMs }) => {
      const { remarks: _, ...shown } = figures ?? { remarks: [] };
      const start = state === 'up' ? undefined : others.startOf?.(id);
      return {
        ...shown,
        id,
        state,
        url: others.urlOf(id) ?? null,
        ...(start === undefined ? {} : { start }),
        ...(state === 'down' && silentMs !== undefined ? { silent_ms: Math.round(silentMs) } : {}),
      };
    }),
    remarks: [
      ...(ready ? [] : [`${node.id}: ${message}`]),
      ...peers.flatMap((peer) => absenceRemarks(peer, members)),
      ...members.flatMap(({ figures }) => figures?.remarks ?? []),
    ],
  };
}

async function viewOf({ id, up, suspect, silentMs }: PeerStatus, others: OtherMembers): Promise<MemberView> {
  if (!up) return { id, state: 'down', figures: undefined, silentMs };
  // If the member exits during the request, its reply is missing or truncated.
  const figures = await others.figuresOf(id).catch(() => undefined);
  return { id, state: figures === undefined ? 'silent' : suspect ? 'slow' : 'up', figures, silentMs };
}

/** Warnings about an unreachable member: how long it has been down, and which nodes store hints for it. */
export function absenceRemarks(
  { id, state, silentMs }: Omit<MemberView, 'figures'>,
  members: readonly Pick<MemberView, 'id' | 'figures'>[],
): readonly string[] {
  if (state === 'silent') return [`${id} is up, but this node cannot fetch its statistics.`];
  if (state !== 'down') return [];
  const keepers = members.flatMap((member) => {
    const count = member.figures?.hints[id] ?? 0;
    return count === 0 ? [] : [`${member.id} keeps ${count} ${count === 1 ? 'hint' : 'hints'} for it.`];
  });
  // Round down to whole minutes. The console shows this sentence, and screen readers announce it again whenever it changes.
  const minutes = Math.floor((silentMs ?? 0) / 60_000);
  const since = minutes < 60 ? `${minutes} min` : formatDuration(minutes * 60_000);
  const away = minutes === 0 ? `${id} is down.` : `${id} is down, last seen ${since} ago.`;
  return [[away, ...keepers, `Next: start ${id}.`].join(' ')];
}
