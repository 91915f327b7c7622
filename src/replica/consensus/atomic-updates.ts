/**
 * The proposer's entry point: atomic updates by per-key consensus (docs/internals/consensus.md). There is no leader, so any node can
 * coordinate an update. An update passes admission control, waits in the queue of each record that it uses (key-queues.ts), and is applied
 * by a Paxos round (round.ts).
 *
 * Keys that never get an atomic update have no consensus overhead. After a key's first atomic update, its replicas refuse plain
 * (last-write-wins) writes with `AGREED` (rule A3). Those writes then go through this class too (rule W6), until the key is deleted and its
 * tombstone is purged.
 */

import type { NodeId } from '../../core/config.ts';
import { noDot, type Dot } from '../../core/record/dot.ts';
import { decideFailoverFate } from '../../core/consensus/failover-version.ts';
import { StoreError } from '../../core/errors.ts';
import { compareTimes } from '../../core/clock/hybrid-logical-clock.ts';
import { writtenOf } from '../../core/record/history.ts';
import { copyOf, keyBytes, keyOf, type TokenKey } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { Homes, LateVersion } from '../../core/ring/homes.ts';
import type { Token } from '../../core/ring/token.ts';
import { decodeSiblings, siblingsType } from '../../core/siblings/sibling-bytes.ts';
import { sleep } from '../../ports/clock.ts';
import type { TreePages } from '../pages/tree-pages.ts';
import { notMeasured } from '../requests/admission/admission-gate.ts';
import {
  changeOfWrite,
  changeTo,
  ofOneKey,
  type Change,
  type ChangeOutcome,
  type ChangeTogetherRequest,
  type Decision,
  type DecisionOnKeys,
} from '../requests/api/update-request.ts';
import { readFor, readOnce, type ReadRequest, type WriteRequest } from '../requests/api/client-request.ts';
import type { Agreement, NodeContext } from '../node-context.ts';
import type { Coordinator } from '../requests/coordinator/coordinator.ts';
import {
  siblingsRefusal,
  validateUpdateHome,
  validateKey,
  type Refusal,
} from '../requests/api/write-validation.ts';
import type { ReplicaSet } from '../../core/ring/quorum.ts';
import type { ReadOutcome, WriteOutcome } from '../requests/api/request-outcomes.ts';
import { TransactionLedgers } from '../transactions/transaction-ledgers.ts';
import { KeyQueues } from './key-queues.ts';
import { heldValueOf } from './key-state.ts';
import { KeyLeases } from './key-leases.ts';
import { PaxosPhases } from './paxos-phases.ts';
import { agreedRead } from './quorum-sizes.ts';
import {
  PendingUpdate,
  type NamedKey,
  type PendingGround,
  type Purpose,
  type WantedUpdate,
} from './pending-update.ts';
import type { RoundOptions } from './round.ts';
import { BatchRounds } from './batch-rounds.ts';

/** The fraction of its timeout that a request may spend waiting for admission. */
const waitShare = 0.5;

const none: readonly never[] = [];

export class AtomicUpdates implements Agreement {
  readonly #coordinator: Coordinator;
  readonly #homes: Pick<Homes, 'of' | 'isAgreedHere'>;
  #phases: PaxosPhases;
  readonly #queues: KeyQueues<PendingUpdate>;
  readonly #ground: PendingGround;
  readonly #replicaSetOf = (token: Token): ReplicaSet => this.#coordinator.holdersOf(token);
  readonly #ledgers = new TransactionLedgers({
    nodeContext: () => this.#nodeContext,
    replicaSetOf: this.#replicaSetOf,
    change: (key, decide, graceMs) => this.#agree(ofOneKey({ key, decide, graceMs }), 'ledger'),
    replaceIntent: (key) => this.#replaceIntent(key),
  });
  /** The reads that Paxos rounds have requested in this event-loop tick. They are sent as one batch. */
  readonly #reads: ReadRequest[] = [];

  constructor(options: {
    readonly nodeContext: NodeContext;
    readonly coordinator: Coordinator;
    readonly homes: Pick<Homes, 'of' | 'isAgreedHere'>;
    readonly actor: string;
  }) {
    const { nodeContext, coordinator, homes, actor } = options;
    this.#coordinator = coordinator;
    this.#homes = homes;
    this.#phases = this.#phasesIn(nodeContext);
    this.#ground = {
      clock: nodeContext.clock,
      partitioner: nodeContext.partitioner,
      ownersOf: (key) => this.#ownersAndState(key),
      silentOwners: (key, forMs) => this.#silentOwners(key, forMs),
      onQueueTimeout: () => nodeContext.observer.count('key-queue.timeouts'),
    };
    const rounds: RoundOptions = {
      phases: () => this.#phases,
      replicaSetOf: this.#replicaSetOf,
      ownersOf: this.#ground.ownersOf,
      actor,
      ledgers: this.#ledgers,
      leases: new KeyLeases(() => this.#nodeContext, this.#replicaSetOf),
      read: (key) => this.#read(key),
      problemWithHome: (key) => validateUpdateHome(homes.of(key)),
    };
    this.#queues = new KeyQueues(nodeContext.clock, (batch) => new BatchRounds(batch, rounds).start());
  }

  /** Switches to a new placement. Updates in flight run their next round on the new replicas. */
  moveTo(nodeContext: NodeContext): void {
    this.#phases = this.#phasesIn(nodeContext);
  }

  #phasesIn(nodeContext: NodeContext): PaxosPhases {
    return new PaxosPhases(nodeContext, (intent) => this.#ledgers.resolve(intent));
  }

  get #nodeContext(): NodeContext {
    return this.#phases.nodeContext;
  }

  /** Runs a client's atomic update. Updating several records requires a compatibility level that supports transactions. Never rejects. */
  change<Answer>(request: ChangeTogetherRequest<Answer>): Promise<ChangeOutcome<Answer>> {
    const { config, clock, nodeClock } = this.#nodeContext;
    const { client, timeoutMs = config.timing.requestTimeoutMs } = request;
    const startedAtMs = clock.monotonicNow();
    // An earlier attempt may be a plain write that is still stored as a hint. The retry's ballot must be higher than that write's
    // timestamp, so that the hint can't overwrite the retry later.
    for (const attempt of request.retryOf ?? none) nodeClock.observe(attempt);
    let problem = this.#problemWith(request.key);
    for (const key of request.keys ?? none) problem ??= this.#problemWith(key);
    const admission = problem ?? this.#coordinator.enter(client, waitShare * timeoutMs);
    if (!(admission instanceof Promise)) return this.#onAdmission(request, admission, startedAtMs, timeoutMs);
    return this.#awaitAdmission(request, admission, startedAtMs, timeoutMs);
  }

  async #awaitAdmission<Answer>(
    request: ChangeTogetherRequest<Answer>,
    admission: Promise<Refusal | undefined>,
    startedAtMs: number,
    timeoutMs: number,
  ): Promise<ChangeOutcome<Answer>> {
    const refusal = await admission;
    const waitedMs = this.#nodeContext.clock.monotonicNow() - startedAtMs;
    const leftMs = Math.max((1 - waitShare) * timeoutMs, timeoutMs - waitedMs);
    return await this.#onAdmission(request, refusal, startedAtMs, leftMs);
  }

  #onAdmission<Answer>(
    request: ChangeTogetherRequest<Answer>,
    refusal: Refusal | undefined,
    startedAtMs: number,
    timeoutMs: number,
  ): Promise<ChangeOutcome<Answer>> {
    return new Promise((resolve) => {
      if (refusal !== undefined) return resolve(this.#measure({ kind: 'refused', ...refusal }, startedAtMs));
      this.#enqueue(request, 'request', timeoutMs, (outcome) => {
        this.#coordinator.gate.leave(notMeasured, false);
        resolve(this.#measure(outcome, startedAtMs));
      });
    });
  }

  #measure<Answer>(outcome: ChangeOutcome<Answer>, startedAtMs: number): ChangeOutcome<Answer> {
    const { clock, observer } = this.#nodeContext;
    this.#coordinator.durations.forUpdate(outcome).add(clock.monotonicNow() - startedAtMs);
    if ('code' in outcome && outcome.code === 'QUORUM_NOT_MET') observer.count('changes.unavailable');
    return outcome;
  }

  #silentOwners({ token }: TokenKey, forMs: number): readonly NodeId[] {
    const { config, isUp, silentMs } = this.#nodeContext;
    const isSilent = (replicaId: NodeId): boolean =>
      replicaId !== config.id && (!isUp(replicaId) || silentMs(replicaId) >= forMs);
    return this.#replicaSetOf(token).replicaIds.filter(isSilent);
  }

  #problemWith(key: Uint8Array): Refusal | undefined {
    const { config, siblingKeys } = this.#nodeContext;
    const place = keyBytes(key);
    if (siblingKeys.has(place)) return siblingsRefusal;
    const quorum = Math.min(config.quorum.n, this.#phases.needed.toPrepare);
    const problem = validateUpdateHome(this.#homes.of(place));
    return problem ?? this.#coordinator.problemWith(place, quorum) ?? validateKey(place);
  }

  async finish(
    write: WriteRequest,
    tried: Dot | undefined,
    timeoutMs: number,
  ): Promise<WriteOutcome | undefined> {
    const { groupKeys } = this.#nodeContext;
    const { value, contentType, expiresAtMs } = plainWriteOf(write);
    const { tombstone = false, options } = write;
    const change = changeOfWrite({ value, contentType, expiresAtMs, tombstone, options });
    const decide = (): Decision<undefined> => {
      if (groupKeys.has(write)) throw new StoreError('BAD_REQUEST', 'the key now belongs to a key group');
      return { change, answer: undefined };
    };
    const client = { isGone: false, waitsUntilMs: write.client?.waitsUntilMs, span: write.span };
    const request = ofOneKey({ key: copyOf(keyOf(write)), decide, retryOf: tried && [tried], client });
    const outcome = await this.#agree(request, 'plain write', timeoutMs);
    const required = this.#phases.needed.toAccept;
    switch (outcome.kind) {
      case 'done':
        return { kind: 'stored', dot: outcome.dot ?? tried ?? noDot, acknowledged: required, required };
      case 'repeated':
        return { kind: 'stored', dot: outcome.attempt, acknowledged: required, required };
      case 'unknown': {
        const { message, attempts, silence } = outcome;
        const dot = tried ?? attempts.at(-1) ?? noDot;
        return { kind: 'unknown', code: 'QUORUM_NOT_MET', dot, acknowledged: 0, required, message, silence };
      }
      case 'refused':
        return groupKeys.has(write) ? undefined : outcome;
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
    return (await this.#settle(write, { timeoutMs, signal, late: write })) !== undefined;
  }

  async #settle(
    key: TokenKey,
    {
      timeoutMs,
      signal,
      late,
    }: Pick<WantedUpdate, 'timeoutMs' | 'late'> & { readonly signal: AbortSignal | undefined },
  ): Promise<StoredRecord | undefined> {
    if (!this.#homes.isAgreedHere(key)) return undefined;
    const agreed = new Promise<StoredRecord | undefined>((resolve) => {
      const onOutcome = ({ kind }: ChangeOutcome<unknown>, written?: StoredRecord): void =>
        resolve(kind === 'done' ? written : undefined);
      const request = { key: keyOf(key), decide: changeNothing };
      this.#queues.add(
        new PendingUpdate({ request, purpose: 'settling', timeoutMs, late, onOutcome }, this.#ground),
      );
    });
    if (signal === undefined) return await agreed;
    const given = sleep(this.#nodeContext.clock, timeoutMs, signal).then(() => undefined);
    return await Promise.race([agreed, given]);
  }

  async adopt(record: StoredRecord, late: LateVersion): Promise<boolean> {
    // Later writes must win over the adopted record.
    if (!this.#nodeContext.nodeClock.observe(record)) return false;
    for (let tries = 0; tries < adoptionTriesMax; tries++) {
      const outcome = await this.#adoptOnce(record, late);
      if (outcome !== 'changed') return outcome === 'settled';
    }
    return false;
  }

  /** Resolves to `changed` if the key was written between the read and the round, for example by another replica's adoption. */
  async #adoptOnce(record: StoredRecord, late: LateVersion): Promise<'settled' | 'changed' | 'failed'> {
    const { clock, pages, observer, config } = this.#nodeContext;
    const key = copyOf(keyOf(record));
    const read = await readOnce(this.#nodeContext.partitioner, this.#coordinator, {
      key,
      ...agreedRead(config).options,
    });
    if (read.kind === 'unavailable') return 'failed';
    const base = read.record;
    const fate = decideFailoverFate(record, base, late);
    if (fate === 'superseded') return 'settled';
    const change =
      fate === 'override' ? keep : createAdoption(record, pages.pagesOf(record), clock.wallNow());
    const decide: ChangeTogetherRequest<boolean>['decide'] = (held) => {
      const written = held.writeTimesOf?.(key)?.written ?? noDot;
      const isSame =
        base === undefined
          ? held(key) === undefined && written.wallMs <= late.sinceMs
          : compareTimes(written, writtenOf(base)) === 0;
      return { changes: isSame ? [{ key, change }] : [], answer: isSame };
    };
    const outcome = await this.#agree({ key, decide }, 'settling');
    // A value above this region's size limit can never be adopted, and must not hold up the reconciliation of the other keys.
    if (outcome.kind === 'refused' && outcome.code === 'VALUE_TOO_LARGE') return 'settled';
    if (outcome.kind !== 'done') return 'failed';
    if (outcome.answer) observer.count('regions.adopted');
    return outcome.answer ? 'settled' : 'changed';
  }

  /**
   * Resolves a transaction's write intent by running a round that rewrites the key's value unchanged. Returns true if an accept quorum
   * holds the result.
   */
  async #replaceIntent(key: Uint8Array): Promise<boolean> {
    const { siblingKeys } = this.#nodeContext;
    // A key with siblings needs no round, because merging its siblings replaces the intent.
    if (siblingKeys.has(keyBytes(key))) return true;
    const outcome = await this.#agree({ key, decide: changeNothing, isRewrite: true }, 'resolve intent');
    return outcome.kind === 'done';
  }

  #agree<Answer>(
    request: ChangeTogetherRequest<Answer>,
    purpose: Purpose,
    timeoutMs = this.#nodeContext.config.timing.requestTimeoutMs,
  ): Promise<ChangeOutcome<Answer>> {
    return new Promise((resolve) => this.#enqueue(request, purpose, timeoutMs, resolve));
  }

  #enqueue<Answer>(
    request: ChangeTogetherRequest<Answer>,
    purpose: Purpose,
    timeoutMs: number,
    callback: (outcome: ChangeOutcome<Answer>) => void,
  ): void {
    // The cast is safe because the outcome carries the result of `decide`, which has type `Answer`.
    const onOutcome = callback as (outcome: ChangeOutcome<unknown>) => void;
    this.#queues.add(new PendingUpdate({ request, purpose, timeoutMs, onOutcome }, this.#ground));
  }

  /** Reads a key from a majority of its replicas. It bypasses admission control, since the update has already been admitted. */
  #read({ source: key }: NamedKey): Promise<ReadOutcome> {
    const { config } = this.#nodeContext;
    const send = (): void => this.#coordinator.readWithin(this.#reads.splice(0));
    if (this.#reads.length === 0) void Promise.resolve().then(() => this.#coordinator.flushAfter(send));
    return new Promise((resolve) =>
      this.#reads.push(
        readFor(this.#nodeContext.partitioner, { key, ...agreedRead(config).options }, resolve),
      ),
    );
  }

  #ownersAndState({ token }: TokenKey): string {
    const { replicaIds } = this.#replicaSetOf(token);
    const down = replicaIds.filter((replicaId) => !this.#nodeContext.isUp(replicaId));
    return replicaIds.join(', ') + (down.length === 0 ? '' : `; down: ${down.join(', ')}`);
  }
}

function changeNothing(): DecisionOnKeys<undefined> {
  return { changes: [], answer: undefined };
}

const keep: Change = { kind: 'keep' };

/** Each replica of the key may be adopting at the same time. After this many tries, anti-entropy fetches the version again. */
const adoptionTriesMax = 3;

/** Returns the `Change` that sets a key to the value of another region's record. A large collection keeps its B+tree. */
function createAdoption(record: StoredRecord, pages: TreePages | undefined, nowMs: number): Change {
  const [value, written] = [heldValueOf(record, nowMs, pages), writtenOf(record)];
  if (value === undefined) return { kind: 'delete', written };
  const change = changeTo(value, written);
  return change.kind === 'put-trees' ? { ...change, createdBy: pages?.value.began } : change;
}

/**
 * Returns the content of a write. If siblings were disabled for the key while the write was in flight, extracts the value from its sibling
 * encoding.
 */
function plainWriteOf(write: WriteRequest): Pick<WriteRequest, 'value' | 'contentType' | 'expiresAtMs'> {
  const siblings = write.contentType === siblingsType ? decodeSiblings(write.value)?.siblings : undefined;
  return siblings?.[0] ?? write;
}
