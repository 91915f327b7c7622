/**
 * Recovers keys whose newest version is corrupt here and exists on no other node: asks the other replicas, and replaces the corrupt version
 * with theirs.
 *
 * Anti-entropy repairs a corrupt record by fetching the same version from another replica. A version that reached only this disk can't be
 * fetched: it would make the key unreadable for ever, and win over the other replicas' versions. So one inquiry asks all other replicas
 * what they hold under the token (their testimony), and their versions replace the corrupt version where `mayForget` allows it. No state is
 * kept between inquiries.
 *
 * An inquiry starts one request timeout after the corruption was noticed, and the version must have stayed corrupt all that time. By then,
 * any coordinator or reader that relied on this node's copy has either written it to the other replicas or given up.
 */

import { equalBytes } from '../../core/bytes.ts';
import type { NodeId } from '../../core/config.ts';
import { treeRange, treeRoot } from '../../core/tree/hash-tree.ts';
import { compareTimes, type HlcTime } from '../../core/hybrid-logical-clock.ts';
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

/** A key that is unreadable here, and has not been restored from the other replicas yet. */
export interface UnreadableKey {
  /** Undefined if the key's bytes are corrupt too. */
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
  /** Inquiries in a row that replaced nothing. */
  #fruitless = 0;
  #unreadable: readonly UnreadableKey[] = [];

  constructor(options: DamageInquiryOptions) {
    this.#options = options;
    const { placement, config, clock, observer } = options.nodeContext;
    // While a partition moves, it is unknown which replicas must have had a version.
    this.#owned = ownedPartitions(placement, config.id).filter(({ isMoving }) => !isMoving);
    this.task = new BackgroundTask({
      name: 'damage-inquiry',
      clock,
      observer,
      iterate: (signal) => this.#iterate(signal),
      pauseAfterErrorMs: config.timing.antiEntropyMs,
    });
  }

  /** The keys that the latest inquiry could not repair. A new write or a delete replaces the corrupt version. */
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
    this.#fruitless = replaced > 0 ? 0 : Math.min(this.#fruitless + 1, replicaLimits.healingBackoffMax);
    return Math.max(1, this.#fruitless) * config.timing.antiEntropyMs;
  }

  async #find(): Promise<FoundDamage[]> {
    const { store, nodeContext } = this.#options;
    const { partitions } = nodeContext.placement;
    const found: FoundDamage[] = [];
    for (const owned of this.#owned) {
      const range = treeRange(treeRoot(owned.partition), partitions);
      const damaged = await store.listDamaged(range, replicaLimits.damagedPerInquiry);
      if (damaged.length > 0) found.push({ owned, damaged });
    }
    return found;
  }

  /**
   * Reads the versions again, because a read error may have been transient. Such a version counts as intact only after a successful read,
   * and there may never be a client read.
   */
  async #readAgain(found: readonly FoundDamage[]): Promise<void> {
    const { store } = this.#options;
    const versions = found.flatMap(({ damaged }) => damaged);
    await Promise.allSettled(versions.map(async ({ key, token }) => key && (await store.get(key, token))));
  }

  /** The versions of this inquiry that are still corrupt. */
  async #leftOf(inquired: readonly FoundDamage[]): Promise<readonly UnreadableKey[]> {
    const { isUp } = this.#options.nodeContext;
    const known = new Set(inquired.flatMap(({ damaged }) => damaged.map(versionName)));
    return (await this.#find()).flatMap(({ owned: { partition, others }, damaged }) => {
      const down = others.filter((owner) => !isUp(owner));
      const reason = down.length > 0 ? `${down.join(', ')} is down` : 'no other replica has it intact';
      const left = damaged.filter((version) => known.has(versionName(version)));
      return left.map(({ key, token, wallMs }) => ({ key, token, partition, wallMs, reason }));
    });
  }

  /** Returns how many versions were replaced. */
  async #inquire(
    { others }: OwnedPartition,
    damaged: readonly DamagedVersion[],
    signal: AbortSignal,
  ): Promise<number> {
    const { store, nodeContext } = this.#options;
    const { isUp, observer, config } = nodeContext;
    if (!others.every(isUp)) return 0;
    const tokens = distinct(damaged.map(({ token }) => token));
    observer.count('damage.inquiries');
    // If any replica can't be asked, the inquiry fails.
    const statements = await Promise.all(others.map((owner) => this.#ask(owner, tokens, signal)));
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
        `${config.id} can no longer read the version with timestamp ${version.wallMs} under token ${token}; ` +
        'no other replica has it and it was never acknowledged, so their version has replaced it. ' +
        'No repair is needed, but run a scrub to check the disk for more corruption';
      observer.log('warn', 'damage.replaced', message, { records: records.length });
    }
    return replaced;
  }

  async #ask(owner: NodeId, tokens: readonly Token[], signal: AbortSignal): Promise<Statement> {
    const exchange = this.#options.exchangeWith(owner, signal);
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
 * Returns true if a corrupt version that only this node had may be dropped. An acknowledged version is never dropped.
 *
 * An acknowledged version is on W replicas, or a later version has superseded it there, so any N - W + 1 replicas include one of them.
 * Suppose that many other replicas are authoritative ("vouch"): they have lost no acknowledged write, and can read everything under the
 * token. If none holds a version at or above the corrupt version, it was never acknowledged. By the same argument, their highest version is
 * at or above every version acknowledged before it. A replica with corruption under the same token does not count: its corrupt version may
 * be the one in question, or a version that it superseded. With W = 1 there are never enough other replicas. See
 * docs/decisions/0018-damaged-and-alone.md.
 *
 * `others` has the testimony of each other replica, undefined if it was not asked or did not reply. `quorum` is the configured quorum.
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

/** Returns the testimony if the records fetched afterwards match the Merkle hash in it; otherwise undefined. */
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

/** In ascending order, without duplicates. */
function distinct(tokens: readonly Token[]): Token[] {
  return tokens.toSorted(compareTokens).filter((token, index, all) => {
    const before = all[index - 1];
    return before === undefined || compareTokens(before, token) !== 0;
  });
}
