/**
 * The proposer's entry point: atomic updates by per-key consensus (docs/internals/consensus.md). There is no leader, so any node can
 * coordinate an update. An update passes admission control (update-admission.ts), waits in the queue of each record that it uses (key-queues.ts), and is applied
 * by a Paxos round (round.ts).
 *
 * Keys that never get an atomic update have no consensus overhead. After a key's first atomic update, its replicas refuse plain
 * (last-write-wins) writes with `AGREED` (rule A3). Those writes then go through this class too (rule W6), until the key is deleted and its
 * tombstone is purged.
 */

import { modeOf } from '../../core/consensus/key-mode.ts';
import type { NodeId } from '../../core/config.ts';
import { noDot, type Dot } from '../../core/record/dot.ts';
import { createTakeover, decideFailoverOutcome } from '../../core/consensus/failover-version.ts';
import { StoreError } from '../../core/errors.ts';
import { compareTimes } from '../../core/clock/hybrid-logical-clock.ts';
import { lastWriteTime } from '../../core/record/history.ts';
import { copyKey, keyBytes, keyView, type TokenKey } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { Takeover } from '../../core/record/tagged-fields.ts';
import type { HomeRegions, LateVersion } from '../../core/cluster/home-regions.ts';
import type { Token } from '../../core/ring/token.ts';
import { decodeSiblings, siblingsContentType } from '../../core/siblings/sibling-codec.ts';
import { sleep } from '../../ports/clock.ts';
import type { TreePages } from '../pages/tree-pages.ts';
import {
  writeToMutation,
  toPutMutation,
  toMultiKeyRequest,
  type Mutation,
  type UpdateOutcome,
  type MultiKeyUpdateRequest,
  type Decision,
  type MultiKeyDecision,
} from '../requests/api/update-request.ts';
import { createRead, readOnce, type ReadRequest, type WriteRequest } from '../requests/api/client-request.ts';
import type { Consensus, NodeContext } from '../quorum/node-context.ts';
import type { Coordinator } from '../coordinator/coordinator.ts';
import {
  siblingsRefusal,
  validateUpdateHome,
  validateNotReserved,
  type Refusal,
} from '../requests/api/write-validation.ts';
import { countJointly, type ReplicaSet } from '../../core/ring/quorum.ts';
import type { ReadOutcome, WriteOutcome } from '../requests/api/request-outcomes.ts';
import type { KeyWatch } from '../pubsub/key-watch.ts';
import { DeferredIntents } from '../transactions/deferred-intents.ts';
import { DirectCommits, type DirectCommitsOptions } from '../transactions/direct/direct-commits.ts';
import { LedgerPool } from '../transactions/ledger-pool.ts';
import { TransactionLedgers } from '../transactions/transaction-ledgers.ts';
import { KeyQueues } from './key-queues.ts';
import { toCurrentValue } from '../consensus/key-state.ts';
import { KeyLeases } from '../consensus/key-leases.ts';
import { PaxosPhases } from '../consensus/paxos-phases.ts';
import { majorityRead } from '../quorum/quorum-sizes.ts';
import {
  isRewrite,
  PendingUpdate,
  toNamedKey,
  type NamedKey,
  type UpdateContext,
  type UpdatePurpose,
  type UpdateOptions,
} from '../consensus/pending-update.ts';
import type { RoundDependencies } from './round.ts';
import { UpdateAdmission } from './update-admission.ts';
import { BatchRounds } from './batch-rounds.ts';
import { isUpdatedElsewhere, YieldingUpdates } from './yielding-updates.ts';

/** With fewer waiting transactions, or on a smaller share of its records, a multi-key read costs less as quorum reads than as a round. */
const backlogTransactionsMin = 4;
const backlogRecordShareMin = 0.25;

const none: readonly never[] = [];

export class AtomicUpdates implements Consensus {
  readonly directCommits: DirectCommits;
  readonly #coordinator: Coordinator;
  readonly #homes: Pick<HomeRegions, 'getHome'>;
  #phases: PaxosPhases;
  readonly #queues: KeyQueues<PendingUpdate>;
  readonly #admission: UpdateAdmission;
  readonly #leases: KeyLeases;
  readonly #yieldingUpdates: YieldingUpdates;
  readonly #updateContext: UpdateContext;
  readonly #replicaSetOf = (token: Token): ReplicaSet => this.#coordinator.replicaSetOf(token);
  readonly #ledgers = new TransactionLedgers({
    nodeContext: () => this.#nodeContext,
    update: (key, decide, graceMs) =>
      this.#propose(toMultiKeyRequest({ key, decide, graceMs, client: undefined }), 'ledger'),
    replaceIntent: (key) => this.#replaceIntents([key]),
  });
  /** The reads that Paxos rounds have requested in this event-loop tick. They are sent as one batch. */
  readonly #pendingReads: ReadRequest[] = [];

  constructor(
    options: {
      readonly nodeContext: NodeContext;
      readonly coordinator: Coordinator;
      readonly homes: Pick<HomeRegions, 'getHome'>;
      readonly actor: string;
      readonly keyWatch: Pick<KeyWatch, 'isPolled'>;
    } & Pick<DirectCommitsOptions, 'store' | 'health' | 'getMaster' | 'isAuthoritative'>,
  ) {
    const { nodeContext, coordinator, homes, actor } = options;
    this.#coordinator = coordinator;
    this.#homes = homes;
    this.#phases = this.#createPhases(nodeContext);
    this.#updateContext = {
      clock: nodeContext.clock,
      partitioner: nodeContext.partitioner,
      describeReplicas: (key) => this.#describeReplicas(key),
      findSilentReplicas: (key, durationMs) => this.#findSilentReplicas(key, durationMs),
      isOnlyContended: (keys, durationMs) => this.#isOnlyContended(keys, durationMs),
      onQueueTimeout: () => nodeContext.observer.count('key-queue.timeouts'),
    };
    this.#admission = new UpdateAdmission({
      nodeContext: () => this.#nodeContext,
      coordinator,
      enqueue: (updateOptions) => this.#enqueue(updateOptions),
    });
    this.#leases = new KeyLeases(() => this.#nodeContext, this.#replicaSetOf);
    this.#yieldingUpdates = new YieldingUpdates(() => this.#nodeContext);
    this.directCommits = new DirectCommits({
      ...options,
      phases: () => this.#phases,
      replicaSetOf: this.#replicaSetOf,
      leases: this.#leases,
    });
    const roundOptions: RoundDependencies = {
      phases: () => this.#phases,
      replicaSetOf: this.#replicaSetOf,
      ledgerPool: new LedgerPool({ nodeContext: () => this.#nodeContext, replicaSetOf: this.#replicaSetOf }),
      describeReplicas: this.#updateContext.describeReplicas,
      actor,
      ledgers: this.#ledgers,
      directCommits: this.directCommits,
      deferredIntents: new DeferredIntents({
        clock: nodeContext.clock,
        isUrgent: (key) =>
          this.#nodeContext.regionSender !== undefined ||
          !this.#nodeContext.replica.owns(key.token) ||
          options.keyWatch.isPolled(key.token),
        isContended: this.#leases.isContended,
        isBusy: ({ name }) => this.#queues.has(name),
        rewrite: (keys) => this.#replaceIntents(keys.map(({ source }) => source)),
      }),
      leases: this.#leases,
      stallDetector: coordinator.stallDetector,
      admitGrowth: (update, growth) => this.#admission.admitGrowth(update, growth),
      read: (key) => this.#read(key),
      validateKey: (key) => validateUpdateHome(homes.getHome(key)) ?? validateNotReserved(key),
    };
    this.#queues = new KeyQueues(nodeContext.clock, (batch) => new BatchRounds(batch, roundOptions).start());
  }

  /** Switches to a new placement. Updates in flight run their next round on the new replicas. */
  switchEpoch(nodeContext: NodeContext): void {
    this.#phases = this.#createPhases(nodeContext);
    this.directCommits.switchEpoch();
  }

  #createPhases(nodeContext: NodeContext): PaxosPhases {
    return new PaxosPhases(nodeContext, (intent) => this.#ledgers.resolve(intent));
  }

  get #nodeContext(): NodeContext {
    return this.#phases.nodeContext;
  }

  hasCommitted(transaction: Dot): boolean {
    return this.#ledgers.hasCommitted(transaction);
  }

  grantDirectCommits(peer: NodeId): boolean {
    return this.directCommits.grant(peer);
  }

  /** See `NodeApi.isContended`. */
  isContended(recordKey: Uint8Array): boolean {
    const key = toNamedKey(recordKey, this.#nodeContext.partitioner);
    return this.#leases.isContended(key) || this.#yieldingUpdates.shouldAvoid(key);
  }

  /** Whether transactions are queuing up on many of these records, and no other node competes for any of them. */
  hasBacklog(recordKeys: readonly Uint8Array[]): boolean {
    if (this.#queues.isIdle) return false;
    const keys = recordKeys.map((key) => toNamedKey(key, this.#nodeContext.partitioner));
    const queuedKeys = keys.filter(({ name }) => this.#queues.has(name));
    if (queuedKeys.length < backlogRecordShareMin * keys.length) return false;
    const waiting = new Set(queuedKeys.flatMap(({ name }) => this.#queues.listWaiting(name)));
    const transactions = [...waiting].filter((update) => update.isMultiRecord && !isRewrite(update));
    return transactions.length >= backlogTransactionsMin && !keys.some(this.#leases.isContended);
  }

  /** Runs a client's atomic update. Never rejects. */
  update<Result>(request: MultiKeyUpdateRequest<Result>): Promise<UpdateOutcome<Result>> {
    // An earlier attempt may be a plain write that is still stored as a hint. The retry's ballot must be higher than that write's
    // timestamp, so that the hint can't overwrite the retry later.
    for (const attempt of request.retryOf ?? none) this.#nodeContext.nodeClock.observe(attempt);
    let problem = this.#validateKey(request.key);
    for (const key of request.keys ?? none) problem ??= this.#validateKey(key);
    return this.#admission.run(request, problem);
  }

  #findSilentReplicas({ token }: TokenKey, durationMs: number): readonly NodeId[] {
    const { config, isUp, silentMs } = this.#nodeContext;
    const isSilent = (replicaId: NodeId): boolean =>
      replicaId !== config.id && (!isUp(replicaId) || silentMs(replicaId) >= durationMs);
    return this.#replicaSetOf(token).replicaIds.filter(isSilent);
  }

  #isOnlyContended(keys: readonly NamedKey[], durationMs: number): boolean {
    const nodeContext = this.#nodeContext;
    const { prepare, accept } = this.#phases.quorums;
    const hasRival = (key: NamedKey): boolean =>
      this.#leases.hasWaitedFor(key) ||
      (this.#leases.isContended(key) && isUpdatedElsewhere(key, nodeContext));
    const hasQuorum = (key: NamedKey): boolean => {
      const silentReplicas = this.#findSilentReplicas(key, durationMs);
      const isAnswering = (id: NodeId): boolean =>
        !silentReplicas.includes(id) && !nodeContext.suspicion.hasHungDisk(id);
      return countJointly(this.#replicaSetOf(key.token), isAnswering) >= Math.max(prepare, accept);
    };
    return keys.some(hasRival) && keys.every(hasQuorum);
  }

  #validateKey(key: Uint8Array): Refusal | undefined {
    const { config, siblingKeys } = this.#nodeContext;
    const bytes = keyBytes(key);
    if (siblingKeys.has(bytes)) return siblingsRefusal;
    const quorum = Math.min(config.quorum.n, this.#phases.quorums.prepare);
    const problem = validateUpdateHome(this.#homes.getHome(bytes));
    return problem ?? this.#coordinator.validate(bytes, quorum) ?? validateNotReserved(bytes);
  }

  async completePlainWrite(
    write: WriteRequest,
    earlierAttempt: Dot | undefined,
    timeoutMs: number,
  ): Promise<WriteOutcome | undefined> {
    const { groupKeys } = this.#nodeContext;
    const { value, contentType, expiresAtMs } = extractPlainWrite(write);
    const { tombstone = false, options } = write;
    const mutation = writeToMutation({ value, contentType, expiresAtMs, tombstone, options });
    const decide = (): Decision<undefined> => {
      if (groupKeys.has(write)) throw new StoreError('BAD_REQUEST', 'the key now belongs to a key group');
      return { mutation, result: undefined };
    };
    const request = toMultiKeyRequest({
      key: copyKey(keyView(write)),
      decide,
      retryOf: earlierAttempt && [earlierAttempt],
      client: write.client,
      span: write.span,
      timeline: write.timeline,
    });
    const outcome = await this.#propose(request, 'plain write', timeoutMs);
    const required = this.#phases.quorums.accept;
    const unknown = (dot: Dot) =>
      ({ kind: 'unknown', code: 'QUORUM_NOT_MET', dot, acknowledged: 0, required }) as const;
    switch (outcome.kind) {
      case 'done':
        return {
          kind: 'stored',
          dot: outcome.dot ?? earlierAttempt ?? noDot,
          acknowledged: required,
          required,
        };
      case 'repeated':
        return { kind: 'stored', dot: outcome.attempt, acknowledged: required, required };
      case 'unknown': {
        const { message, attempts, silence } = outcome;
        return { ...unknown(earlierAttempt ?? attempts.at(-1) ?? noDot), message, silence };
      }
      case 'refused':
        if (groupKeys.has(write)) return undefined;
        if (earlierAttempt === undefined) return outcome;
        // A replica or a hint may hold the earlier attempt, and a later round may adopt it (W4).
        return {
          ...unknown(earlierAttempt),
          message: `the write's consensus round was refused (${outcome.code}), but the write may still take effect. Read the key, or write again.`,
        };
    }
  }

  settle(key: TokenKey, timeoutMs: number, signal?: AbortSignal): Promise<StoredRecord | undefined> {
    return this.#settle(key, { timeoutMs, signal });
  }

  async replay(write: StoredRecord, signal: AbortSignal): Promise<boolean> {
    const { nodeClock, config } = this.#nodeContext;
    // The ballot must be higher than the write's timestamp.
    if (!nodeClock.observe(write)) return false;
    const timeoutMs = config.timing.requestTimeoutMs;
    return (await this.#settle(write, { timeoutMs, signal, lateWrite: write })) !== undefined;
  }

  async #settle(
    key: TokenKey,
    {
      timeoutMs,
      signal,
      lateWrite,
    }: Pick<UpdateOptions, 'timeoutMs' | 'lateWrite'> & { readonly signal: AbortSignal | undefined },
  ): Promise<StoredRecord | undefined> {
    if (!modeOf(this.#nodeContext, key).isHomeRegion) return undefined;
    const chosenVersion = new Promise<StoredRecord | undefined>((resolve) => {
      const onOutcome = ({ kind }: UpdateOutcome<unknown>, chosenRecord?: StoredRecord): void =>
        resolve(kind === 'done' ? chosenRecord : undefined);
      const request = { key: keyView(key), decide: decideNoChange, client: undefined };
      this.#queues.add(
        new PendingUpdate(
          { request, purpose: 'settle', timeoutMs, lateWrite, onOutcome },
          this.#updateContext,
        ),
      );
    });
    if (signal === undefined) return await chosenVersion;
    const timeout = sleep(this.#nodeContext.clock, timeoutMs, signal).then(() => undefined);
    return await Promise.race([chosenVersion, timeout]);
  }

  async adopt(record: StoredRecord, lateVersion: LateVersion): Promise<boolean> {
    // Later writes must win over the adopted record.
    if (!this.#nodeContext.nodeClock.observe(record)) return false;
    for (let attempt = 0; attempt < adoptionAttemptsMax; attempt++) {
      const outcome = await this.#adoptOnce(record, lateVersion);
      if (outcome !== 'changed') return outcome === 'settled';
    }
    return false;
  }

  /** Resolves to `changed` if the key was written between the read and the round, for example by another replica's adoption. */
  async #adoptOnce(
    record: StoredRecord,
    lateVersion: LateVersion,
  ): Promise<'settled' | 'changed' | 'failed'> {
    const { clock, pages: pageStore, observer, config } = this.#nodeContext;
    const key = copyKey(keyView(record));
    const readOutcome = await readOnce(this.#nodeContext.partitioner, this.#coordinator, {
      key,
      ...majorityRead(config).options,
    });
    if (readOutcome.kind === 'unavailable') return 'failed';
    const base = readOutcome.record;
    const failoverOutcome = decideFailoverOutcome(record, base, lateVersion);
    if (failoverOutcome === 'superseded') return 'settled';
    const takeover = createTakeover(record, base, { sinceMs: lateVersion.sinceMs, nodeId: config.id });
    const mutation =
      failoverOutcome === 'override'
        ? noChange
        : createAdoption(record, pageStore.pagesOf(record), clock.wallNow(), takeover);
    const decide: MultiKeyUpdateRequest<boolean>['decide'] = (getValue) => {
      const writeTime = getValue.writeTimesOf?.(key)?.written ?? noDot;
      const isUnchanged =
        base === undefined
          ? getValue(key) === undefined && writeTime.wallMs <= lateVersion.sinceMs
          : compareTimes(writeTime, lastWriteTime(base)) === 0;
      return { mutations: isUnchanged ? [{ key, mutation }] : [], result: isUnchanged };
    };
    const outcome = await this.#propose({ key, decide, client: undefined }, 'settle');
    if (outcome.kind !== 'done') return 'failed';
    if (outcome.result) observer.count('regions.adopted');
    return outcome.result ? 'settled' : 'changed';
  }

  /**
   * Resolves write intents by running one round that rewrites the keys' values unchanged. Returns true if an accept quorum holds each
   * result.
   */
  async #replaceIntents(allKeys: readonly Uint8Array[]): Promise<boolean> {
    const { siblingKeys } = this.#nodeContext;
    // A key with siblings needs no round, because merging its siblings replaces the intent.
    const [key, ...keys] = allKeys.filter((each) => !siblingKeys.has(keyBytes(each)));
    if (key === undefined) return true;
    const request = {
      key,
      keys,
      decide: decideNoChange,
      isRewrite: true,
      client: undefined,
    };
    const outcome = await this.#propose(request, 'resolve intent');
    return outcome.kind === 'done';
  }

  #propose<Result>(
    request: MultiKeyUpdateRequest<Result>,
    purpose: UpdatePurpose,
    timeoutMs = this.#nodeContext.config.timing.requestTimeoutMs,
  ): Promise<UpdateOutcome<Result>> {
    return new Promise((resolve) => {
      // The cast is safe because the outcome carries the result of `decide`, which has type `Result`.
      this.#enqueue({ request, purpose, timeoutMs, onOutcome: resolve as UpdateOptions['onOutcome'] });
    });
  }

  #enqueue(options: UpdateOptions): PendingUpdate {
    const { request, purpose } = options;
    const update = new PendingUpdate(options, this.#updateContext);
    if (purpose === 'request' || purpose === 'plain write') this.#yieldingUpdates.onEnqueued(update);
    request.timeline?.enter('key-queue');
    // A read of many records would otherwise wait while their writers pass in several small batches. Those writers now share its round.
    if (purpose === 'request' && update.isMultiRecord && isRewrite(update)) this.#queues.addAhead(update);
    else this.#queues.add(update);
    return update;
  }

  /** Reads a key from a majority of its replicas. It bypasses admission control, since the update has already been admitted. */
  #read({ source: key }: NamedKey): Promise<ReadOutcome> {
    const { config } = this.#nodeContext;
    const send = (): void => this.#coordinator.readAdmitted(this.#pendingReads.splice(0));
    if (this.#pendingReads.length === 0)
      void Promise.resolve().then(() => this.#coordinator.flushAfter(send));
    return new Promise((resolve) =>
      this.#pendingReads.push(
        createRead(
          this.#nodeContext.partitioner,
          { key, ...majorityRead(config).options, needsMoment: true },
          resolve,
        ),
      ),
    );
  }

  #describeReplicas({ token }: TokenKey): string {
    const { replicaIds } = this.#replicaSetOf(token);
    const downReplicas = replicaIds.filter((replicaId) => !this.#nodeContext.isUp(replicaId));
    return replicaIds.join(', ') + (downReplicas.length === 0 ? '' : `; down: ${downReplicas.join(', ')}`);
  }
}

function decideNoChange(): MultiKeyDecision<undefined> {
  return { mutations: [], result: undefined };
}

const noChange: Mutation = { kind: 'keep' };

/** Each replica of the key may be adopting at the same time. After this many tries, anti-entropy fetches the version again. */
const adoptionAttemptsMax = 3;

/** Returns the `Mutation` that sets a key to the value of another region's record. A large collection keeps its B+tree. */
function createAdoption(
  record: StoredRecord,
  pages: TreePages | undefined,
  nowMs: number,
  takeover: Takeover | undefined,
): Mutation {
  const [value, writeTime] = [toCurrentValue(record, nowMs, pages), lastWriteTime(record)];
  if (value === undefined) return { kind: 'delete', written: writeTime, takeover };
  const put = { ...toPutMutation(value, writeTime), takeover };
  return put.kind === 'put-trees' ? { ...put, createdBy: pages?.value.createdBy } : put;
}

/**
 * Returns the content of a write. If siblings were disabled for the key while the write was in flight, extracts the value from its sibling
 * encoding.
 */
function extractPlainWrite(write: WriteRequest): Pick<WriteRequest, 'value' | 'contentType' | 'expiresAtMs'> {
  const siblings =
    write.contentType === siblingsContentType ? decodeSiblings(write.value)?.siblings : undefined;
  return siblings?.[0] ?? write;
}
