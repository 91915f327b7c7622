/**
 * Proposes key groups for the prefixes whose transactions keep conflicting across nodes (recent/prefix-traffic.ts), or else for those whose
 * scripts are slow (recent/slow-prefixes.ts).
 *
 * A group cannot be removed, so only an operator adds one. The proposal is the narrowest prefix that covers the evidence, that `settings`
 * accepts, and whose requests are not mostly plain.
 */

import { validateGroupChange, validateGroupNames } from '../core/groups/group-names.ts';
import { knownRegions } from '../core/cluster/cluster-record.ts';
import { findActiveActiveOverlap } from '../core/cluster/home-transfer.ts';
import type { Observer } from '../ports/observer.ts';
import type { NodeApi } from '../node/node-api.ts';
import type { User } from '../serving/access/users.ts';
import { withoutDatabase } from '../core/groups/named-groups.ts';
import type { PrefixTraffic, RequestMix } from '../serving/recent/prefix-traffic.ts';
import { redactSecrets } from '../serving/recent/recent-requests.ts';
import type { Tally } from '../serving/recent/top-keys.ts';
import { remedies } from './remedies.ts';
import type { Finding, PrefixConflicts, SlowPrefix } from '../api/traffic-schemas.ts';
import { quoteText } from '../core/text/quote-text.ts';

export type Candidate = PrefixConflicts | SlowPrefix;

export const candidatesMax = 16;
/** Bounds the memory of `createAdviceLogger`. */
const loggedPrefixesMax = 256;

/** This member's prefixes that could become groups, as far as the user may read all of their keys. */
export function listCandidates(node: NodeApi, traffic: PrefixTraffic, user?: User): Candidate[] {
  return [
    ...listEligible(node, traffic.listConflicts(), user).map(([prefix, conflicts]) => ({
      prefix,
      conflicts,
    })),
    ...listEligible(node, traffic.listSlow(), user).map(([prefix, scripts]) => ({ prefix, scripts })),
  ];
}

type PrefixCount = readonly [prefix: string, count: number];

function listEligible(
  node: NodeApi,
  tallies: readonly Tally[],
  user: User | undefined,
): readonly PrefixCount[] {
  const candidates = tallies.flatMap(({ name, sum }): PrefixCount[] => {
    const bytes = Buffer.from(name, 'latin1');
    if (user?.mayReadPrefix(bytes) === false) return [];
    const prefix = redactSecrets(bytes).toString();
    // The text differs if it is not UTF-8, or holds a secret.
    return bytes.equals(Buffer.from(prefix)) && canAddGroups(node, [withoutDatabase(prefix)])
      ? [[prefix, sum]]
      : [];
  });
  return candidates.slice(0, candidatesMax);
}

/** Returns one finding for all proposed groups, since each `settings --groups` replaces the whole list. */
export function adviseGroups(
  node: NodeApi,
  candidates: readonly Candidate[],
  countRequests: (prefix: string) => RequestMix,
): Finding | undefined {
  const contended = chooseGroups(
    node,
    candidates.filter((each) => 'conflicts' in each).map(({ prefix, conflicts }) => [prefix, conflicts]),
    countRequests,
  );
  if (contended.length > 0) return describeProposal(node, 'contended-prefix', contended);
  const slow = chooseGroups(
    node,
    candidates.filter((each) => 'scripts' in each).map(({ prefix, scripts }) => [prefix, scripts]),
    countRequests,
  );
  return slow.length > 0 ? describeProposal(node, 'slow-prefix', slow) : undefined;
}

function chooseGroups(
  node: NodeApi,
  candidates: readonly PrefixCount[],
  countRequests: (prefix: string) => RequestMix,
): readonly PrefixCount[] {
  const counts = new Map<string, number>();
  for (const [prefix, count] of candidates) {
    const { plain, other } = countRequests(prefix);
    if (plain > Math.max(other, count)) continue;
    const name = withoutDatabase(prefix);
    counts.set(name, (counts.get(name) ?? 0) + count);
  }
  // A prefix precedes the longer ones only if it has a higher count. Those then overlap it.
  const ranked = [...counts].sort(
    ([left, leftCount], [right, rightCount]) => rightCount - leftCount || right.length - left.length,
  );
  const prefixes: string[] = [];
  for (const [prefix] of ranked) if (canAddGroups(node, [...prefixes, prefix])) prefixes.push(prefix);
  return ranked.filter(([prefix]) => prefixes.includes(prefix));
}

/** Returns a function that logs each proposal once. It judges by this member's requests, since only a user may ask the others for theirs. */
export function createAdviceLogger(node: NodeApi, traffic: PrefixTraffic, observer: Observer): () => void {
  const logged = new Set<string>();
  return () => {
    const countRequests = (prefix: string): RequestMix => traffic.countRequests(Buffer.from(prefix));
    const finding = adviseGroups(node, listCandidates(node, traffic), countRequests);
    if (finding === undefined || logged.size >= loggedPrefixesMax) return;
    const { summary, remedy, command = '', prefixes = [] } = finding;
    if (prefixes.every((prefix) => logged.has(prefix))) return;
    for (const prefix of prefixes) logged.add(prefix);
    const action = `If status, which sees the requests of all nodes, proposes the group too, run: ${command}`;
    observer.log('warn', 'groups.proposed', `${summary} ${remedy} ${action}`);
  };
}

function canAddGroups({ members: { record, settings }, caches }: NodeApi, added: readonly string[]): boolean {
  const groups = [...settings.groups, ...added];
  const problem =
    validateGroupNames(groups) ??
    validateGroupChange(settings.groups, groups) ??
    findActiveActiveOverlap(knownRegions(record), groups);
  // Keys with siblings would stay outside the group, and the keys of a cache could no longer be evicted one by one.
  const isReserved = [...settings.siblings, ...(caches?.status().caches ?? [])]
    .map(({ prefix }) => withoutDatabase(prefix))
    .some((prefix) => added.some((name) => name.startsWith(prefix) || prefix.startsWith(name)));
  return problem === undefined && !isReserved && record.regions === undefined;
}

function describeProposal(
  node: NodeApi,
  kind: 'contended-prefix' | 'slow-prefix',
  chosen: readonly PrefixCount[],
): Finding {
  const prefixes = chosen.map(([prefix]) => prefix);
  const count = chosen.reduce((sum, [, each]) => sum + each, 0);
  const isContended = kind === 'contended-prefix';
  const existing = node.members.settings.groups;
  const groups = formatGroupList([...existing, ...prefixes]);
  const names = prefixes.map(quoteText).join(' and ');
  return {
    kind,
    prefixes,
    groups,
    command: `mini-dynamo settings --groups '${groups}'`,
    summary: isContended
      ? `Contended prefix: at least ${count} transactions under ${names} conflicted across nodes in the last minute.`
      : `Slow prefix: about ${count} multi-key scripts under ${names} kept a shared key busy in the last minute, outside any key group.`,
    remedy:
      (isContended
        ? `${remedies.useOneNode} That can be undone. ${remedies.addGroup} for ${names} if it is not enough. `
        : `${remedies.addGroup} for ${names}, so that a script writes one record instead of one for each key. ` +
          'It takes all keys with the prefix, in every database, so first check that none are sessions or cache entries. ') +
      `A group lives on ${node.ring().quorum.n} nodes however large the cluster grows, and cannot be a cache. ` +
      'It cannot be removed: the only way back is "restore --merge" of a backup into a new cluster.' +
      (existing.length === 0 ? ' If you need hash tags, also list {}, which cannot be added later.' : ''),
  };
}

/** The argument of `settings --groups`. Characters that a shell, a terminal or the list's parser would interpret become JSON escapes. */
function formatGroupList(names: readonly string[]): string {
  const escaped = names.map((name) =>
    name.replaceAll(
      /[^\w:/.#@{}-]/g,
      (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
    ),
  );
  return escaped.join() === names.join() ? names.join() : `["${escaped.join('","')}"]`;
}
