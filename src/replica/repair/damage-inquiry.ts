/**
 * Recovers a key whose newest version is corrupt on this node and exists on no other node. The corrupt version is replaced with the other
 * replicas' version.
 *
 * Anti-entropy repairs a corrupt record by fetching the same version from another replica. That is impossible if the version reached only
 * this disk. Such a version would keep winning over the other replicas' older versions, so the key would stay unreadable for ever. So this
 * node runs an "inquiry": it asks every other replica which versions that replica holds for the key's token. Each reply is a summary called
 * a "testimony". If `mayForget` allows it, the other replicas' versions then replace the corrupt version. No state is kept between
 * inquiries.
 *
 * An inquiry starts one request timeout after the corruption was detected, and only replaces versions that stayed corrupt for that whole
 * time. By then, any coordinator or reader that relied on this node's copy has either written that copy to the other replicas or given up.
 */

import { equalBytes } from '../../core/bytes/bytes.ts';
import type { NodeId } from '../../core/config.ts';
import { treeRange, treeRoot } from '../../core/tree/hash-tree.ts';
import { compareTimes, type HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { mergeHeld } from '../../core/siblings/sibling-record.ts';
import { compareTokens, textOfToken, type Token } from '../../core/ring/token.ts';
import { equalSums, RunningSum } from '../../core/tree/version-sum.ts';
import { sleep } from '../../ports/clock.ts';
import type { Testimony } from '../../protocol/anti-entropy-messages.ts';
import type { DamagedVersion, Store } from '../../storage/store.ts';
import { BackgroundTask } from '../background-task.ts';
import type { NodeContext } from '../node-context.ts';
import { ownedPartitions, type OwnedPartition } from '../../core/ring/owned-partitions.ts';
import type { OwnerExchange } from './owner-exchange.ts';
import type { Replica } from '../replica.ts';

/** How long the task sleeps while nothing is corrupt. */
const idleMs = 1_000;

interface FoundDamage {
  readonly owned: OwnedPartition;
  readonly damaged: readonly DamagedVersion[];
}

/** One replica's testimonies, and the records that they describe. */
interface Statement {
  readonly testimonies: readonly Testimony[];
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

export interface DamageInquiryOptions {
  readonly nodeContext: Pick<
    NodeContext,
    'placement' | 'config' | 'clock' | 'observer' | 'isUp' | 'checksum' | 'siblingKeys'
  > & {
    readonly replica: Pick<Replica, 'check'>;
  };
  readonly store: Pick<Store, 'listDamaged' | 'replaceDamaged' | 'get'>;
  readonly exchangeWith: (peer: NodeId, signal: AbortSignal) => Pick<OwnerExchange, 'testify' | 'tokens'>;
}

export class DamageInquiry {
  readonly task: BackgroundTask;
  readonly #options: DamageInquiryOptions;
  readonly #owned: readonly OwnedPartition[];
  /** The number of consecutive inquiries that replaced no version. */
  #fruitless = 0;
  #unreadable: readonly UnreadableKey[] = [];

  constructor(options: DamageInquiryOptions) {
    this.#options = options;
    const { placement, config, clock, observer } = options.nodeContext;
    // Skip partitions that are moving between nodes, because it is unknown which of their replicas should hold a given version.
    this.#owned = ownedPartitions(placement, config.id).filter(({ isMoving }) => !isMoving);
    this.task = new BackgroundTask({
      name: 'damage-inquiry',
      clock,
      observer,
      iterate: (signal) => this.#iterate(signal),
      errorBackoffMs: config.timing.antiEntropyMs,
    });
  }

  /** The keys that the latest inquiry could not repair. Overwriting or deleting such a key replaces its corrupt version. */
  get unreadable(): readonly UnreadableKey[] {
    return this.#unreadable;
  }

  /** Runs an inquiry for all corrupt versions. Returns how long to wait before the next run. */
  async #iterate(signal: AbortSignal): Promise<number> {
    const { config, clock } = this.#options.nodeContext;
    const found = await this.#find();
    if (found.length === 0) {
      this.#fruitless = 0;
      this.#unreadable = [];
      return idleMs;
    }
    await sleep(clock, config.timing.requestTimeoutMs, signal);
    let replaced = 0;
    for (const { owned, damaged } of found) {
      if (signal.aborted) return 0;
      replaced += await this.#inquire(owned, damaged, signal);
    }
    await this.#readAgain(found);
    this.#unreadable = await this.#leftOf(found);
    this.#fruitless = replaced > 0 ? 0 : Math.min(this.#fruitless + 1, replicaLimits.antiEntropyBackoffMax);
    return Math.max(1, this.#fruitless) * config.timing.antiEntropyMs;
  }

  async #find(): Promise<FoundDamage[]> {
    const { store, nodeContext } = this.#options;
    const { partitions } = nodeContext.placement;
    const found: FoundDamage[] = [];
    for (const owned of this.#owned) {
      const range = treeRange(treeRoot(owned.partition), partitions);
      const damaged = await store.listDamaged(range, replicaLimits.corruptVersionsPerRequest);
      if (damaged.length > 0) found.push({ owned, damaged });
    }
    return found;
  }

  /**
   * Re-reads the corrupt versions, in case the read error was transient. A version stays marked as corrupt until a read succeeds, and
   * clients might never request that key.
   */
  async #readAgain(found: readonly FoundDamage[]): Promise<void> {
    const { store } = this.#options;
    const versions = found.flatMap(({ damaged }) => damaged);
    await Promise.allSettled(versions.map(async ({ key, token }) => key && (await store.get(key, token))));
  }

  /** Returns the keys whose versions are still corrupt after the inquiry. */
  async #leftOf(inquired: readonly FoundDamage[]): Promise<readonly UnreadableKey[]> {
    const { isUp } = this.#options.nodeContext;
    const known = new Set(inquired.flatMap(({ damaged }) => damaged.map(versionName)));
    return (await this.#find()).flatMap(({ owned: { partition, peers }, damaged }) => {
      const down = peers.filter((replicaId) => !isUp(replicaId));
      const reason =
        down.length > 0 ? `${down.join(', ')} can't be reached` : 'no other replica has an intact copy';
      const left = damaged.filter((version) => known.has(versionName(version)));
      return left.map(({ key, token, wallMs }) => ({ key, token, partition, wallMs, reason }));
    });
  }

  /** Runs the inquiry for one partition. Returns the number of versions replaced. */
  async #inquire(
    { peers }: OwnedPartition,
    damaged: readonly DamagedVersion[],
    signal: AbortSignal,
  ): Promise<number> {
    const { store, nodeContext } = this.#options;
    const { isUp, observer, config } = nodeContext;
    if (!peers.every(isUp)) return 0;
    const tokens = distinct(damaged.map(({ token }) => token));
    observer.count('damage.inquiries');
    // The inquiry fails unless every replica replies.
    const statements = await Promise.all(peers.map((replicaId) => this.#ask(replicaId, tokens, signal)));
    let replaced = 0;
    for (const version of damaged) {
      if (signal.aborted) break;
      const at = tokens.findIndex((token) => compareTokens(token, version.token) === 0);
      const testimonies = statements.map((statement) => confirmed(statement, at, version.token));
      if (!mayForget(version, testimonies, config.quorum)) continue;
      const records = statements.flatMap((statement) => ofToken(statement.records, version.token));
      if (!(await store.replaceDamaged(version, newestOfEach(records, nodeContext)))) continue;
      replaced++;
      observer.count('damage.replaced');
      const token = textOfToken(version.token);
      const message =
        `${config.id} can no longer read the version with timestamp ${version.wallMs} at token ${token}. ` +
        "That version was never acknowledged and exists on no other replica, so it was replaced with the other replicas' version. " +
        'No repair is needed, but run a scrub to check the disk for more corruption';
      observer.log('warn', 'damage.replaced', message, { records: records.length });
    }
    return replaced;
  }

  async #ask(replicaId: NodeId, tokens: readonly Token[], signal: AbortSignal): Promise<Statement> {
    const exchange = this.#options.exchangeWith(replicaId, signal);
    const { replica } = this.#options.nodeContext;
    const testimonies = await exchange.testify(tokens);
    const records: StoredRecord[] = [];
    let rest = tokens;
    while (rest.length > 0) {
      const page = await exchange.tokens(rest);
      for (const record of page.records) replica.check(record, undefined);
      records.push(...page.records);
      const { next } = page;
      rest = next === undefined ? [] : rest.filter((token) => compareTokens(token, next) >= 0);
    }
    return { testimonies, records };
  }
}

/**
 * Returns true if it is safe to drop a corrupt version, because it was provably never acknowledged.
 *
 * An acknowledged version, or a version that supersedes it, is on W replicas. Any N - W + 1 replicas include at least one of these W. So
 * the proof needs N - W + 1 other replicas that are authoritative ("vouch"): they have lost no acknowledged write, and can read all their
 * versions for the token. If none of them holds a version as new as the corrupt version, then the corrupt version was never acknowledged.
 * By the same argument, their newest version is at least as new as every earlier acknowledged version.
 *
 * A replica that also has corruption at this token is not counted: its unreadable version may be the same as this node's, or a version that
 * this node's superseded. With W = 1 there are never enough other replicas. See docs/decisions/0018-damaged-and-alone.md.
 *
 * `others` has one testimony per other replica, or undefined for a replica that was not queried or did not reply. `quorum` is the
 * configured quorum.
 */
export function mayForget(
  damaged: HlcTime,
  others: readonly (Testimony | undefined)[],
  quorum: { readonly n: number; readonly w: number },
): boolean {
  let vouching = 0;
  for (const testimony of others) {
    // An unreachable replica may hold the only other copy, if the write used a lower W than the configured one.
    if (testimony === undefined) return false;
    if (!testimony.vouches) continue;
    if (testimony.sum.count > 0 && compareTimes(testimony.newest, damaged) >= 0) return false;
    vouching++;
  }
  return vouching >= quorum.n - quorum.w + 1;
}

/**
 * Returns a replica's testimony for a token, if the hash in the testimony matches the records that were fetched afterwards. Otherwise
 * returns undefined.
 */
function confirmed({ testimonies, records }: Statement, at: number, token: Token): Testimony | undefined {
  const testimony = testimonies[at];
  const sum = new RunningSum();
  for (const { version } of ofToken(records, token)) {
    const { wallMs, counter } = version.dot;
    sum.add({ token, wallMs, counter, checksum: version.checksum });
  }
  return testimony !== undefined && equalSums(testimony.sum, sum) ? testimony : undefined;
}

function versionName({ token, wallMs, counter, checksum }: DamagedVersion): string {
  return `${textOfToken(token)} ${wallMs} ${counter} ${checksum}`;
}

function ofToken(records: readonly StoredRecord[], token: Token): StoredRecord[] {
  return records.filter((record) => compareTokens(record.token, token) === 0);
}

function newestOfEach(
  records: readonly StoredRecord[],
  { checksum, siblingKeys }: Pick<NodeContext, 'checksum' | 'siblingKeys'>,
): StoredRecord[] {
  const newest: StoredRecord[] = [];
  for (const record of records) {
    const at = newest.findIndex(({ key }) => equalBytes(key, record.key));
    const known = newest[at];
    if (known === undefined) newest.push(record);
    else newest[at] = mergeHeld(known, record, checksum, siblingKeys);
  }
  return newest;
}

/** Returns the tokens in ascending order, without duplicates. */
function distinct(tokens: readonly Token[]): Token[] {
  return tokens.toSorted(compareTokens).filter((token, index, all) => {
    const before = all[index - 1];
    return before === undefined || compareTokens(before, token) !== 0;
  });
}
