/**
 * Builds the console's alarm, which has three parts: what is wrong, which clients are affected, and what to do. Each part's heading makes
 * sense on its own, for a reader in a hurry.
 */

import type { ClusterStats, RequestsPage } from '../src/frontends/http/console/console-schemas.ts';
import type { Member, NotedRequest, Readiness, Seen } from './cluster.ts';
import { failedCount } from './failure-counts.ts';
import { nameOf } from './key-names.ts';
import { durationOf, joined, several, timeOf } from './text.ts';

/** The failed requests of one client. */
export interface Hurt {
  readonly client: string;
  /** The number of failures in each of the last 60 seconds, oldest first. */
  readonly seconds: readonly number[];
  readonly title: string;
  readonly text: string;
}

export interface Trouble {
  readonly what: { readonly title: string; readonly text: string };
  readonly hurt: { readonly title: string; readonly text: string; readonly clients: readonly Hurt[] };
  readonly todo: {
    readonly title: string;
    readonly text: string;
    readonly command: string | undefined;
    readonly further: string;
  };
  /** Links to the consoles of other nodes, shown while the node that served this page is unreachable. */
  readonly others: readonly { readonly id: string; readonly url: string }[];
}

const minuteMs = 60_000;
/** Failures are reported as ongoing if the latest failure is more recent than this. */
const goesOnMs = 10_000;
const clientsMax = 3;

/** Advice by error code, for requests that fail although all nodes are up. */
const advice: readonly (readonly [codes: RegExp, title: string, text: string])[] = [
  [
    /OVERLOADED|^BUSY/,
    'Send fewer concurrent requests',
    'The nodes are overloaded. For a lasting fix, add nodes or use faster disks.',
  ],
  [/DISK_FULL/, 'Free space on the disk', 'Reads and deletes still work.'],
  [/DISK_|LOG_CORRUPT/, 'Check the disk', 'The node’s log shows the disk error.'],
  [/CLOCK/, 'Synchronise the clocks', 'One node’s clock differs from the other nodes’ clocks.'],
];

/** Returns the alarm to show, or undefined if the cluster is healthy. */
export function troubleOf(seen: Seen): Trouble | undefined {
  const { cluster, requests, isAbsent } = seen;
  if (isAbsent) return ownAbsence(seen);
  if (cluster === undefined) return troubleWithoutFigures(seen);
  const down = cluster.members.filter(({ state }) => state === 'down');
  const count = requests.failed_last_minute;
  if (down.length === 0 && cluster.remarks.length === 0 && count === 0) return undefined;
  const hurt = hurtOf(requests, cluster);
  const others: Trouble['others'] = [];
  if (down.length > 0) return { what: whatIsDown(cluster), hurt, todo: howToStart(cluster), others };
  const [remark] = cluster.remarks;
  if (remark !== undefined)
    return { what: whatIsRemarked(cluster.remarks), hurt, todo: nextOf(cluster.remarks), others };
  const [latest] = requests.failed;
  const [, title = 'Look at the requests below', text = latest?.cause ?? ''] =
    advice.find(([codes]) => codes.test(latest?.code ?? '')) ?? [];
  const isOver = (latest?.at ?? 0) < Date.now() - goesOnMs;
  return {
    what: {
      title: isOver ? 'Requests have failed' : 'Requests are failing',
      text: `All ${cluster.members.length} nodes are up. ${sentence(latest?.cause ?? '')}`,
    },
    hurt,
    todo: isOver
      ? {
          title: 'No action needed',
          text: 'The failures have stopped. The outcome of each request is listed below.',
          command: undefined,
          further: '',
        }
      : { title, text, command: undefined, further: '' },
    others,
  };
}

/** Builds the alarm for a user without the monitor permission. Such a user is only advised to notify an operator. */
function troubleWithoutFigures({ ready, requests }: Seen): Trouble | undefined {
  const fails = ready === undefined ? '' : failingOf(ready);
  if (fails === '' && requests.failed_last_minute === 0) return undefined;
  return {
    what:
      fails === ''
        ? { title: 'Requests have failed', text: sentence(requests.failed[0]?.cause ?? '') }
        : { title: fails, text: 'Too few replicas are up.' },
    hurt: hurtOf(requests, undefined),
    todo: {
      title: 'Tell an operator',
      text: fails === '' ? '' : sentence(ready?.message ?? ''),
      command: undefined,
      further: '',
    },
    others: [],
  };
}

/** Says whether reads, writes or both are failing. Returns an empty string if both work. */
function failingOf({ read, write }: Pick<Readiness, 'read' | 'write'>): string {
  if (read) return write ? '' : 'Writes are failing';
  return write ? 'Reads are failing' : 'Reads and writes are failing';
}

function ownAbsence({ cluster, atMs }: Seen): Trouble {
  const own = cluster?.id ?? 'This node';
  const others = (cluster?.members ?? []).flatMap(({ id, url, state }) =>
    id === own || state === 'down' || url === null ? [] : [{ id, url }],
  );
  const member = cluster?.members.find(({ id }) => id === own);
  return {
    what: {
      title: `${own} is not responding`,
      text: atMs === 0 ? '' : `This page shows its last known state, from ${timeOf(atMs)}.`,
    },
    hurt: {
      title: 'Clients must use other nodes',
      text: 'Clients that know several nodes fail over automatically.',
      clients: [],
    },
    todo: {
      title: `Start ${own}`,
      text: others.length === 0 ? '' : 'Until then, use the console of another node:',
      command: member?.start ?? undefined,
      further: '',
    },
    others,
  };
}

function whatIsDown({ members, quorum: { n, r, w }, read, write }: ClusterStats): Trouble['what'] {
  const down = members.filter(({ state }) => state === 'down');
  const up = members.filter(({ state }) => state !== 'down').map(({ id }) => id);
  const shortestMs = Math.min(...down.map(({ silent_ms: ms }) => ms ?? Infinity));
  const since =
    Number.isFinite(shortestMs) && shortestMs >= 1_000 ? `Down for ${durationOf(shortestMs)}. ` : '';
  const fails = failingOf({ read, write });
  const works = `Reads and writes continue through ${joined(up)}.`;
  // Warn if one more node failure would break the quorum. If there are more nodes than replicas, the answer depends on the key, so no
  // warning is shown.
  const isLast = members.length <= n && up.length - 1 < Math.max(r, w) && up.length > 1;
  const next = isLast ? ' If one more node stops, requests will fail.' : '';
  return {
    title: `${joined(down.map(({ id }) => id))} ${down.length === 1 ? 'is' : 'are'} down`,
    text: since + (fails === '' ? works + next : `${fails}: too few replicas are up.`),
  };
}

function howToStart({ members }: ClusterStats): Trouble['todo'] {
  const down = members.filter(({ state }) => state === 'down');
  const [first] = down;
  const host = hostOf(first?.url ?? null);
  const isElsewhere = host !== '' && !/^(?:127\.|localhost$|\[::1\])/.test(host);
  return {
    title: `Start ${joined(down.map(({ id }) => id))}`,
    text: isElsewhere ? `Run this on ${host}, the host of ${first?.id}:` : '',
    command:
      down.flatMap(({ start }, at) => (at === 0 || !isElsewhere ? (start ?? []) : [])).join(' && ') ||
      undefined,
    further: `If it crashes again, check ${logOf(first)}.`,
  };
}

/** Says where to find a node's log: the command that shows it, if known. */
function logOf({ id, start }: Partial<Member> = {}): string {
  if (start?.startsWith('npx') === true) return `“npx mini-dynamo logs ${id}”`;
  return start?.includes('systemctl') === true ? '“journalctl -u mini-dynamo”' : 'its log';
}

function hostOf(url: string | null): string {
  return url === null ? '' : new URL(url).hostname;
}

function whatIsRemarked(remarks: readonly string[]): Trouble['what'] {
  const [first = ''] = remarks;
  const [title = ''] = first.split(/[:.;](?= |$)/, 1);
  const isShort = title.length < 50 && !/^\S+$/.test(title);
  return {
    title: isShort ? title : `${/^[\w-]+(?=:)/.exec(first)?.[0] ?? 'The cluster'} needs attention`,
    text: remarks.join(' '),
  };
}

function nextOf(remarks: readonly string[]): Trouble['todo'] {
  const next = remarks.map((remark) => /Next: (.+)$/.exec(remark)?.[1]).find((step) => step !== undefined);
  return {
    title: next === undefined ? 'Wait, or investigate' : sentence(next).replace(/\.$/, ''),
    text: next === undefined ? 'This usually clears up within a minute. If it persists, run:' : '',
    command: next === undefined ? 'npx mini-dynamo status' : undefined,
    further: '',
  };
}

function hurtOf(page: RequestsPage, cluster: ClusterStats | undefined): Trouble['hurt'] {
  const { failed, failed_last_minute: count } = page;
  if (count === 0)
    return {
      title: 'No request failed in the last minute',
      text: cluster?.read === true && cluster.write ? 'Clients are not affected.' : '',
      clients: [],
    };
  const nowMs = Date.now();
  const listed = failed.filter(({ at }) => at > nowMs - minuteMs);
  const byClient = Map.groupBy(listed, ({ client }) => client);
  const isLowerBound = count > listed.length && failedCount(page).isLowerBound;
  const clients = [...byClient].sort(([, left], [, right]) => right.length - left.length);
  return {
    title: `${several(count, 'request')} failed in the last minute`,
    text:
      clients.length > clientsMax
        ? `See below for ${several(clients.length - clientsMax, 'more client')}.`
        : '',
    clients: clients
      .slice(0, clientsMax)
      .map(([client, requests]) => hurtClient(client, requests, cluster, { nowMs, isLowerBound })),
  };
}

function hurtClient(
  client: string,
  requests: readonly NotedRequest[],
  cluster: ClusterStats | undefined,
  { nowMs, isLowerBound }: { readonly nowMs: number; readonly isLowerBound: boolean },
): Hurt {
  const seconds = Array.from({ length: 60 }, () => 0);
  for (const { at } of requests) {
    const second = 59 - Math.floor((nowMs - at) / 1_000);
    if (second >= 0 && second < 60) seconds[second] = (seconds[second] ?? 0) + 1;
  }
  const writes = requests.filter(({ outcome }) => outcome !== 'Not read').length;
  const kind = writes === 0 ? 'read' : writes === requests.length ? 'write' : 'request';
  const goesOn = requests.some(({ at }) => at > nowMs - goesOnMs);
  const what = `${isLowerBound ? 'At least ' : ''}${several(requests.length, kind)} ${kind === 'read' ? 'of' : 'to'} ${branchOf(requests)}`;
  return {
    client,
    seconds,
    title: goesOn ? `${what}, still failing.` : `${what}. The failures have stopped.`,
    text: (cluster && quorumAdvice(requests, cluster)) ?? outcomesOf(requests),
  };
}

/** Describes the keys that the requests accessed: a single key, a shared prefix, or the number of keys. */
function branchOf(requests: readonly NotedRequest[]): string {
  const names = [
    ...new Set(
      requests.flatMap((request) => ('key' in request || 'key_base64' in request ? nameOf(request) : [])),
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
function quorumAdvice(requests: readonly NotedRequest[], { members }: ClusterStats): string | undefined {
  const up = members.filter(({ state }) => state !== 'down').length;
  const [, letter, count] = /[?&]([rw])=(\d+)/.exec(requests[0]?.request ?? '') ?? [];
  if (count === undefined || Number(count) <= up) return undefined;
  return `These requests require ${count} replicas, but only ${several(up, 'node')} ${up === 1 ? 'is' : 'are'} up. With ${letter}=${up} they would succeed.`;
}

function outcomesOf(requests: readonly NotedRequest[]): string {
  const outcomes = [...new Set(requests.map(({ outcome }) => outcome))];
  if (outcomes.length > 1) return 'The outcome of each request is listed below.';
  const [outcome = ''] = outcomes;
  const repeated = outcome === 'Not applied' || outcome === 'Not read' ? ' Clients can try again.' : '';
  return `${sentence(outcome)}${repeated}`;
}

function sentence(text: string): string {
  if (text === '') return '';
  // Do not capitalise a node id.
  const first = /^[a-z]+\d/.test(text) ? text.charAt(0) : text.charAt(0).toUpperCase();
  return `${first}${text.slice(1)}${/[.!?]$/.test(text) ? '' : '.'}`;
}
