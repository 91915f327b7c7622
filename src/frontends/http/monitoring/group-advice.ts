/**
 * Proposes key groups for the prefixes whose transactions keep conflicting across nodes (recent/prefix-traffic.ts).
 *
 * A group cannot be removed, so only an operator adds one. The proposal is the narrowest prefix that covers the conflicts, that `settings`
 * accepts, and whose requests are not mostly plain.
 */

import { validateGroupChange, validateGroupNames } from '../../../core/groups/group-names.ts';
import { knownRegions } from '../../../core/ring/cluster-record.ts';
import { findActiveActiveOverlap } from '../../../core/ring/home-transfer.ts';
import type { Observer } from '../../../ports/observer.ts';
import type { NodeApi } from '../../../replica/node-api.ts';
import type { User } from '../../access/users.ts';
import { withoutDatabase, type PrefixTraffic, type RequestMix } from '../../recent/prefix-traffic.ts';
import { redactSecrets } from '../../recent/recent-requests.ts';
import type { Finding, PrefixConflicts } from '../console/traffic-schemas.ts';
import { quoteText } from './quote-text.ts';

export const candidatesMax = 16;
/** Bounds the memory of `createAdviceLogger`. */
const loggedPrefixesMax = 256;

/** This member's prefixes that could become groups, as far as the user may read all of their keys. */
export function listCandidates(node: NodeApi, traffic: PrefixTraffic, user?: User): PrefixConflicts[] {
  const candidates = traffic.listConflicts().flatMap(({ name, sum: conflicts }) => {
    const bytes = Buffer.from(name, 'latin1');
    if (user?.mayRead(bytes) === false) return [];
    const prefix = redactSecrets(bytes).toString();
    // The text differs if it is not UTF-8, or holds a secret.
    return bytes.equals(Buffer.from(prefix)) && canAddGroups(node, [withoutDatabase(prefix)])
      ? [{ prefix, conflicts }]
      : [];
  });
  return candidates.slice(0, candidatesMax);
}

/** Returns one finding for all proposed groups, since each `settings --groups` replaces the whole list. */
export function adviseGroups(
  node: NodeApi,
  candidates: readonly PrefixConflicts[],
  countRequests: (prefix: string) => RequestMix,
): Finding | undefined {
  const counts = new Map<string, number>();
  for (const { prefix, conflicts } of candidates) {
    const { plain, other } = countRequests(prefix);
    if (plain > Math.max(other, conflicts)) continue;
    const name = withoutDatabase(prefix);
    counts.set(name, (counts.get(name) ?? 0) + conflicts);
  }
  // A prefix has at least the conflicts of the longer ones, so it precedes them only if it has more. Those then overlap it.
  const ranked = [...counts].sort(
    ([left, leftCount], [right, rightCount]) => rightCount - leftCount || right.length - left.length,
  );
  const prefixes: string[] = [];
  for (const [prefix] of ranked) if (canAddGroups(node, [...prefixes, prefix])) prefixes.push(prefix);
  if (prefixes.length === 0) return undefined;
  const conflicts = prefixes.reduce((sum, prefix) => sum + (counts.get(prefix) ?? 0), 0);
  return describeProposal(node, prefixes, conflicts);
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

function describeProposal(node: NodeApi, prefixes: string[], conflicts: number): Finding {
  const existing = node.members.settings.groups;
  const groups = formatGroupList([...existing, ...prefixes]);
  const names = prefixes.map(quoteText).join(' and ');
  return {
    kind: 'contended-prefix',
    prefixes,
    groups,
    command: `mini-dynamo settings --groups '${groups}'`,
    summary: `Contended prefix: ${conflicts} transactions under ${names} conflicted across nodes in the last minute.`,
    remedy:
      `Connect these clients through Sentinel, and so to one node, which can be undone. Or add a key group for ${names}: ` +
      `a group cannot be removed, and lives on ${node.ring().quorum.n} nodes however large the cluster grows.` +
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
