/**
 * Relates a node's `n` to the one in the cluster record.
 *
 * Quorums that are meant for fewer copies than there are don't overlap, so a node with a lower `n` never serves. A higher `n` is safe: the
 * node's quorums are only too large, until the next plan adds the copies. That is how `n` is raised.
 */

import { pluralize } from '../text/pluralize.ts';
import { defaultQuorum, type NodeConfig, type NodeId, type QuorumSettings } from '../config.ts';
import { StoreError } from '../errors.ts';
import {
  createInitialRecord,
  listVoters,
  recoveryVersionJump,
  type ClusterRecord,
} from './cluster-record.ts';

export const raiseRunbook = 'docs/operations/runbooks.md#grow-to-three-copies';

/** The replies of the members that are up. */
export type QuorumReports = ReadonlyMap<NodeId, { readonly quorum?: QuorumSettings | undefined } | undefined>;

const newClusterAdvice =
  'For another n, create a new cluster, and fill it from a backup with "mini-dynamo restore --merge"';

interface PlannedChange {
  readonly record: ClusterRecord;
  readonly next: ClusterRecord;
  /** The records of the other regions, as far as they are known. */
  readonly otherRegions: readonly ClusterRecord[];
}

/** The number of copies of each key, or the higher number that a change in progress leads to. */
export function countReplicas({ owners, next }: Pick<ClusterRecord, 'owners' | 'next'>): number {
  return [...owners, ...(next?.owners ?? [])].reduce((max, { length }) => Math.max(max, length), 0);
}

/** The lowest `n` with which a node may serve. */
export function findLowestN(record: ClusterRecord): number {
  return Math.max(record.n ?? 0, countReplicas(record));
}

/** The `n` with which the data was written, given a node's quorums. It is below the node's `n` until a raise is complete. */
export function findWrittenN(record: ClusterRecord, { n, w }: Pick<QuorumSettings, 'n' | 'w'>): number {
  return record.n ?? (mayHaveShrunk(record, w) ? n : countReplicas({ owners: record.owners }));
}

/** Says why a node with this `n` must not serve; undefined if it may. `source` names the origin of `n`, such as a file. */
export function describeLowN(
  { n }: QuorumSettings,
  replicaCount: number,
  source: string,
): string | undefined {
  if (n >= replicaCount) return undefined;
  return `${formatMismatch(n, replicaCount, source)}: give this node the n, r and w of the other nodes. ${newClusterAdvice}`;
}

/** Throws `CONFIG_INVALID` with the reason from `describeLowN`, if there is one. */
export function refuseLowN(quorum: QuorumSettings, replicaCount: number, source: string): void {
  const problem = describeLowN(quorum, replicaCount, source);
  if (problem !== undefined) throw new StoreError('CONFIG_INVALID', problem);
}

/** Throws `CONFIG_INVALID` if `n` was raised above three, or in one of several regions, which must all have the same `n`. */
export function refuseHighN({ n }: QuorumSettings, record: ClusterRecord, source: string): void {
  const mayRise = n <= defaultQuorum.n && record.regions === undefined;
  const hasShrunk = record.n === undefined && isOnAllOwners(record);
  if (n <= findLowestN(record) || mayRise || hasShrunk) return;
  throw new StoreError(
    'CONFIG_INVALID',
    `${formatMismatch(n, findLowestN(record), source)}: n can only rise to ${defaultQuorum.n}, and only without regions. ${newClusterAdvice}`,
  );
}

/** Whether `n` was raised, and the owners don't have the new copies yet. The data was then written with smaller quorums. */
export function isRaisingN(record: ClusterRecord, quorum: Pick<QuorumSettings, 'n' | 'w'>): boolean {
  return findWrittenN(record, quorum) < quorum.n;
}

/** How many members are sure to hold an acknowledged write. Until a raise of `n` is complete, that is the former W, which is unknown. */
export function countWriteCopies(record: ClusterRecord, quorum: Pick<QuorumSettings, 'n' | 'w'>): number {
  return isRaisingN(record, quorum) ? 1 : Math.min(quorum.w, countReplicas({ owners: record.owners }));
}

/** Whether the members of this cluster can be running with different values of `n`. */
export function mayDifferInN(record: ClusterRecord, { n }: QuorumSettings): boolean {
  return countReplicas(record) < Math.max(n, defaultQuorum.n);
}

/**
 * Throws `BAD_REQUEST` unless all members are set up for the owners in `next`, which this node has computed from its own `n`. A raise
 * needs a report from each of them.
 */
export function checkMemberQuorums(
  { record, next, otherRegions }: PlannedChange,
  { id: ownId, quorum }: Pick<NodeConfig, 'id' | 'quorum'>,
  reports: QuorumReports,
): void {
  const addsCopies = countReplicas(next) > countReplicas(record);
  // A region that has shrunk to its founders after a raise looks as it did before. But regions are connected with the same n.
  const isSharedN = otherRegions.some((other) => countReplicas(other) === quorum.n);
  const isRaise = addsCopies && !isSharedN && isRaisingN(record, quorum);
  if (isRaise && record.regions !== undefined)
    throw new StoreError('BAD_REQUEST', 'n cannot rise while there is more than one region');
  // A cluster that has shrunk to one copy may have run with an n of 1 since, and a member that still does would decide alone.
  const needsReports = isRaise || (addsCopies && countReplicas(record) === 1);
  const problems = next.members.flatMap(({ id, node = id, wish }) => {
    if (id === ownId || wish?.go === 'remove') return [];
    const report = reports.get(id);
    if (report?.quorum === undefined) return needsReports ? [`${node} does not answer`] : [];
    const reported = formatQuorum(report.quorum);
    const differs = isRaise ? reported !== formatQuorum(quorum) : report.quorum.n !== quorum.n;
    return differs ? [`${node} has ${reported}`] : [];
  });
  if (problems.length === 0) return;
  throw new StoreError(
    'BAD_REQUEST',
    `${ownId} has ${formatQuorum(quorum)} as its n/r/w, but ${[...new Set(problems)].join(', and ')}. ` +
      `First run all nodes with the same n, r and w in their files: ${raiseRunbook}`,
  );
}

/** Formats a number of copies, as in `1 copy`. */
export function formatCopies(count: number): string {
  return pluralize(count, 'copy', 'copies');
}

/**
 * compat(level 6): a stored record from that level or a lower one lacks `n`. Whether its copies may be missing for lack of members; true unless the
 * record rules it out.
 */
function mayHaveShrunk(record: ClusterRecord, w: number): boolean {
  if (!isOnAllOwners(record)) return false;
  const voters = listVoters(record);
  // Only a forced recovery leaves fewer members than a write needs.
  if (voters.length < w && record.version <= recoveryVersionJump) return false;
  const owners = record.members.filter(({ id }) => voters.includes(id));
  const ifFoundedByOwners = createInitialRecord(owners, {
    partitions: record.owners.length,
    replicas: owners.length,
  });
  return ifFoundedByOwners.founding !== record.founding;
}

function isOnAllOwners({ owners }: ClusterRecord): boolean {
  return countReplicas({ owners }) === listVoters({ owners }).length;
}

function formatMismatch(n: number, replicaCount: number, source: string): string {
  return `n is ${n} in ${source}, but this cluster keeps ${formatCopies(replicaCount)} of each key`;
}

function formatQuorum({ n, r, w }: QuorumSettings): string {
  return `${n}/${r}/${w}`;
}
