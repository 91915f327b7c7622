/**
 * Builds the console's alarm, which has three parts: what is wrong, which clients are affected, and what to do. Each part's heading makes
 * sense on its own, for a reader in a hurry.
 */

import { formatDuration } from '../src/core/text/format-duration.ts';
import { pluralize } from '../src/core/text/pluralize.ts';
import type { ClusterStats, RequestsPage } from '../src/api/console-schemas.ts';
import { isFault, isTaskFailure } from '../src/diagnosis/finding-kinds.ts';
import { remedies } from '../src/diagnosis/remedies.ts';
import type { Finding, TrafficPage } from '../src/api/traffic-schemas.ts';
import type { Member, RecentRequest, Readiness, ClusterSnapshot } from './cluster-snapshot.ts';
import { escapeName } from './escapes.ts';
import { countFailed } from './failure-counts.ts';
import { toName } from './key-names.ts';
import { hasFailures, listFindings, summariseLastMinute } from './traffic.ts';
import { formatLatency, joinNames, formatTime } from './format.ts';

/** The failed requests of one client. */
export interface AffectedClient {
  readonly client: string;
  /** The number of failures in each of the last 60 seconds, oldest first. */
  readonly seconds: readonly number[];
  readonly title: string;
  readonly text: string;
}

export interface Incident {
  readonly cause: { readonly title: string; readonly text: string };
  readonly impact: {
    readonly title: string;
    readonly text: string;
    readonly clients: readonly AffectedClient[];
  };
  readonly action: {
    readonly title: string;
    readonly text: string;
    readonly command: string | undefined;
    readonly followUp: string;
  };
  /** Links to the consoles of other nodes, shown while the node that served this page is unreachable, or reaches no other node. */
  readonly otherNodes: readonly { readonly id: string; readonly url: string }[];
}

const minuteMs = 60_000;
/** Failures are reported as ongoing if the latest failure is more recent than this. */
const ongoingMs = 10_000;
const symptomsMsMin = 10_000;
const clientsMax = 3;
const unlistedText = 'This page lists only requests for keys that you may read, from nodes that respond.';

/** Advice by error code, for requests that fail although all nodes are up. */
const advice: readonly (readonly [codes: RegExp, title: string, text: string])[] = [
  [
    /OVERLOADED|^BUSY/,
    'Send fewer concurrent requests',
    `The nodes are overloaded. Check their CPU and disks. ${remedies.addCapacity}`,
  ],
  [/DISK_FULL/, 'Free space on the disk', 'Reads and deletes still work.'],
  [/DISK_|LOG_CORRUPT/, 'Check the disk', 'The node’s log shows the disk error.'],
  [/CLOCK/, 'Synchronise the clocks', 'One node’s clock differs from the other nodes’ clocks.'],
];

const waitOrInvestigate: Incident['action'] = {
  title: 'Wait, or investigate',
  text: 'This usually clears up within a minute. If it persists, run:',
  command: 'mini-dynamo status',
  followUp: 'In a checkout, or a project that depends on it, prefix the command with npx.',
};

/** Returns the alarm to show, or undefined if the cluster is healthy. */
export function detectIncident(snapshot: ClusterSnapshot): Incident | undefined {
  const { cluster, traffic, requests, isUnreachable } = snapshot;
  if (isUnreachable) return describeUnreachableNode(snapshot);
  if (cluster === undefined) return detectIncidentWithoutStats(snapshot);
  const findings = listFindings(traffic);
  const diagnosis =
    chooseCause(cluster, findings) ?? describeTaskFailures(traffic) ?? describeSymptoms(cluster, snapshot);
  if (diagnosis === undefined && requests.failed_last_minute === 0) return undefined;
  const failures = describeImpact(snapshot);
  const impact =
    describeUnavailability(requests, cluster) ??
    (traffic === undefined || findings.length === 0 ? failures : addSlowdown(failures, traffic));
  const otherNodes: Incident['otherNodes'] =
    cluster.alone === true ? toLinks(cluster.members.filter(({ state }) => state === 'down')) : [];
  if (diagnosis !== undefined) return { ...diagnosis, impact, otherNodes };
  const [latest] = requests.failed;
  const [, title = 'Look at the requests below', text = latest?.cause ?? ''] =
    advice.find(([codes]) => codes.test(latest?.code ?? '')) ?? [];
  const hasStopped = (latest?.at ?? 0) < Date.now() - ongoingMs;
  return {
    cause: {
      title: hasStopped ? 'Requests have failed' : 'Requests are failing',
      text: `All ${cluster.members.length} nodes are up. ${toSentence(latest?.cause ?? '')}`,
    },
    impact,
    action: hasStopped
      ? {
          title: 'No action needed',
          text: 'The failures have stopped. The outcome of each request is listed below.',
          command: undefined,
          followUp: '',
        }
      : { title, text, command: undefined, followUp: '' },
    otherNodes,
  };
}

/** The text of the Failed tab while it lists no request. It must not contradict the alarm. */
export function describeEmptyFailureList({
  cluster,
  ready,
  traffic,
  requests,
  isUnreachable,
}: ClusterSnapshot): string {
  if (isUnreachable) return 'This page cannot list failed requests while its node is not responding.';
  const readiness = cluster ?? ready;
  const failureTitle = readiness === undefined ? '' : describeFailing(readiness);
  if (failureTitle === '' && hasFailures(traffic, 10 * minuteMs))
    return `Requests have failed. ${unlistedText}`;
  const hasClientErrors = traffic?.samples.some((sample) => sample.errors > sample.store_errors) === true;
  const note = hasClientErrors
    ? ' Client errors, such as an unknown command or a wrong password, are not listed.'
    : '';
  return failureTitle === ''
    ? `No request failed ${describeCoverage(requests)}${note}`
    : `${failureTitle}, but this page cannot list the requests that clients send to unreachable nodes.`;
}

/** Ends a sentence that denies any failed or slow request with the time and the nodes for which that is known. */
export function describeCoverage(
  { unreported = [], running_ms: runningMs = Infinity }: RequestsPage,
  windowMs = 10 * minuteMs,
): string {
  const window = windowMs === minuteMs ? 'minute' : `${windowMs / minuteMs} minutes`;
  const time =
    runningMs < windowMs ? `since a node started ${formatDuration(runningMs)} ago` : `in the last ${window}`;
  return unreported.length === 0
    ? `${time}.`
    : `on the nodes that respond ${time}. Requests to ${joinNames(unreported)} are unknown.`;
}

/** Chooses the most urgent cause. Findings come after the faults of nodes, but replace the symptoms of load, which they explain. */
function chooseCause(
  cluster: ClusterStats,
  findings: readonly Finding[],
): Pick<Incident, 'cause' | 'action'> | undefined {
  const { members, remarks, symptoms } = cluster;
  const withFindings = ({ title, text }: Incident['cause']): Incident['cause'] => ({
    title,
    text: [text, ...findings.map(({ summary }) => summary)].join(' ').trim(),
  });
  if (cluster.alone === true)
    return { cause: withFindings(describeIsolation(cluster)), action: adviseNetworkCheck(cluster) };
  if (members.some(({ state }) => state === 'down'))
    return { cause: withFindings(describeDownNodes(cluster)), action: adviseRestart(cluster) };
  const faults = remarks.filter((remark) => !symptoms.includes(remark));
  // A sick node or a broken link explains the remarks, which may even say that a running node is down.
  const finding = findings.find(isFault) ?? (faults.length === 0 ? findings[0] : undefined);
  if (finding === undefined) {
    if (faults.length === 0) return undefined;
    return { cause: withFindings(describeWarnings(faults)), action: waitOrInvestigate };
  }
  const [title, actionTitle] = chooseHeadings(finding);
  const text = [...new Set(findings.map(({ remedy }) => remedy))].join(' ');
  return {
    cause: withFindings({ title, text: '' }),
    action: {
      title: actionTitle,
      text,
      command: findings.find(({ command }) => command)?.command,
      followUp: '',
    },
  };
}

function describeTaskFailures(
  traffic: TrafficPage | undefined,
): Pick<Incident, 'cause' | 'action'> | undefined {
  const findings = traffic?.findings.filter(isTaskFailure) ?? [];
  if (findings.length === 0) return undefined;
  const text = [...new Set(findings.map(({ remedy }) => remedy))].join(' ');
  return {
    cause: {
      title: 'A background task keeps failing',
      text: findings.map(({ summary }) => summary).join(' '),
    },
    action: { title: 'Remove the cause of its error', text, command: undefined, followUp: '' },
  };
}

/** Reports symptoms without a known cause, once they have lasted. A healthy cluster under load shows them for moments. */
function describeSymptoms(
  { remarks }: ClusterStats,
  { atMs, remarksSinceMs = atMs }: ClusterSnapshot,
): Pick<Incident, 'cause' | 'action'> | undefined {
  if (atMs - remarksSinceMs < symptomsMsMin) return undefined;
  return {
    cause: { ...describeWarnings(remarks), title: 'The cluster is catching up' },
    action: waitOrInvestigate,
  };
}

function chooseHeadings({
  kind,
  node = 'A node',
  peer = 'another',
}: Finding): readonly [cause: string, action: string] {
  if (kind === 'crash-loop') return [`${node} keeps restarting`, `Read the log of ${node}`];
  if (kind === 'no-descriptors')
    return [`${node} has no file descriptors left`, `Raise the limit of ${node}`];
  if (kind === 'flapping-node') return [`The link of ${node} is flapping`, `Check the network of ${node}`];
  if (kind === 'limping-node') return [`${node} is limping`, `Check ${node}`];
  if (kind === 'broken-link') return [`${node} and ${peer} cannot reach each other`, 'Repair their link'];
  if (kind === 'slow-link') return [`The link between ${node} and ${peer} is slow`, 'Check their link'];
  if (kind === 'hot-key') return ['A key is hot', 'Take load off the key'];
  if (kind === 'contended-prefix')
    return ['Transactions conflict across nodes', 'Use one node, or add a key group'];
  if (kind === 'slow-prefix') return ['Scripts wait for a shared key', 'Consider a key group'];
  if (kind === 'serial-waits') return ['A command holds up its connection', 'Change how the client sends it'];
  if (kind === 'connection-backlog') return ['A client has a backlog', 'Shed load, or add capacity'];
  if (kind === 'big-value') return ['A value is big', 'Transfer less of it'];
  if (kind === 'slow-script') return ['A script is slow', 'Shorten the script'];
  return [`${node} is slow`, `Check the ${kind === 'slow-disk' ? 'disk' : 'machine'} of ${node}`];
}

/** Adds what clients suffer besides failures. The nodes cannot see a call that its client gave up after waiting or retrying. */
function addSlowdown(failures: Incident['impact'], traffic: TrafficPage): Incident['impact'] {
  const { conflicts, p99Ms } = summariseLastMinute(traffic);
  const sentences = [
    p99Ms > 0 && `In the last minute, the p99 latency reached ${formatLatency(p99Ms)}.`,
    conflicts > 0 && `${pluralize(conflicts, 'update')} conflicted.`,
    'The nodes cannot count the calls that clients gave up.',
  ];
  return {
    title:
      failures.clients.length === 0
        ? 'Clients may wait or time out'
        : failures.title.replace(/^(?=\d)/, 'At least '),
    text: sentences.filter(Boolean).join(' '),
    clients: failures.clients,
  };
}

/** Builds the alarm for a user without the monitor permission. Such a user is only advised to notify an operator. */
function detectIncidentWithoutStats({ ready, requests }: ClusterSnapshot): Incident | undefined {
  const failureTitle = ready === undefined ? '' : describeFailing(ready);
  if (failureTitle === '' && requests.failed_last_minute === 0) return undefined;
  return {
    cause:
      failureTitle === ''
        ? { title: 'Requests have failed', text: toSentence(requests.failed[0]?.cause ?? '') }
        : { title: failureTitle, text: 'This node reaches too few replicas.' },
    impact:
      describeUnavailability(requests, ready) ??
      describeImpact({ requests, cluster: undefined, traffic: undefined }),
    action: {
      title: 'Tell an operator',
      text: failureTitle === '' ? '' : toSentence(ready?.message ?? ''),
      command: undefined,
      followUp: '',
    },
    otherNodes: [],
  };
}

/** Says whether reads, writes or both are failing. Returns an empty string if both work. */
function describeFailing({ read, write }: Pick<Readiness, 'read' | 'write'>): string {
  if (read) return write ? '' : 'Writes are failing';
  return write ? 'Reads are failing' : 'Reads and writes are failing';
}

function describeUnreachableNode({ cluster, atMs }: ClusterSnapshot): Incident {
  const localId = cluster?.id ?? 'This node';
  const otherNodes = toLinks(
    (cluster?.members ?? []).filter(({ id, state }) => id !== localId && state !== 'down'),
  );
  const member = cluster?.members.find(({ id }) => id === localId);
  return {
    cause: {
      title: `${localId} is not responding`,
      text: atMs === 0 ? '' : `This page shows its last known state, from ${formatTime(atMs)}.`,
    },
    impact: {
      title: 'Clients must use other nodes',
      text: 'Clients that know several nodes fail over automatically.',
      clients: [],
    },
    action: {
      title: `Start ${localId} if it has stopped`,
      text: '',
      command: member?.start ?? undefined,
      followUp: '',
    },
    otherNodes,
  };
}

function toLinks(members: readonly Member[]): Incident['otherNodes'] {
  return members.flatMap(({ id, url }) => (url === null ? [] : [{ id, url }]));
}

/** A node that reaches no other node cannot tell whether they have stopped, or its own network has failed. */
function describeIsolation(cluster: ClusterStats): Incident['cause'] {
  const down = cluster.members.filter(({ state }) => state === 'down').map(({ id }) => id);
  const failureTitle = describeFailing(cluster);
  return {
    title: `${cluster.id} reaches no other node`,
    text:
      `It may be cut off itself, or ${joinNames(down)} may have stopped.` +
      (failureTitle === '' ? '' : ` ${failureTitle} on this node.`),
  };
}

function adviseNetworkCheck(cluster: ClusterStats): Incident['action'] {
  return { ...adviseRestart(cluster), followUp: `If they are running, check the network of ${cluster.id}.` };
}

function describeDownNodes({ members, quorum: { n, r, w }, read, write }: ClusterStats): Incident['cause'] {
  const down = members.filter(({ state }) => state === 'down');
  const up = members.filter(({ state }) => state !== 'down').map(({ id }) => id);
  const shortestMs = Math.min(...down.map(({ silent_ms: ms }) => ms ?? Infinity));
  const since =
    Number.isFinite(shortestMs) && shortestMs >= 1_000 ? `Down for ${formatDuration(shortestMs)}. ` : '';
  const failureTitle = describeFailing({ read, write });
  const stillServing = `Reads and writes continue through ${joinNames(up)}.`;
  // Warn if one more node failure would break the quorum. If there are more nodes than replicas, the answer depends on the key, so no
  // warning is shown.
  const isAtQuorumLimit = members.length <= n && up.length - 1 < Math.max(r, w) && up.length > 1;
  const next = isAtQuorumLimit ? ' If one more node stops, requests will fail.' : '';
  return {
    title: `${joinNames(down.map(({ id }) => id))} ${down.length === 1 ? 'is' : 'are'} down`,
    text: since + (failureTitle === '' ? stillServing + next : `${failureTitle}: too few replicas are up.`),
  };
}

function adviseRestart({ members }: ClusterStats): Incident['action'] {
  const down = members.filter(({ state }) => state === 'down');
  const [first] = down;
  const host = parseHost(first?.url ?? null);
  const isRemote = host !== '' && !/^(?:127\.|localhost$|\[::1\])/.test(host);
  return {
    title: `Start ${joinNames(down.map(({ id }) => id))} if ${down.length === 1 ? 'it has' : 'they have'} stopped`,
    text: isRemote ? `Run this on ${host}, the host of ${first?.id}:` : '',
    command:
      down.flatMap(({ start }, at) => (at === 0 || !isRemote ? (start ?? []) : [])).join(' && ') || undefined,
    followUp: `If its process is still running, check whether it is paused, overloaded or cut off. If it crashes again, check ${describeLogLocation(first)}.`,
  };
}

/** Says where to find a node's log: the command that shows it, if known. */
function describeLogLocation({ id, start }: Partial<Member> = {}): string {
  const program = /^(?:npx )?mini-dynamo/.exec(start ?? '')?.[0];
  if (program !== undefined) return `“${program} logs ${id}”`;
  return start?.includes('systemctl') === true ? '“journalctl -u mini-dynamo”' : 'its log';
}

function parseHost(url: string | null): string {
  return url === null ? '' : new URL(url).hostname;
}

function describeWarnings(remarks: readonly string[]): Incident['cause'] {
  const [first = ''] = remarks;
  const [title = ''] = first.split(/[:.;](?= |$)/, 1);
  const isShort = title.length < 50 && !/^\S+$/.test(title);
  return {
    title: isShort ? title : `${/^[\w-]+(?=:)/.exec(first)?.[0] ?? 'The cluster'} needs attention`,
    text: remarks.map(toSentence).join(' '),
  };
}

/** Says what awaits clients while the node lacks a quorum, if no request has failed yet. An empty list of failures is no good news then. */
function describeUnavailability(
  { failed_last_minute: failedCount }: RequestsPage,
  readiness: Pick<Readiness, 'read' | 'write'> | undefined,
): Incident['impact'] | undefined {
  if (failedCount > 0 || readiness === undefined || (readiness.read && readiness.write)) return undefined;
  const kinds = readiness.read ? 'writes' : readiness.write ? 'reads' : 'reads and writes';
  return {
    title: `Clients must expect ${kinds} to fail`,
    text: 'This page cannot count the requests that clients send to unreachable nodes.',
    clients: [],
  };
}

function describeImpact({
  requests: page,
  cluster,
  traffic,
}: Pick<ClusterSnapshot, 'requests' | 'cluster' | 'traffic'>): Incident['impact'] {
  const { failed, failed_last_minute: count } = page;
  if (count === 0 && hasFailures(traffic, minuteMs))
    return { title: 'Requests have failed', text: unlistedText, clients: [] };
  const down = cluster?.members.filter(({ state }) => state === 'down').map(({ id }) => id) ?? [];
  const unreported = [...new Set([...down, ...(page.unreported ?? [])])];
  if (count === 0 && unreported.length > 0)
    return {
      title: `Clients of ${joinNames(unreported)} may be failing`,
      text: `Only clients that know several nodes fail over. No request failed ${describeCoverage({ ...page, unreported }, minuteMs)}`,
      clients: [],
    };
  if (count === 0)
    return {
      title: 'No known failures',
      text: `No request failed ${describeCoverage(page, minuteMs)}`,
      clients: [],
    };
  const nowMs = Date.now();
  const recent = failed.filter(({ at }) => at > nowMs - minuteMs);
  const byClient = new Map(recent.map(({ client }): [string, RecentRequest[]] => [client, []]));
  for (const request of recent) byClient.get(request.client)?.push(request);
  const isLowerBound = count > recent.length && countFailed(page).isLowerBound;
  const clients = [...byClient].sort(([, left], [, right]) => right.length - left.length);
  return {
    title: `${page.more_failed || unreported.length > 0 ? 'At least ' : ''}${pluralize(count, 'request')} failed in the last minute`,
    text:
      clients.length > clientsMax
        ? `See below for ${pluralize(clients.length - clientsMax, 'more client')}.`
        : '',
    clients: clients
      .slice(0, clientsMax)
      .map(([client, requests]) =>
        describeAffectedClient(client, requests, cluster, { nowMs, isLowerBound }),
      ),
  };
}

function describeAffectedClient(
  client: string,
  requests: readonly RecentRequest[],
  cluster: ClusterStats | undefined,
  { nowMs, isLowerBound }: { readonly nowMs: number; readonly isLowerBound: boolean },
): AffectedClient {
  const seconds = Array.from({ length: 60 }, () => 0);
  for (const { at } of requests) {
    const second = 59 - Math.floor((nowMs - at) / 1_000);
    if (second >= 0 && second < 60) seconds[second] = (seconds[second] ?? 0) + 1;
  }
  const writes = requests.filter(({ outcome }) => outcome !== 'Not read').length;
  const kind = writes === 0 ? 'read' : writes === requests.length ? 'write' : 'request';
  const isOngoing = requests.some(({ at }) => at > nowMs - ongoingMs);
  const summary = `${isLowerBound ? 'At least ' : ''}${pluralize(requests.length, kind)} ${kind === 'read' ? 'of' : 'to'} ${escapeName(describeKeys(requests))}`;
  return {
    client,
    seconds,
    title: isOngoing ? `${summary}, still failing.` : `${summary}. The failures have stopped.`,
    text: (cluster && quorumAdvice(requests, cluster)) ?? describeOutcomes(requests),
  };
}

/** Describes the keys that the requests accessed: a single key, a shared prefix, or the number of keys. */
function describeKeys(requests: readonly RecentRequest[]): string {
  const names = [
    ...new Set(
      requests.flatMap((request) => ('key' in request || 'key_base64' in request ? toName(request) : [])),
    ),
  ];
  const [first] = names;
  if (first === undefined) return 'several keys';
  if (names.length === 1) return first;
  const branch = /^.*?[/:]/.exec(first)?.[0];
  return branch !== undefined && names.every((name) => name.startsWith(branch))
    ? branch
    : `${names.length} keys`;
}

/** Advice for requests whose quorum is larger than the number of nodes that are up. */
function quorumAdvice(requests: readonly RecentRequest[], { members }: ClusterStats): string | undefined {
  const up = members.filter(({ state }) => state !== 'down').length;
  const [, letter, count] = /[?&]([rw])=(\d+)/.exec(requests[0]?.request ?? '') ?? [];
  if (count === undefined || Number(count) <= up) return undefined;
  return `These requests require ${count} replicas, but only ${pluralize(up, 'node')} ${up === 1 ? 'is' : 'are'} up. With ${letter}=${up} they would succeed.`;
}

function describeOutcomes(requests: readonly RecentRequest[]): string {
  const outcomes = [...new Set(requests.map(({ outcome }) => outcome))];
  if (outcomes.length > 1) return 'The outcome of each request is listed below.';
  const [outcome = ''] = outcomes;
  const retryAdvice = outcome === 'Not applied' || outcome === 'Not read' ? ' Clients can try again.' : '';
  return `${toSentence(outcome)}${retryAdvice}`;
}

function toSentence(text: string): string {
  if (text === '') return '';
  // Do not capitalise a node id.
  const first = /^[a-z-]+\d|^[\w-]+:/.test(text) ? text.charAt(0) : text.charAt(0).toUpperCase();
  return `${first}${text.slice(1)}${/[.!?]$/.test(text) ? '' : '.'}`;
}
