/**
 * The "What to do" section of `status`. It suggests an action for each problem that slows requests, or blocks a quorum, a safe restart or
 * tombstone garbage collection.
 * The advice depends only on structured fields of the `/debug` replies, never on the wording of their messages.
 */

import { defaultQuorum } from '../../core/config.ts';
import { raiseRunbook } from '../../core/cluster/replication-factor.ts';
import { formatDuration } from '../../core/text/format-duration.ts';
import { explainsSymptoms, isFault, isTaskFailure } from '../../diagnosis/finding-kinds.ts';
import { remedies } from '../../diagnosis/remedies.ts';
import type { Finding } from '../../api/traffic-schemas.ts';
import { formatSlowDiskRemedy } from '../../diagnosis/diagnosis.ts';
import { formatKey } from '../../core/text/quote-text.ts';
import { describeExhaustedDescriptors } from '../../diagnosis/sick-nodes.ts';
import { certificateWarnings } from '../../diagnosis/status-summary.ts';
import type { AntiEntropyPage, PeersPage } from '../../api/debug-schemas.ts';
import type { RequestFailure } from '../../program/api-client/node-client.ts';
import type { RouteReply } from '../../program/api-client/routes.ts';
import type { SafeToStopReply } from '../../program/api-client/safe-to-stop.ts';
import { listRejectedSettings } from './status-settings.ts';

type ClusterMember = RouteReply<'GET /cluster'>['members'][number];

/** The state that one member reported. A field is undefined if the member did not reply to the corresponding request. */
export interface MemberState {
  readonly id: string;
  /** The id of the member's node. It differs from `id` only if the member is one of several workers of a node. */
  readonly node: string;
  /** Whether the member has answered this command. */
  readonly isUp: boolean;
  /** Whether the member's port accepted a connection, but gave no reply in time. */
  readonly isHanging?: boolean;
  /** Why `/health` got no reply. */
  readonly failure?: RequestFailure | undefined;
  /** Whether the member has run in the background on this machine, so that `mini-dynamo start` and `logs` find its folder. */
  readonly isLocal?: boolean;
  /** The error code of `/health`; undefined for a healthy member. */
  readonly healthCode?: string | undefined;
  readonly resources?:
    | { readonly disk_free_bytes: number | null; readonly disk_size_bytes: number | null }
    | null
    | undefined;
  readonly ring?: Partial<RouteReply<'GET /debug/ring'>> | undefined;
  readonly cluster?:
    | {
        readonly changing: boolean;
        readonly record?: unknown;
        readonly members: readonly (Pick<ClusterMember, 'id' | 'node'> & Partial<ClusterMember>)[];
      }
    | undefined;
  readonly peers?: RouteReply<'GET /debug/peers'> | undefined;
  readonly antiEntropy?: AntiEntropyPage | undefined;
  readonly floor?: RouteReply<'GET /debug/floor'> | undefined;
  readonly hints?: RouteReply<'GET /debug/hints'> | undefined;
  readonly load?: Pick<RouteReply<'GET /debug/load'>, 'queued'> | undefined;
  readonly regions?:
    | { readonly others: readonly { readonly name: string; readonly problem: string }[] }
    | undefined;
  readonly safeToStop?: SafeToStopReply | undefined;
}

/** `silent`: the member's port accepts connections, but this command gets no reply, and slowness does not explain that. */
export type Liveness = 'up' | 'slow' | 'silent' | 'down';

/** A busy node can miss this command's deadline and a few heartbeats. One that its peers have not heard for this long is not just busy. */
const lostAfterMs = 10_000;

/** A disk is nearly full if its free space is below both limits. */
const nearlyFull = { freeBytes: 64 * 2 ** 20, freeShare: 0.1 } as const;

const slowKinds: ReadonlySet<string> = new Set(['limping-node', 'slow-node', 'paused-node']);

/** A member that misses this command's deadline is only slow, unless its peers have lost it too. */
export function judgeLiveness(
  { id, isUp, isHanging = false, failure }: MemberState,
  members: readonly MemberState[],
  findings: readonly Finding[],
): Liveness {
  const isNamedSlow = findings.some(({ kind, node }) => node === id && slowKinds.has(kind));
  if (isUp) return isNamedSlow || failure === 'timeout' ? 'slow' : 'up';
  const views = listViews(id, members);
  const isSeenByPeer = views.some(({ up }) => up);
  if (failure === 'timeout' && (isSeenByPeer || isNamedSlow || (isHanging && views.length === 0)))
    return 'slow';
  return isHanging || (failure === 'closed' && isSeenByPeer) ? 'silent' : 'down';
}

function listViews(id: string, members: readonly MemberState[]): PeersPage['peers'] {
  return members.flatMap(({ peers }) => peers?.peers.filter((peer) => peer.id === id) ?? []);
}

/** Formats a `mini-dynamo` command line that addresses the same cluster as this `status` command. */
type CommandFormatter = (...args: readonly string[]) => string;

/** Returns one sentence per suggested action, the most urgent first. */
export function statusAdvice(
  members: readonly MemberState[],
  command: CommandFormatter,
  nowMs: number,
  findings: readonly Finding[] = [],
): readonly string[] {
  // Any other advice, such as to remove an unreachable node, could cost one side its data.
  const divergence = clusterIdAdvice(members) ?? settingsAdvice(members);
  if (divergence !== undefined) return [divergence];
  const causes = findings.filter((finding) => !isTaskFailure(finding));
  const reachability = reachabilityAdvice(members, command, causes);
  const perMember = members.flatMap((member) => [
    ...healthAdvice(member),
    ...maintenanceAdvice(member, command, nowMs),
    ...(causes.some(explainsSymptoms) ? [] : overloadAdvice(member)),
  ]);
  // Skip repair advice while members are unreachable, because replicas cannot converge until those members are back.
  const repair =
    reachability.length > 0 || causes.some(isFault)
      ? []
      : members.flatMap((member) => [
          ...blockingKeyAdvice(member, command),
          ...repairAdvice(member, command, causes),
        ]);
  const perCause = findings.map(({ kind, node: id = '', remedy, groups }) => {
    if (kind === 'crash-loop' || kind === 'failing-task')
      return `${remedy} See ${locateLog(members.find((member) => member.id === id) ?? { node: id }, command)}.`;
    return groups === undefined
      ? remedy
      : `${remedy} To add the group, run: ${command('settings', '--groups', groups)}`;
  });
  const advice = [...new Set([...reachability, ...perCause, ...perMember, ...repair])];
  if (advice.length > 0 || !members.some(hasBlockers)) return advice;
  const page = members.some(hasBlockedFloor)
    ? 'docs/operations/troubleshooting.md#the-tombstone-floor-is-blocked'
    : 'docs/operations/troubleshooting.md#rolling-restart';
  return [
    `No persistent cause was found. Run status again in a minute. If the problem persists, see ${page}.`,
  ];
}

function clusterIdAdvice(members: readonly MemberState[]): string | undefined {
  if (new Set(members.flatMap(({ ring }) => ring?.cluster_id ?? [])).size < 2) return undefined;
  return (
    'Nodes with different cluster ids never merge. Check their addresses and data directories. If those are right, empty nodes have ' +
    'founded a cluster of their own, so choose one side: docs/operations/diverged-nodes.md#keeping-one-side'
  );
}

function settingsAdvice(members: readonly MemberState[]): string | undefined {
  const names = listRejectedSettings(members);
  if (names.length === 0) return undefined;
  return `Give all nodes the same ${names.join(' and ')} in their files, and restart those whose file you have edited.`;
}

function hasBlockers(member: MemberState): boolean {
  return member.safeToStop?.spare === false || hasBlockedFloor(member);
}

function hasBlockedFloor({ floor }: MemberState): boolean {
  return floor?.partitions.some(({ reason }) => reason !== '') === true;
}

function reachabilityAdvice(
  members: readonly MemberState[],
  command: CommandFormatter,
  causes: readonly Finding[],
): readonly string[] {
  const findMember = (id: string): MemberState | undefined => members.find((member) => member.id === id);
  const nodeOf = (id: string): string => findNodeOf(id, members);
  // A sick node loses its links, and misses this command's deadline. Its finding says why, unless it has exited since.
  const isExplained = (id: string): boolean =>
    causes.some(
      ({ kind, node, peer }) =>
        node === id &&
        peer === undefined &&
        kind !== 'slow-disk' &&
        (kind === 'crash-loop' || findMember(id)?.failure !== 'refused'),
    );
  const isNamedLink = (...ends: readonly string[]): boolean =>
    causes.some(
      ({ node = '', peer }) =>
        peer !== undefined && ends.every((end) => [nodeOf(node), nodeOf(peer)].includes(nodeOf(end))),
    );
  const removedIds = new Set(members.flatMap(({ ring }) => ring?.removed ?? []));
  const allBrokenLinks = members.flatMap(({ id, peers }) =>
    (peers?.peers ?? [])
      .filter((peer) => !peer.up && !removedIds.has(peer.id) && !isNamedLink(id, peer.id))
      .filter((peer) => !isExplained(peer.id) && !isExplained(id))
      .map((peer) => ({ from: id, id: peer.id })),
  );
  const isolatedNodes = members.flatMap(({ id, node, peers }) => {
    const others = (peers?.peers ?? []).filter((peer) => nodeOf(peer.id) !== node);
    const hasLostPeer = allBrokenLinks.some((link) => link.from === id && nodeOf(link.id) !== node);
    return hasLostPeer && !others.some(({ up }) => up) ? [node] : [];
  });
  const hasOnlyIsolatedViews = members.every(({ isUp, node }) => !isUp || isolatedNodes.includes(node));
  // That an isolated node misses its peers says nothing about them.
  const brokenLinks = allBrokenLinks.filter(
    ({ from }) => hasOnlyIsolatedViews || !isolatedNodes.includes(nodeOf(from)),
  );
  const missing = [...members.filter(({ id, isUp }) => !isUp && !isExplained(id)), ...brokenLinks];
  const perMember = [...new Set(missing.map(({ id }) => id))].map((id) => {
    const member = findMember(id) ?? { id, node: nodeOf(id), isUp: false };
    const unreachableFrom = brokenLinks.filter((entry) => entry.id === id).map(({ from }) => from);
    const advice = adviseOnRunningMember(member, { members, unreachableFrom }, command);
    return { member, advice };
  });
  const stopped = perMember.flatMap(({ member, advice }) => (advice === undefined ? [member] : []));
  const isolation = isolatedNodes
    .filter((node) => !isRefusedAsEmpty(node, members))
    .map(
      (node) =>
        `${node} reaches no other node, so it may be cut off itself: check its network, and run status on another machine.`,
    );
  return [
    ...isolation,
    ...perMember.flatMap(({ advice }) => advice ?? []),
    ...adviseOnStoppedMembers(stopped, { members, hasOnlyIsolatedViews }, command),
  ];
}

/** Whether a node runs on a new disk although its removal is planned (node/members/awaited-disk.ts). */
function isRefusedAsEmpty(node: string, members: readonly MemberState[]): boolean {
  const rows = members.flatMap(({ cluster }) => cluster?.members ?? []);
  return (
    rows.some((row) => row.node === node && row.wish?.go === 'remove') &&
    members.some((member) => member.node === node && member.antiEntropy?.evidence.cause === 'fresh')
  );
}

function findNodeOf(id: string, members: readonly MemberState[]): string {
  const known = [...members.flatMap(({ cluster }) => cluster?.members ?? []), ...members];
  return known.find((member) => member.id === id)?.node ?? id;
}

interface MissingMemberContext {
  readonly members: readonly MemberState[];
  /** The members that take it for down. */
  readonly unreachableFrom: readonly string[];
}

/** Advice on a member that this command, or some of its peers, cannot reach; undefined if it has probably stopped. */
function adviseOnRunningMember(
  member: MemberState,
  { members, unreachableFrom }: MissingMemberContext,
  command: CommandFormatter,
): string | undefined {
  const { id, node, isUp, isHanging = false, failure } = member;
  if (unreachableFrom.length > 0 && isRefusedAsEmpty(node, members))
    return `${node} has an empty disk, which the other nodes refuse while its removal is planned. Start it on its former disk. If that disk is lost, finish the removal, or rebuild ${node} instead: ${command('cancel')}`;
  const views = listViews(id, members);
  const isSeenByPeer = views.some(({ up }) => up);
  if (!isUp && isSeenByPeer && failure === 'closed') {
    const { summary, remedy } = describeExhaustedDescriptors(id, node);
    return `${summary} ${remedy}`;
  }
  if (unreachableFrom.length > 0 && (isUp || isSeenByPeer)) {
    const suspects = members.some(({ peers }) => peers?.tls) ? 'network and the certificates' : 'network';
    return `${id} is running, but is unreachable from ${unreachableFrom.join(', ')}: check the ${suspects} between them. See their logs for the cause.`;
  }
  if (isSeenByPeer && failure === 'timeout')
    return `Other nodes can reach ${id}, but it did not answer this command in time: check ${isHanging ? 'whether it is overloaded, paused, CPU-throttled or out of file descriptors, and then its network' : 'its name and its network'}.`;
  if (isSeenByPeer) {
    const suspects = failure === 'other' ? 'network and the certificates' : 'network';
    return `Other nodes can reach ${id}, but this command cannot: check the ${suspects} between this machine and ${id}.`;
  }
  const isLost = views.length > 0 && views.every((view) => (view.silent_ms ?? Infinity) >= lostAfterMs);
  if (failure === 'timeout' && !isLost) {
    const suspects = isHanging
      ? 'whether its process is overloaded or paused, and then its network'
      : 'its name, its machine and its network';
    return `${id} did not answer in time, but may only be busy. Run status again in ${formatDuration(lostAfterMs)}. If this persists, check ${suspects}.`;
  }
  if (isHanging)
    return `${id} accepts connections, but does not answer: its process is paused or hangs, is down behind a proxy, or its network loses packets. Resume or restart ${node}.`;
  return undefined;
}

function adviseOnStoppedMembers(
  stopped: readonly MemberState[],
  {
    members,
    hasOnlyIsolatedViews,
  }: { readonly members: readonly MemberState[]; readonly hasOnlyIsolatedViews: boolean },
  command: CommandFormatter,
): readonly string[] {
  if (stopped.length === 0) return [];
  if (!members.some(({ isUp }) => isUp)) {
    return stopped.every(({ isLocal }) => isLocal === true)
      ? [
          `Start the nodes with "${command('up')}". If they have exited, their logs say why: see "${command('logs')}".`,
        ]
      : [
          'Start the nodes, or check the network and the certificates between this machine and the nodes. If they have exited, their logs say why.',
        ];
  }
  const perNode = stopped.filter(
    ({ node }, index) => stopped.findIndex((other) => other.node === node) === index,
  );
  const starts = perNode.map((member) => {
    const { node, failure, isLocal = false } = member;
    const start = hasOnlyIsolatedViews ? `If ${node} has stopped, start it` : `Start ${node}`;
    const how = isLocal ? ` with "${command('start', node)}"` : '';
    const network =
      failure === 'timeout' || failure === 'no-route' ? ', or check its machine and network' : '';
    return `${start}${how}${network}. If it has exited, its log says why, such as a disk error or a lack of memory: see ${locateLog(member, command)}.`;
  });
  const removal = adviseOnLostNodes(
    perNode.map(({ node }) => node),
    members,
    command,
  );
  return starts.length === 1 ? [[...starts, removal].join(' ')] : [...starts, removal];
}

/**
 * A plain `remove` needs a majority of the members that own partitions, no rebalance in progress, and enough members left for the quorums.
 * It names all lost nodes, because `apply` assigns no partition to a node that is down.
 */
function adviseOnLostNodes(
  nodes: readonly string[],
  members: readonly MemberState[],
  command: CommandFormatter,
): string {
  const { partitions_per_node: partitionCounts = {}, quorum } = members.find(({ ring }) => ring)?.ring ?? {};
  const isLost = (id: string): boolean => nodes.includes(findNodeOf(id, members));
  const ids = Object.keys(partitionCounts);
  const voters = ids.filter((id) => partitionCounts[id] !== 0);
  const [subject, object] = nodes.length === 1 ? ['it is', 'it'] : [`${nodes.join(', ')} are`, 'them'];
  if (voters.length > 0 && voters.filter(isLost).length >= voters.length / 2) {
    return (
      `Only if ${subject} permanently lost, and not merely cut off, give up the writes that no other node has. ` +
      'Removing a node that still runs can split the cluster for good ' +
      `(docs/operations/membership.md#without-a-majority): ${command('remove', ...nodes, '--without-majority', '--accept-loss')}`
    );
  }
  const replacement = `replace ${object} (docs/operations/runbooks.md#replace-a-dead-machine)`;
  const cluster = members.find((member) => member.cluster)?.cluster;
  if (cluster?.changing === true) {
    // Unlike `leave`, the removal or replacement of a node that is down does not wait for it.
    const isBeingRemoved = (node: string): boolean =>
      cluster.members.some(({ node: other, wish }) => other === node && wish?.go === 'remove');
    return nodes.every(isBeingRemoved)
      ? `If ${subject} permanently lost, wait for the membership change in progress, which removes ${object}. To monitor it: ${command('members')}`
      : `If ${subject} permanently lost, cancel the membership change in progress before you ${replacement}: ${command('cancel')}`;
  }
  if (quorum !== undefined && ids.filter((id) => !isLost(id)).length < Math.max(quorum.r, quorum.w))
    return `If ${subject} permanently lost, ${replacement}.`;
  return `If ${subject} permanently lost, ${replacement}, or continue without ${object}: ${command('remove', ...nodes)}`;
}

function locateLog(
  { node, isLocal = false }: Pick<MemberState, 'node' | 'isLocal'>,
  command: CommandFormatter,
): string {
  return isLocal
    ? `"${command('logs', node)}"`
    : `"journalctl --unit mini-dynamo" on the machine of ${node}, or the log of its container`;
}

/** A node on a full disk is healthy whenever compaction has just made a little room. */
function diskSpaceAdvice({ node, resources }: MemberState): readonly string[] {
  const freeBytesMin = Math.min(
    nearlyFull.freeBytes,
    nearlyFull.freeShare * (resources?.disk_size_bytes ?? 0),
  );
  return (resources?.disk_free_bytes ?? Infinity) < freeBytesMin
    ? [`The disk of ${node} is nearly full. Add disk space, or delete keys.`]
    : [];
}

function healthAdvice(member: MemberState): readonly string[] {
  const { id, healthCode } = member;
  if (healthCode === undefined) return diskSpaceAdvice(member);
  if (healthCode === 'DISK_FULL') return [`Add disk space on ${id}, or delete keys.`];
  if (healthCode === 'DISK_SLOW') return [formatSlowDiskRemedy(id)];
  if (healthCode.startsWith('DISK_'))
    return [`Check the disk of ${id}, which reports ${healthCode}. Its log has the error.`];
  if (healthCode === 'CLOCK_AHEAD')
    return [
      `Correct the clock of ${id} (NTP). If ${id} has just restarted after a crash, wait 30 s instead.`,
    ];
  if (healthCode.startsWith('CLOCK')) return [`Correct the clock of ${id} (NTP).`];
  return [`See the log of ${id} for the cause of ${healthCode}.`];
}

function maintenanceAdvice(
  { id, ring, cluster, peers, regions, safeToStop }: MemberState,
  command: CommandFormatter,
  nowMs: number,
): readonly string[] {
  // `remove` is refused during a rebalance, and for a node that has returned.
  const hasReturned = (entry: string): boolean =>
    peers?.peers.some((peer) => peer.id === entry && peer.up) === true;
  const removed =
    cluster?.changing === true ? [] : (ring?.removed ?? []).filter((entry) => !hasReturned(entry));
  // `remove` accepts node ids, so skip a worker (such as `n1-2`) if its node (`n1`) was removed too.
  const removedNodes = removed.filter(
    (entry) => !removed.some((other) => entry.replace(/-\d+$/, '') === other && other !== entry),
  );
  return [
    ...removedNodes.map(
      (node) =>
        `${node} was removed, and tombstones are kept for a day in case it returns. If its disk is lost, stop waiting: ${command('remove', node)}`,
    ),
    ...(regions?.others ?? []).flatMap(({ name, problem }) =>
      problem === '' ? [] : [`Reconnect region ${name}, or remove it. Details: ${command('regions')}`],
    ),
    ...(safeToStop?.possible === false ? [adviseOnTightQuorums({ ring, cluster }, command)] : []),
    ...(certificateWarnings(id, peers, nowMs).length > 0
      ? ['Renew the certificates: docs/operations/runbooks.md#rotate-certificates.']
      : []),
  ];
}

/** Never advises an `r` or `w` below a majority, with which atomic updates need more replicas instead of fewer. */
function adviseOnTightQuorums(
  { ring, cluster }: Pick<MemberState, 'ring' | 'cluster'>,
  command: CommandFormatter,
): string {
  const problem = 'Every restart makes requests fail, because the quorums need all nodes';
  const { n, r, w } = ring?.quorum ?? defaultQuorum;
  const majority = Math.floor(n / 2) + 1;
  if (n < defaultQuorum.n)
    return `${problem}: use at least three machines, and raise n to 3 (${raiseRunbook}).`;
  if (Math.max(r, w) === n) return `${problem}: set r and w to ${majority} in every nodes file.`;
  if (cluster?.changing === true)
    return `${problem}: wait for the membership change in progress. To monitor it: ${command('members')}`;
  return new Set(cluster?.members.map(({ node }) => node)).size < n
    ? `${problem}: add machines until there are ${n}.`
    : `${problem}: apply the plan that gives each key its ${n} copies. To see it: ${command('plan')}`;
}

function overloadAdvice({ id, load }: MemberState): readonly string[] {
  return (load?.queued ?? 0) > 0
    ? [
        `If requests keep queueing at ${id}, it is overloaded. ${remedies.limitConcurrency} ${remedies.addCapacity}`,
      ]
    : [];
}

function blockingKeyAdvice({ id, floor }: MemberState, command: CommandFormatter): readonly string[] {
  const [first] = floor?.blocking_keys ?? [];
  if (first === undefined) return [];
  const { kind, peer, code, key } = first;
  const [rejectingNode, keyLabel] = [kind === 'repair' ? id : peer, formatKey(first)];
  if (code.startsWith('DISK_'))
    return [`Add disk space on ${rejectingNode}, or repair its disk, so that it can store ${keyLabel}.`];
  if (code.startsWith('CLOCK_'))
    return [
      `Correct the clocks (NTP). ${rejectingNode} accepts ${keyLabel} once its clock reaches the version's timestamp.`,
    ];
  if (code === 'LIMIT_EXCEEDED' || code === 'VALUE_TOO_LARGE')
    return [
      `Give ${rejectingNode} the same valueBytesMax as the other nodes, or shrink or delete ${keyLabel}.`,
    ];
  if (code === 'REQUEST_TIMEOUT' || code === 'OVERLOADED')
    return [
      `Check the log, disk and network of ${rejectingNode}, which is up but does not store ${keyLabel} in time.`,
    ];
  const details = key === undefined ? '' : ` Its copies: ${command('why', key)}`;
  return [`Make sure that all replicas of ${keyLabel} are up, then overwrite or delete it.${details}`];
}

function repairAdvice(
  { id, antiEntropy, hints }: MemberState,
  command: CommandFormatter,
  causes: readonly Finding[],
): readonly string[] {
  // Whatever slows requests also makes replicas lag. They catch up once it is gone, and a repair would only add load.
  const isLagExplained = causes.some(explainsSymptoms) && antiEntropy?.enabled === true;
  // Under load, a comparison often finds a replica a few writes behind. A repair helps only if comparisons fail or do not run.
  const needsRepair = ({
    level: isInSync,
    unfinished,
    last_compared_ms,
  }: AntiEntropyPage['owners'][number]): boolean =>
    !isInSync && (antiEntropy?.enabled === false || unfinished > 0 || last_compared_ms === null);
  const isOutOfSync =
    antiEntropy !== undefined &&
    (!antiEntropy.evidence.complete || (!isLagExplained && antiEntropy.owners.some(needsRepair)));
  const leadIn =
    antiEntropy?.enabled === false
      ? `Anti-entropy is off at ${id}, so repair the replicas`
      : 'Anti-entropy brings the replicas in sync. To repair them';
  const pendingHandoffs = (antiEntropy?.foreign?.records ?? 0) + (antiEntropy?.foreign?.hints ?? 0);
  return [
    ...(isOutOfSync ? [`${leadIn} now: ${command('repair')}`] : []),
    ...(pendingHandoffs > 0
      ? [`Wait until ${id} has handed its records to their new owners. Progress: ${command('members')}`]
      : []),
    ...(hints !== undefined && hints.count > 0 && hints.last_error !== '' && !isLagExplained
      ? [
          `${id} delivers its hints as soon as their targets accept writes. Check the targets: ${command('health')}`,
        ]
      : []),
  ];
}
