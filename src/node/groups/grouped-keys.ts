/**
 * Reads and updates keys that belong to key groups (core/groups/group-keys.ts).
 * This layer sits between the frontends and the coordinator. It passes requests for ungrouped keys through
 * unchanged.
 *
 * Clients read and write a grouped key like any other key, while replicas see only the group's record. Multi-key updates are atomic, and
 * multi-key reads see a consistent snapshot.
 */

import type { NodeConfig } from '../../core/config.ts';
import { equalBytes } from '../../core/bytes/bytes.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import type { BranchList } from '../../core/keys/key-branch.ts';
import { limits } from '../../core/limits.ts';
import type { PageLimits } from '../../core/btree/page-split.ts';
import { pageLimits } from '../../core/btree/btree.ts';
import { keyBytes, type KeyBytes } from '../../core/record/key-bytes.ts';
import { isLedgerKey } from '../../core/transactions/ledger.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import { majorityRead } from '../quorum/quorum-sizes.ts';
import type { SnapshotOutcome, KeyValueApi, UpdateApi } from '../requests/api/client-api.ts';
import type { WriteListener } from '../pubsub/key-notifications.ts';
import type {
  BranchOptions,
  RangePage,
  RangeRequest,
  ReadOutcome,
  RequestOptions,
  ScanOutcome,
  ScanRequest,
} from '../requests/api/request-outcomes.ts';
import {
  createCurrentValue,
  type KeyMutation,
  type UpdateOutcome,
  type MultiKeyUpdateRequest,
  type UpdateInput,
} from '../requests/api/update-request.ts';
import { readOnce } from '../requests/api/client-request.ts';
import { mergeBranches } from '../coordinator/coordinate-branches.ts';
import { listGroupBranches } from './group-branches.ts';
import { readGroupRange } from './group-range.ts';
import { GroupScan, type GroupRead, type GroupScanOptions } from './group-scan.ts';
import { GroupTree } from './group-tree.ts';
import { GroupWrites, type QueueClock } from './group-writes.ts';
import { GroupedRequests } from './grouped-requests.ts';
import {
  KeyView,
  refuseDisabledGroups,
  RequestRecords,
  type GroupContext,
  type KeyResult,
} from './key-mapping.ts';
import { zeroWriteTimes, KeyMigration } from './key-migration.ts';
import { extractValue, type RecordRequests } from '../transactions/record-requests.ts';
import { SharedReads } from '../transactions/shared-reads.ts';
import { readSnapshot } from '../transactions/snapshot-read.ts';
import type { LocalKnowledge } from '../transactions/atomic-collect.ts';

export interface GroupedKeysOptions {
  readonly records: RecordRequests & LocalKnowledge;
  readonly keys: GroupKeys;
  readonly partitioner: Partitioner;
  readonly config: () => Pick<
    NodeConfig,
    'quorum' | 'members' | 'quorumMode' | 'valueBytesMax' | 'pageLimits'
  >;
  /** Yields to the event loop until the next tick. */
  readonly yieldToEventLoop: () => Promise<void>;
  /** The clock for the timeouts of queued writes. */
  readonly queueClock: QueueClock;
  /** Told of atomic updates, and of writes to grouped keys. */
  readonly writeListener: WriteListener;
}

/** Returned by a change function to request a retry, because a key may not be stored where the request assumed. */
const retrySignal = Symbol('again');

export class GroupedKeys implements Pick<UpdateApi, 'updateKeys'>, Pick<KeyValueApi, 'watch' | 'scan'> {
  readonly requests: GroupedRequests;
  /** Migrates the keys that were written before their group was configured. */
  readonly keyMigration: KeyMigration;
  readonly #recordRequests: GroupedKeysOptions['records'];
  readonly #groupKeys: GroupKeys;
  readonly #partitioner: Partitioner;
  readonly #config: GroupedKeysOptions['config'];
  readonly #yieldToEventLoop: GroupedKeysOptions['yieldToEventLoop'];
  readonly #sharedReads: SharedReads;
  readonly #writeListener: WriteListener;
  readonly #scanOptions: GroupScanOptions;
  readonly #groupScan: GroupScan;
  readonly #groupContext: GroupContext;

  constructor(options: GroupedKeysOptions) {
    const { records, keys, partitioner, config, yieldToEventLoop, queueClock } = options;
    this.#writeListener = options.writeListener;
    this.#yieldToEventLoop = yieldToEventLoop;
    this.#sharedReads = new SharedReads(options);
    this.#recordRequests = records;
    this.#groupKeys = keys;
    this.#partitioner = partitioner;
    this.#config = config;
    const writes = new GroupWrites({
      valueBytesMax: () => config().valueBytesMax,
      isMigrated: () => keys.isMigrated,
      clock: queueClock,
      update: (request) => this.#update(request),
    });
    const openTree: GroupContext['openTree'] = (current, group) => this.#openTree(current, group);
    const keyMigration = new KeyMigration({
      records,
      limits: () => this.#pageLimits,
      valueBytesMax: () => config().valueBytesMax,
      read: (request) =>
        readOnce(this.#partitioner, this.#recordRequests.requests, {
          ...request,
          ...majorityRead(config()).options,
        }),
      openTree,
    });
    this.keyMigration = keyMigration;
    this.#groupContext = {
      keys,
      config,
      keyMigration,
      openTree,
      groupOf: (key) => this.groupOf(keyBytes(key)),
    };
    this.#scanOptions = {
      records,
      keys,
      partitioner,
      readGroup: (group, options) => this.#readGroup(group, options),
    };
    this.#groupScan = new GroupScan(this.#scanOptions);
    this.requests = new GroupedRequests({
      records: records.requests,
      keys,
      writes,
      groupOf: (key) => this.groupOf(key),
      readKeys: (request) => this.#readKeys(request),
    });
  }

  groupOf(key: KeyBytes): Uint8Array | undefined {
    // A key of invalid length is treated as ungrouped. The usual request validation then refuses it.
    const hasValidLength = key.keyLength > 0 && key.keyLength <= limits.keyBytesMax;
    return hasValidLength ? this.#groupKeys.groupOf(key) : undefined;
  }

  /** Returns one page of a scan. Omits ledgers, the internal keys that store transaction records. */
  async scan(request: ScanRequest): Promise<ScanOutcome> {
    const page = await this.#groupScan.scanPage(request);
    if (page.kind !== 'page' || !page.entries.some(({ key }) => isLedgerKey(keyBytes(key)))) return page;
    return { ...page, entries: page.entries.filter(({ key }) => !isLedgerKey(keyBytes(key))) };
  }

  readRange(request: RangeRequest): Promise<RangePage> {
    return readGroupRange(this.#scanOptions, request);
  }

  /** Adds the branches (top-level key prefixes) of grouped keys to the branches of ungrouped keys. Omits the branch of the ledgers. */
  async addGroupBranches({ branches, isComplete }: BranchList, options: BranchOptions): Promise<BranchList> {
    const visibleBranches = branches.filter(({ name }) => !isLedgerKey(keyBytes(Uint8Array.of(...name, 0))));
    const groupBranches = await listGroupBranches(this.#scanOptions, this.#recordRequests.wallNow(), options);
    return mergeBranches([{ branches: visibleBranches, isComplete }, groupBranches]);
  }

  /**
   * Watches a key. A grouped key is watched through its group's record, so a notification may be about another key in the group. The
   * watcher must therefore reread its own key.
   */
  watch(...[key, knownVersion, onChange]: Parameters<KeyValueApi['watch']>): () => void {
    const groupKey = this.groupOf(keyBytes(key));
    return groupKey === undefined
      ? this.#recordRequests.watch(key, knownVersion, onChange)
      : this.#recordRequests.watch(groupKey, undefined, onChange);
  }

  /** Builds the outcome for a retry whose earlier attempt was already applied. The outcome includes the key's current value. */
  async #buildRepeatedOutcome(
    { key, retryOf = [] }: MultiKeyUpdateRequest<unknown>,
    { attempt }: Extract<UpdateOutcome<unknown>, { readonly kind: 'repeated' }>,
  ): Promise<UpdateOutcome<never>> {
    const read = await readOnce(this.#partitioner, this.requests, { key });
    if (read.kind === 'unavailable') {
      const { code, message } = read;
      return { kind: 'unknown', code, message, attempts: retryOf };
    }
    if (read.kind !== 'found') return { kind: 'repeated', attempt, stored: undefined };
    const { dot } = read.version;
    // Updates are committed in batches, and an attempt is identified by the last dot in its batch.
    const isFromAttempt =
      dot.wallMs === attempt.wallMs && dot.actor === attempt.actor && dot.counter <= attempt.counter;
    const current = createCurrentValue(read.version, read.pages?.trees);
    return { kind: 'repeated', attempt: isFromAttempt ? dot : attempt, stored: current };
  }

  updateKeys<Result>(request: MultiKeyUpdateRequest<Result>): Promise<UpdateOutcome<Result>> {
    return this.#update(request);
  }

  #update<Result>(request: MultiKeyUpdateRequest<Result>): Promise<UpdateOutcome<Result>> {
    const { key, retryOf } = request;
    const requestRecords = new RequestRecords(this.#groupContext, key, 'any');
    const { groupKey } = requestRecords;
    if (groupKey === undefined) return this.#updateRecords(request, requestRecords);
    if (this.#groupKeys.isAwaitingGroups)
      return Promise.resolve({ kind: 'refused', ...refuseDisabledGroups(this.#groupKeys) });
    const mayBeUngrouped =
      retryOf !== undefined &&
      retryOf.length > 0 &&
      !this.#groupKeys.isMigrated &&
      !equalBytes(key, groupKey);
    return mayBeUngrouped
      ? this.#retryUngrouped(request, requestRecords)
      : this.#updateRecords(request, requestRecords);
  }

  /** An earlier attempt may have been applied to the key's own record, before the key was migrated into its group. */
  async #retryUngrouped<Result>(
    request: MultiKeyUpdateRequest<Result>,
    requestRecords: RequestRecords,
  ): Promise<UpdateOutcome<Result>> {
    const ungroupedProbe = {
      ...request,
      keys: undefined,
      decide: () => ({ mutations: [], result: undefined }),
    };
    const probeOutcome = await this.#recordRequests.updateRecords(ungroupedProbe);
    if (probeOutcome.kind === 'repeated') return await this.#buildRepeatedOutcome(request, probeOutcome);
    return probeOutcome.kind === 'done' ? await this.#updateRecords(request, requestRecords) : probeOutcome;
  }

  #updateRecords<Result>(
    request: MultiKeyUpdateRequest<Result>,
    requestRecords: RequestRecords,
  ): Promise<UpdateOutcome<Result>> {
    const { keys, client, timeoutMs, retryOf, graceMs, needsLatestTimestamp, isRewrite } = request;
    let mutations: readonly KeyMutation[] | undefined;
    // The fields are listed because a spread is slow, and would copy all other fields of the caller's object.
    const recordRequest: Required<MultiKeyUpdateRequest<KeyResult<Result> | typeof retrySignal>> = {
      key: requestRecords.recordKey,
      keys: keys === undefined || keys.length === 0 ? undefined : this.#otherRecordKeys(keys, requestRecords),
      decide: (getValue, time, dot) => {
        try {
          if (!requestRecords.isOutdated) {
            const view = new KeyView(requestRecords, getValue, time);
            const keyDecision = request.decide(view.values, time, dot);
            const decision =
              keyDecision === 'unfinished' ? keyDecision : view.toRecordDecision(keyDecision, dot);
            if (!requestRecords.needsMigration && !requestRecords.accessedDisabledGroup) {
              if (keyDecision !== 'unfinished') ({ mutations } = keyDecision);
              return decision;
            }
          }
        } catch (error) {
          if (!requestRecords.needsMigration) throw error;
        }
        return { mutations: [], result: retrySignal };
      },
      client,
      span: request.span,
      timeline: request.timeline,
      timeoutMs,
      retryOf,
      graceMs,
      needsLatestTimestamp,
      isRewrite,
      yieldsToContention: request.yieldsToContention,
      failedRoundsMax: request.failedRoundsMax,
      canLookAhead: request.canLookAhead,
    };
    return this.#recordRequests.updateRecords(recordRequest).then((outcome) => {
      const isDiscarded =
        outcome.kind === 'refused' || (outcome.kind === 'done' && outcome.result === retrySignal);
      if (this.#writeListener.isActive && !isDiscarded) this.#writeListener.onUpdate(mutations ?? []);
      // The outcome carries the value of the whole group, so the key's own value must be read separately.
      if (outcome.kind === 'repeated' && requestRecords.groupKey !== undefined)
        return this.#buildRepeatedOutcome(request, outcome);
      if (outcome.kind !== 'done') return outcome;
      const { result: keyResult, acknowledged, required } = outcome;
      if (keyResult === retrySignal) return this.#retryUpdate(request, requestRecords);
      const dot = requestRecords.groupKey === undefined ? outcome.dot : keyResult.dot;
      return { kind: 'done', result: keyResult.result, dot, acknowledged, required };
    });
  }

  #otherRecordKeys(
    keys: readonly Uint8Array[],
    requestRecords: RequestRecords,
  ): readonly Uint8Array[] | undefined {
    return keys
      .map((other) => this.#recordKeyOf(other))
      .filter((other) => !equalBytes(other, requestRecords.recordKey));
  }

  async #retryUpdate<Result>(
    request: MultiKeyUpdateRequest<Result>,
    requestRecords: RequestRecords,
  ): Promise<UpdateOutcome<Result>> {
    if (requestRecords.accessedDisabledGroup)
      return { kind: 'refused', ...refuseDisabledGroups(this.#groupKeys) };
    if (requestRecords.isOutdated) return await this.#update(request);
    const problem = await requestRecords.migrate();
    return problem === undefined
      ? await this.#updateRecords(request, requestRecords)
      : { kind: 'refused', ...problem };
  }

  /**
   * Reads a consistent snapshot of several keys. If the request omits `keys`, it can read only keys that are in the same record as `key`.
   */
  readSnapshot(request: Parameters<UpdateApi['readSnapshot']>[0]): Promise<SnapshotOutcome> {
    return this.#readKeys(request);
  }

  async #readKeys(request: Parameters<UpdateApi['readSnapshot']>[0]): ReturnType<typeof readSnapshot> {
    const { key, keys: otherKeys, ...options } = request;
    const records = new RequestRecords(this.#groupContext, key, otherKeys === undefined ? 'one' : 'any');
    if (records.groupKey !== undefined && this.#groupKeys.isAwaitingGroups)
      return { kind: 'unavailable', ...refuseDisabledGroups(this.#groupKeys), answered: 0, required: 0 };
    const isSingleUngroupedKey = records.groupKey === undefined && otherKeys === undefined;
    const read = await readSnapshot(records, {
      records: this.#recordRequests,
      knownRecordKeys: [records.recordKey, ...(otherKeys ?? []).map((other) => this.#recordKeyOf(other))],
      read: (recordKey) =>
        isSingleUngroupedKey
          ? readOnce(this.#partitioner, this.#recordRequests.requests, {
              ...options,
              key: recordKey,
              isRawRecord: true,
            })
          : this.#readMajority(recordKey, options),
      readMany: (recordKeys) =>
        this.#sharedReads.read(recordKeys, {
          ...this.#toMajority(options),
          needsMoment: true,
          isAdmitted: true,
        }),
      command: options,
      yieldToEventLoop: this.#yieldToEventLoop,
    });
    return read.kind === 'read' && records.isOutdated ? await this.#readKeys(request) : read;
  }

  /** The key of the record that stores `key`: the group's record for a grouped key, otherwise `key` itself. */
  #recordKeyOf(key: Uint8Array): Uint8Array {
    return this.groupOf(keyBytes(key)) ?? key;
  }

  get #pageLimits(): PageLimits {
    return this.#config().pageLimits ?? pageLimits;
  }

  #openTree(getRecordValue: UpdateInput, groupKey: Uint8Array): GroupTree {
    const keepsWriteTimes = !this.#groupKeys.isMigrated;
    const times = keepsWriteTimes ? (getRecordValue.writeTimesOf?.(groupKey) ?? zeroWriteTimes) : undefined;
    return GroupTree.open(getRecordValue(groupKey), groupKey, this.#pageLimits, times);
  }

  /** Reads a record from a majority of its replicas, or from `r` replicas if `r` is larger. */
  #readMajority(key: Uint8Array, options: RequestOptions): Promise<ReadOutcome> {
    return readOnce(this.#partitioner, this.#recordRequests.requests, { key, ...this.#toMajority(options) });
  }

  #toMajority({ client, timeline, timeoutMs, memory, r = 0 }: RequestOptions): RequestOptions {
    const { replicaCount, options } = majorityRead(this.#config());
    return { ...options, ...(r > replicaCount ? { r } : {}), client, timeline, timeoutMs, memory };
  }

  async #readGroup(groupKey: Uint8Array, options: RequestOptions): Promise<GroupRead> {
    const read = await this.#readMajority(groupKey, options);
    if (read.kind === 'unavailable') return read;
    const { record, answered, required } = read;
    const pages = this.#recordRequests.pagesOf(record);
    const tree = GroupTree.open(
      extractValue(read, this.#recordRequests.wallNow(), pages),
      groupKey,
      this.#pageLimits,
    );
    return { kind: 'read', tree, pages, answered, required };
  }
}
