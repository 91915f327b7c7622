/**
 * Recovers a key whose newest version is corrupt on this node and exists on no other node. The corrupt version is replaced with the other
 * replicas' version.
 *
 * Anti-entropy repairs a corrupt record by fetching the same version from another replica. That is impossible if the version reached only
 * this disk. Such a version would keep winning over the other replicas' older versions, so the key would stay unreadable for ever. So this
 * node runs an "inquiry": it asks every other replica which versions that replica holds for the key's token.
 * If `canDropCorrupt` allows it, the other replicas' versions then replace the corrupt version. No state is kept between
 * inquiries.
 *
 * An inquiry starts one request timeout after the corruption was detected, and only replaces versions that stayed corrupt for that whole
 * time. By then, any coordinator or reader that relied on this node's copy has either written that copy to the other replicas or given up.
 *
 * A version that can't be dropped is declared *lost* if it fails its checksum and no other replica has an intact copy. It stays in the
 * index, but transfers no longer wait for it (transfer-responder.ts). After an I/O error a version may be intact, so it is never declared lost.
 *
 * While a version is corrupt, its partition's tombstone floor cannot advance, since the version may become readable again. Rebuilding the
 * partition instead would cost the node its authority for all the partition's keys.
 */

import { equalBytes } from '../../core/bytes/bytes.ts';
import type { NodeId } from '../../core/config.ts';
import { errorCodeOf } from '../../core/errors.ts';
import { merkleRange, merkleRoot } from '../../core/merkle/merkle-tree.ts';
import { compareTimes, type HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { reconcileRecords } from '../../core/siblings/sibling-record.ts';
import { allTokens, compareTokens, formatToken, type Token, type TokenRange } from '../../core/ring/token.ts';
import { equalHashes, RunningHash } from '../../core/merkle/range-hash.ts';
import { sleep } from '../../ports/clock.ts';
import type { TokenSummary } from '../../protocol/anti-entropy-messages.ts';
import type { CorruptVersion, Store } from '../../storage/store.ts';
import { BackgroundTask } from '../base/background-task.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { ownedPartitions, type OwnedPartition } from '../../core/ring/owned-partitions.ts';
import type { AntiEntropyClient } from './anti-entropy-client.ts';
import type { Replica } from '../replica/replica.ts';

/** How long the task sleeps while nothing is corrupt. */
const idleMs = 1_000;

interface CorruptPartition {
  readonly ownedPartition: OwnedPartition;
  readonly corruptVersions: readonly CorruptVersion[];
}

/** One replica's summaries, and the records that they describe. */
interface ReplicaReport {
  readonly summaries: readonly TokenSummary[];
  readonly records: readonly StoredRecord[];
}

/** A key that is unreadable on this node, and has not yet been restored from the other replicas. */
export interface UnreadableKey {
  /** The key; undefined if its bytes are corrupt too. */
  readonly key: Uint8Array | undefined;
  readonly token: Token;
  readonly partition: number;
  readonly wallMs: number;
  /** Why the key is not repaired yet. */
  readonly reason: string;
}

export interface CorruptionRecoveryOptions {
  readonly nodeContext: Pick<
    NodeContext,
    'placement' | 'config' | 'clock' | 'observer' | 'tasks' | 'isUp' | 'checksum' | 'siblingKeys'
  > & {
    readonly replica: Pick<Replica, 'check'>;
  };
  readonly store: Pick<Store, 'listCorrupt' | 'replaceCorrupt' | 'get'>;
  readonly createClient: (
    peer: NodeId,
    signal: AbortSignal,
  ) => Pick<AntiEntropyClient, 'fetchTokenSummaries' | 'fetchTokens'>;
}

export class CorruptionRecovery {
  readonly task: BackgroundTask;
  readonly #options: CorruptionRecoveryOptions;
  readonly #ownedPartitions: readonly OwnedPartition[];
  /** The ids of the versions that were declared lost. */
  readonly #lostIds = new Set<string>();
  /** The number of consecutive inquiries that replaced no version. */
  #failedAttempts = 0;
  #unreadableKeys: readonly UnreadableKey[] = [];

  constructor(options: CorruptionRecoveryOptions) {
    this.#options = options;
    const { placement, config, clock, observer, tasks } = options.nodeContext;
    this.#ownedPartitions = ownedPartitions(placement, config.id);
    this.task = new BackgroundTask({
      name: 'damage-inquiry',
      tasks,
      clock,
      observer,
      iterate: (signal) => this.#iterate(signal),
      errorBackoffMs: config.timing.antiEntropyMs,
    });
  }

  /** The keys that the latest inquiry could not repair. Overwriting or deleting such a key replaces its corrupt version. */
  get unreadableKeys(): readonly UnreadableKey[] {
    return this.#unreadableKeys;
  }

  /** Whether the range has an unreadable version that has not been declared lost. */
  async hasRecoverableVersion(range: TokenRange): Promise<boolean> {
    const versions = await this.#options.store.listCorrupt(range, this.#lostIds.size + 1);
    return versions.some((version) => !this.#isLost(version));
  }

  #isLost(version: CorruptVersion): boolean {
    return this.#lostIds.has(versionId(version));
  }

  /** Runs an inquiry for all corrupt versions. Returns how long to wait before the next run. */
  async #iterate(signal: AbortSignal): Promise<number> {
    const { config, clock } = this.#options.nodeContext;
    const corruptPartitions = await this.#findCorrupt();
    if (corruptPartitions.length === 0) {
      this.#failedAttempts = 0;
      this.#unreadableKeys = [];
      this.#lostIds.clear();
      return idleMs;
    }
    await sleep(clock, config.timing.requestTimeoutMs, signal);
    const lostCount = this.#lostIds.size;
    let replacedCount = 0;
    for (const { ownedPartition, corruptVersions } of corruptPartitions) {
      if (signal.aborted) return 0;
      replacedCount += await this.#recoverPartition(ownedPartition, corruptVersions, signal);
    }
    await this.#reread(corruptPartitions);
    this.#unreadableKeys = await this.#listUnrepaired(corruptPartitions);
    this.#failedAttempts =
      replacedCount > 0 || this.#lostIds.size > lostCount
        ? 0
        : Math.min(this.#failedAttempts + 1, replicaLimits.antiEntropyBackoffMax);
    return Math.max(1, this.#failedAttempts) * config.timing.antiEntropyMs;
  }

  async #findCorrupt(): Promise<CorruptPartition[]> {
    const { store, nodeContext } = this.#options;
    if ((await store.listCorrupt(allTokens, 1)).length === 0) return [];
    const { partitions: partitionCount } = nodeContext.placement;
    const corruptPartitions: CorruptPartition[] = [];
    for (const ownedPartition of this.#ownedPartitions) {
      const range = merkleRange(merkleRoot(ownedPartition.partition), partitionCount);
      const { corruptVersionsPerRequest } = replicaLimits;
      // Lost versions stay in the index, so they must not crowd out the others.
      const corruptVersions = (await store.listCorrupt(range, corruptVersionsPerRequest + this.#lostIds.size))
        .toSorted((left, right) => Number(this.#isLost(left)) - Number(this.#isLost(right)))
        .slice(0, corruptVersionsPerRequest);
      if (corruptVersions.length > 0) corruptPartitions.push({ ownedPartition, corruptVersions });
    }
    return corruptPartitions;
  }

  /**
   * Re-reads the corrupt versions, in case the read error was transient. A version stays marked as corrupt until a read succeeds, and
   * clients might never request that key.
   */
  async #reread(corruptPartitions: readonly CorruptPartition[]): Promise<void> {
    const versions = corruptPartitions.flatMap(({ corruptVersions }) => corruptVersions);
    await Promise.all(versions.map((version) => this.#failsChecksum(version)));
  }

  /** Re-reads a version. Returns false if the read succeeds, or fails with an I/O error. */
  async #failsChecksum({ key = new Uint8Array(), token }: CorruptVersion): Promise<boolean> {
    try {
      // The store reads a token's records before it compares their keys, so the key may be unknown.
      await this.#options.store.get(key, token);
      return false;
    } catch (error) {
      return errorCodeOf(error) === 'RECORD_CORRUPT';
    }
  }

  /** Declares a version lost, unless it may become readable again, or can be repaired from the other replicas' `records` of its token. */
  async #declareIfLost(version: CorruptVersion, records: readonly StoredRecord[]): Promise<void> {
    const hasIntactCopy = records.some((record) => compareTimes(record.version.dot, version) >= 0);
    if (hasIntactCopy || this.#isLost(version) || !(await this.#failsChecksum(version))) return;
    this.#lostIds.add(versionId(version));
    const { observer, config } = this.#options.nodeContext;
    const message =
      `the version with timestamp ${version.wallMs} at token ${formatToken(version.token)} is corrupt on ${config.id}, and no other ` +
      'replica has an intact copy. Rebalances, rebuilds and other regions continue without it. Restore, overwrite or delete its key';
    observer.log('error', 'damage.lost', message);
  }

  /** Returns the keys whose versions are still corrupt after the inquiry. */
  async #listUnrepaired(attemptedPartitions: readonly CorruptPartition[]): Promise<readonly UnreadableKey[]> {
    const { isUp } = this.#options.nodeContext;
    const attemptedIds = new Set(
      attemptedPartitions.flatMap(({ corruptVersions }) => corruptVersions.map(versionId)),
    );
    return (await this.#findCorrupt()).flatMap(
      ({ ownedPartition: { partition, peers }, corruptVersions }) => {
        const downReplicas = peers.filter((replicaId) => !isUp(replicaId));
        const reason =
          downReplicas.length > 0
            ? `${downReplicas.join(', ')} can't be reached`
            : 'no other replica has an intact copy';
        const remaining = corruptVersions.filter((version) => attemptedIds.has(versionId(version)));
        return remaining.map(({ key, token, wallMs }) => ({ key, token, partition, wallMs, reason }));
      },
    );
  }

  /** Runs the inquiry for one partition. Returns the number of versions replaced. */
  async #recoverPartition(
    { peers, isMoving }: OwnedPartition,
    corruptVersions: readonly CorruptVersion[],
    signal: AbortSignal,
  ): Promise<number> {
    const { store, nodeContext } = this.#options;
    const { isUp, observer, config } = nodeContext;
    if (!peers.every(isUp)) return 0;
    const tokens = sortDistinct(corruptVersions.map(({ token }) => token));
    observer.count('damage.inquiries');
    // The inquiry fails unless every replica replies.
    const reports = await Promise.all(peers.map((replicaId) => this.#fetchReport(replicaId, tokens, signal)));
    // While a partition moves between nodes, it is unknown which of its replicas should hold a given version.
    const mayReplace = !isMoving && config.antiEntropy !== false;
    let replacedCount = 0;
    for (const version of corruptVersions) {
      if (signal.aborted) break;
      const index = tokens.findIndex((token) => compareTokens(token, version.token) === 0);
      const summaries = reports.map((report) => verifySummary(report, index, version.token));
      const records = reports.flatMap((report) => filterByToken(report.records, version.token));
      if (!mayReplace || !canDropCorrupt(version, summaries, config.quorum)) {
        await this.#declareIfLost(version, records);
        continue;
      }
      if (!(await store.replaceCorrupt(version, newestPerKey(records, nodeContext)))) continue;
      replacedCount++;
      observer.count('damage.replaced');
      const token = formatToken(version.token);
      const message =
        `${config.id} can no longer read the version with timestamp ${version.wallMs} at token ${token}. ` +
        "That version was never acknowledged and exists on no other replica, so it was replaced with the other replicas' version. " +
        'No repair is needed, but run a scrub to check the disk for more corruption';
      observer.log('warn', 'damage.replaced', message, { records: records.length });
    }
    return replacedCount;
  }

  async #fetchReport(
    replicaId: NodeId,
    tokens: readonly Token[],
    signal: AbortSignal,
  ): Promise<ReplicaReport> {
    const client = this.#options.createClient(replicaId, signal);
    const { replica } = this.#options.nodeContext;
    const summaries = await client.fetchTokenSummaries(tokens);
    const records: StoredRecord[] = [];
    let remainingTokens = tokens;
    while (remainingTokens.length > 0) {
      const page = await client.fetchTokens(remainingTokens);
      for (const record of page.records) replica.check(record, undefined);
      records.push(...page.records);
      const { next } = page;
      remainingTokens =
        next === undefined ? [] : remainingTokens.filter((token) => compareTokens(token, next) >= 0);
    }
    return { summaries, records };
  }
}

/**
 * Returns true if it is safe to drop a corrupt version, because it was provably never acknowledged.
 *
 * An acknowledged version, or a version that supersedes it, is on W replicas. Any N - W + 1 replicas include at least one of these W. So
 * the proof needs N - W + 1 other replicas that are authoritative: they have lost no acknowledged write, and can read all their
 * versions for the token. If none of them holds a version as new as the corrupt version, then the corrupt version was never acknowledged.
 * By the same argument, their newest version is at least as new as every earlier acknowledged version.
 *
 * A replica that also has corruption at this token is not counted: its unreadable version may be the same as this node's, or a version that
 * this node's superseded. With W = 1 there are never enough other replicas.
 * Every other replica must reply, since any of them may have acknowledged a write at `?w=1`. The replies must belong to one inquiry, since
 * a replica's data can change between inquiries.
 *
 * `peerSummaries` has one summary per other replica, or undefined for a replica that was not queried or did not reply. `quorum` is the
 * configured quorum.
 */
export function canDropCorrupt(
  corruptVersion: HlcTime,
  peerSummaries: readonly (TokenSummary | undefined)[],
  quorum: { readonly n: number; readonly w: number },
): boolean {
  let authoritativeCount = 0;
  for (const summary of peerSummaries) {
    // An unreachable replica may hold the only other copy, if the write used a lower W than the configured one.
    if (summary === undefined) return false;
    if (!summary.isAuthoritative) continue;
    if (summary.hash.count > 0 && compareTimes(summary.newest, corruptVersion) >= 0) return false;
    authoritativeCount++;
  }
  return authoritativeCount >= quorum.n - quorum.w + 1;
}

/**
 * Returns a replica's summary for a token, if the hash in the summary matches the records that were fetched afterwards. Otherwise
 * returns undefined.
 */
function verifySummary(
  { summaries, records }: ReplicaReport,
  index: number,
  token: Token,
): TokenSummary | undefined {
  const summary = summaries[index];
  const hash = new RunningHash();
  for (const { version } of filterByToken(records, token)) {
    const { wallMs, counter } = version.dot;
    hash.add({ token, wallMs, counter, checksum: version.checksum });
  }
  return summary !== undefined && equalHashes(summary.hash, hash) ? summary : undefined;
}

function versionId({ token, wallMs, counter, checksum }: CorruptVersion): string {
  return `${formatToken(token)} ${wallMs} ${counter} ${checksum}`;
}

function filterByToken(records: readonly StoredRecord[], token: Token): StoredRecord[] {
  return records.filter((record) => compareTokens(record.token, token) === 0);
}

function newestPerKey(
  records: readonly StoredRecord[],
  { checksum, siblingKeys }: Pick<NodeContext, 'checksum' | 'siblingKeys'>,
): StoredRecord[] {
  const newest: StoredRecord[] = [];
  for (const record of records) {
    const index = newest.findIndex(({ key }) => equalBytes(key, record.key));
    const existing = newest[index];
    if (existing === undefined) newest.push(record);
    else newest[index] = reconcileRecords(existing, record, checksum, siblingKeys);
  }
  return newest;
}

/** Returns the tokens in ascending order, without duplicates. */
function sortDistinct(tokens: readonly Token[]): Token[] {
  return tokens.toSorted(compareTokens).filter((token, index, all) => {
    const previous = all[index - 1];
    return previous === undefined || compareTokens(previous, token) !== 0;
  });
}
