/**
 * A single node for the tests of the frontends. It stores real records in a Map, and has no peers or disk.
 *
 * Not for production use. A test can set `write` or `read` to override the outcome of later operations.
 */

import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { crc32 } from '../../../src/core/bytes/crc32.ts';
import { LatencyHistogram } from '../../../src/core/latency/latency-histogram.ts';
import { compareTokens, murmurHash, type Token } from '../../../src/core/ring/token.ts';
import { murmur3 } from '../../../src/core/ring/partitioner.ts';
import type { CachesApi } from '../../../src/node/caches/caches-api.ts';
import type { NodeId } from '../../../src/core/config.ts';
import { compareDots, type Dot } from '../../../src/core/record/dot.ts';
import { chooseImportedDot } from '../../../src/core/record/imported-dot.ts';
import { StoreError } from '../../../src/core/errors.ts';
import { mergeRecords, supersedes } from '../../../src/core/record/merge.ts';
import type { VersionFields } from '../../../src/core/record/record-fields.ts';
import {
  encodeRecord,
  readsAsDeleted,
  type StoredRecord,
  type VersionFingerprint,
} from '../../../src/core/record/record.ts';
import type { AdmissionStatus } from '../../../src/node/requests/admission/admission-gate.ts';
import type { NodeApi } from '../../../src/node/node-api.ts';
import type {
  InspectionRecord,
  LocalInspection,
  OperatorApi,
} from '../../../src/node/operator/operator-api.ts';
import type {
  Health,
  HintStatus,
  KeyPlacement,
  PeerStatus,
  RingStatus,
} from '../../../src/node/operator/status-api.ts';
import type { FloorStatus } from '../../../src/node/floor/floor-status.ts';
import type { SnapshotOutcome, DirectRequest } from '../../../src/node/requests/api/client-api.ts';
import type { Readiness } from '../../../src/node/operator/readiness.ts';
import type {
  KeyEntry,
  PutRequest,
  ReadOutcome,
  RequestOptions,
  CountOutcome,
  CountRequest,
  ScanOutcome,
  WriteOutcome,
} from '../../../src/node/requests/api/request-outcomes.ts';
import { joinRecords } from '../../../src/core/siblings/sibling-record.ts';
import { SiblingKeys, type SiblingPrefix } from '../../../src/core/siblings/sibling-keys.ts';
import { SiblingRequests } from '../../../src/node/siblings/sibling-requests.ts';
import { keyBytes, keyView } from '../../../src/core/record/key-bytes.ts';
import { toCurrentValue, KeyState } from '../../../src/node/consensus/key-state.ts';
import { OfflinePages } from '../../../src/node/pages/offline-pages.ts';
import type { TreePages } from '../../../src/node/pages/tree-pages.ts';
import type { PageId } from '../../../src/core/btree/page-id.ts';
import { nextHistory } from '../../../src/core/record/history.ts';
import {
  toMultiKeyRequest,
  type Mutation,
  type UpdateOutcome,
  type UpdateRequest,
  type MultiKeyUpdateRequest,
  type CurrentValue,
} from '../../../src/node/requests/api/update-request.ts';
import type { ClientRequests, KeyRequest } from '../../../src/node/requests/api/client-request.ts';
import { GroupKeys } from '../../../src/core/groups/group-keys.ts';
import { exactTime, type TimeBounds } from '../../../src/core/clock/time-bounds.ts';
import { branchLength } from '../../../src/core/keys/key-branch.ts';
import { mergeBranches } from '../../../src/node/coordinator/coordinate-branches.ts';
import { countByScan } from '../../../src/node/counts/key-count.ts';
import { GroupedKeys } from '../../../src/node/groups/grouped-keys.ts';
import { RequestDurations } from '../../../src/node/coordinator/request-durations.ts';
import { toRefusal } from '../../../src/node/requests/api/write-validation.ts';
import { MessageExchange } from '../../../src/node/pubsub/message-exchange.ts';
import type { Transport } from '../../../src/ports/transport.ts';
import { ManualClock } from '../sim/manual-clock.ts';
import { memoryMembers } from './memory-members.ts';
import { memoryOperator } from './memory-operator.ts';
import type { AntiEntropyStatus } from '../../../src/node/repair/anti-entropy-status.ts';
import type { ScanCursor, StoreStatus } from '../../../src/storage/store.ts';
import { TaskList } from '../../../src/node/base/background-task.ts';

/** The outcome of a read that fails to reach its quorum. */
export const quorumNotMet = {
  kind: 'unavailable',
  code: 'QUORUM_NOT_MET',
  message: 'No.',
  answered: 1,
  required: 2,
} as const;

export const noLocalKnowledge = {
  isIsolatedPerKey: () => false,
  hasBacklog: () => false,
  localRecordBytes: () => undefined,
  localConsensusBytes: () => undefined,
};
export const idleGroupOptions = {
  yieldToEventLoop: () => Promise.resolve(),
  queueClock: { nowMs: () => 0, onTimeout: () => {} },
  writeListener: { isActive: false, onWrite: () => {}, onUpdate: () => {} },
};

export class MemoryNode implements NodeApi {
  /** Stores concurrent versions (siblings) as real replicas do, for the key prefixes passed to the constructor. */
  readonly siblings: SiblingRequests;
  readonly id = 'n1' as NodeId;
  readonly incarnation = 7;
  readonly members = memoryMembers(['n1', 'n2', 'n3']);
  /** Publish/subscribe messaging on this node only, since there are no peers. */
  readonly messages = new MessageExchange({
    floorMs: () => 0,
    id: this.id,
    incarnation: this.incarnation,
    valueBytesMax: 1 << 20,
    clock: new ManualClock(),
    transport: { flushAfter: (work) => work() } as Transport,
    clockReading: () => ({ wallMs: 0, counter: 0 }),
    observer: { log: () => {}, count: () => {} },
    peerIncarnation: () => undefined,
    peers: () => [],
    wasPaused: () => false,
    confirmMsMax: 0,
    hasReachedPeers: () => true,
  });
  readonly master: NodeApi['master'] = {
    clusterName: 'shop',
    getMaster: () => this.id,
    follow: (listener) => listener.onMasterChange(this.id),
    term: 1,
    healthyNodes: [],
    unhealthyReason: () => undefined,
    isPartitioned: false,
    isCutOff: false,
    laggingPeers: [],
    limpingMembers: [],
    failOver: () => 'no-successor',
    advertiseSentinelPort: () => {},
    hasSteppedDown: () => false,
    sentinelPortOf: () => undefined,
  };
  caches: CachesApi | undefined;
  readonly records = new Map<string, StoredRecord>();
  readonly hinted: { readonly target: string; readonly record: InspectionRecord }[] = [];
  readonly repaired: (readonly number[] | undefined)[] = [];
  /** The reasons why this node is not safe to stop; empty if it is safe. */
  stopBlockers: readonly string[] = [];
  /** The client requests received, in order of arrival. */
  readonly puts: DirectRequest<PutRequest>[] = [];
  readonly gets: (RequestOptions & { readonly key: Uint8Array })[] = [];
  /** The number of requests in each batch. */
  readonly batchSizes: number[] = [];
  /** If set, `write` and `read` override the outcome of writes and reads. */
  write: ((request: { readonly key: Uint8Array }) => Promise<WriteOutcome>) | undefined;
  read: ((request: { readonly key: Uint8Array }) => Promise<ReadOutcome>) | undefined;
  /** If set, overrides the outcome of scans. */
  scanOverride: (() => Promise<ScanOutcome>) | undefined;
  /** If set, `local.get` blocks until this promise resolves. */
  inspection: Promise<void> | undefined;
  /** If set, repairs, scrubs, compactions and backups block until this promise resolves. */
  work: Promise<void> | undefined;
  currentHealth: Health = { ok: true };
  currentReadiness: Readiness = { ready: true, read: true, write: true, message: 'ready' };
  isSaturated = false;
  isFullyAuthoritative = true;
  syncsBeforeAck = true;
  wallMs = 1_700_000_000_000;
  /** How far the clocks of a majority of nodes are ahead of this node's clock. */
  majorityAheadMs = 0;
  #counter = 0;

  constructor(siblings?: readonly SiblingPrefix[]) {
    const keys = new SiblingKeys(siblings);
    this.siblings = new SiblingRequests({ node: this, keys, valueBytesMax: 1 << 20, checksum: crc32 });
  }

  timeBounds(): TimeBounds {
    return { ...exactTime(this.wallMs), latestMs: this.wallMs + this.majorityAheadMs };
  }

  readonly importedAgeMsMax = 0;

  timestampNow(): number {
    return this.wallMs;
  }

  wallNow(): number {
    return this.wallMs;
  }

  put(request: DirectRequest<PutRequest>): Promise<WriteOutcome> {
    this.puts.push(request);
    if (this.write !== undefined) return this.write(request);
    const { key, value, contentType, expiresAtMs } = request;
    const dot = this.#mintDot(request);
    request.onDotAssigned?.(dot);
    const fields = {
      key,
      // Copy the value, as a real coordinator does, because the frontend owns the request's buffer.
      value: Uint8Array.from(value),
      ...(contentType === undefined ? {} : { contentType }),
      ...(expiresAtMs === undefined ? {} : { expiresAtMs }),
    };
    return this.#store(fields, dot);
  }

  /** For a key with siblings, a delete carries its causal context in `value`. */
  delete(request: Partial<PutRequest> & { readonly key: Uint8Array }): Promise<WriteOutcome> {
    if (this.write !== undefined) return this.write(request);
    const { key, value = new Uint8Array(0), contentType = '' } = request;
    return this.#store({ key, value, contentType, tombstone: true }, this.#mintDot(request));
  }

  async get(request: RequestOptions & { readonly key: Uint8Array }): Promise<ReadOutcome> {
    this.gets.push(request);
    if (this.read !== undefined) return this.read(request);
    const record = this.records.get(toLatin1(request.key));
    const version = record?.version;
    if (record === undefined || version === undefined || readsAsDeleted(version, this.wallMs)) {
      return { kind: 'missing', fingerprint: version, record, answered: 2, required: 2 };
    }
    return { kind: 'found', version, record, answered: 2, required: 2 };
  }

  /** The active watches, each with the name of its key. */
  readonly watchers = new Set<{ readonly name: string; readonly onChange: () => void }>();

  watchedKeyCount(): number {
    return new Set([...this.watchers].map(({ name }) => name)).size;
  }

  watch(key: Uint8Array, known: VersionFingerprint | undefined, onChange: () => void): () => void {
    const watcher = { name: toLatin1(key), onChange };
    this.watchers.add(watcher);
    if (this.records.get(watcher.name)?.version.checksum !== known?.checksum) onChange();
    return () => this.watchers.delete(watcher);
  }

  /** If set, overrides the outcome of atomic updates. */
  updateOverride: (() => Promise<UpdateOutcome<never>>) | undefined;
  readonly updates: MultiKeyUpdateRequest<unknown>[] = [];
  /** The version ids of update attempts that took effect although the client received no reply. */
  readonly unacknowledgedAttempts: Dot[] = [];

  update<Answer>(request: DirectRequest<UpdateRequest<Answer>>): Promise<UpdateOutcome<Answer>> {
    return this.changeRecords(toMultiKeyRequest({ client: undefined, ...request }));
  }

  /** Runs the `decide` callback twice, as a coordinator does on a retry, and applies the second result. */
  async changeRecords<Answer>(request: MultiKeyUpdateRequest<Answer>): Promise<UpdateOutcome<Answer>> {
    const { key: first, keys = [], decide, retryOf = [] } = request;
    this.updates.push(request);
    if ([first, ...keys].some((key) => this.siblings.keys.has(keyBytes(key)))) {
      return { kind: 'refused', code: 'BAD_REQUEST', message: 'this key keeps siblings' };
    }
    if (this.updateOverride !== undefined) return await this.updateOverride();
    const { records } = this;
    const held = (key: Uint8Array): CurrentValue | undefined => {
      const record = records.get(toLatin1(key));
      return toCurrentValue(record, this.wallMs, this.pagesOfRecord(record));
    };
    const attempt = retryOf.find((tried) =>
      this.unacknowledgedAttempts.some((dot) => compareDots(dot, tried) === 0),
    );
    if (attempt !== undefined) return { kind: 'repeated', attempt, stored: held(first) };
    const run = (): ReturnType<typeof decide> => {
      // The version id that the next write will get.
      const next = { wallMs: this.wallMs, counter: this.#counter, actor: 'n1.test' };
      const version = String(this.#counter);
      return decide(
        Object.assign((key: Uint8Array) => held(key), { fingerprint: () => version }),
        this.timeBounds(),
        next,
      );
    };
    try {
      await runToCompletion(run);
      const { mutations, result } = await runToCompletion(run);
      let dot = mutations.some(({ mutation }) => mutation.kind !== 'keep')
        ? this.#mintDot()
        : held(first)?.dot;
      for (const { key, mutation } of mutations) {
        if (mutation.kind === 'keep') continue;
        const stored =
          mutation.kind === 'put-trees'
            ? await this.#storeTrees(key, mutation, this.pagesOfRecord(records.get(toLatin1(key))), dot)
            : await this.#store({ key, ...mutation, tombstone: mutation.kind === 'delete' }, dot);
        if (stored.kind !== 'stored') dot = undefined;
      }
      return { kind: 'done', result, dot, acknowledged: 2, required: 2 };
    } catch (error) {
      return { kind: 'refused', ...toRefusal(error) };
    }
  }

  /** The pages of large collections, by name. */
  readonly #pages = new Map<string, StoredRecord>();
  treeThresholdBytes = Infinity;

  /** Set this to false to simulate a cluster in which a member runs an older release. */

  /** The key group layer, with no groups configured. */
  readonly partitioner = murmur3;
  readonly #grouped = new GroupedKeys({
    ...idleGroupOptions,
    partitioner: murmur3,
    records: {
      ...noLocalKnowledge,
      requests: { get: (reads) => this.requests.get(reads), put: () => {}, flushAfter: () => {} },
      runWideRead: (_work, _command, read) => read(),
      updateRecords: (request) => this.changeRecords(request),
      scan: (request) => this.scan(request),
      watch: (...watch) => this.watch(...watch),
      wallNow: () => this.wallMs,
      pagesOf: (record) => this.pagesOfRecord(record),
    },
    keys: new GroupKeys({ has: () => false }),
    config: () => ({
      quorum: { n: 3, r: 2, w: 2 },
      quorumMode: 'strict',
      members: [],
      valueBytesMax: Infinity,
    }),
  });

  updateKeys<Answer>(request: MultiKeyUpdateRequest<Answer>): Promise<UpdateOutcome<Answer>> {
    return this.#grouped.updateKeys(request);
  }

  readonly readRange: NodeApi['readRange'] = (request) => this.#grouped.readRange(request);

  readSnapshot(request: KeyRequest): Promise<SnapshotOutcome> {
    return this.#grouped.readSnapshot(request);
  }

  isContended(_recordKey: Uint8Array): boolean {
    return false;
  }

  isUnderConsensus(): boolean {
    return false;
  }

  refuseWideUpdate(): undefined {
    return undefined;
  }

  localRecordBytes(_key: Uint8Array): number | undefined {
    return undefined;
  }

  isActiveActive(): boolean {
    return false;
  }

  waitForRemoteRegion(): Promise<undefined> {
    return Promise.resolve(undefined);
  }

  groupOf(key: Uint8Array): Uint8Array | undefined {
    return this.#grouped.groupOf(keyBytes(key));
  }

  pagesOf(outcome: ReadOutcome): TreePages | undefined {
    return outcome.kind === 'found' ? (outcome.pages ?? this.pagesOfRecord(outcome.record)) : undefined;
  }

  pagesOfRecord(record: StoredRecord | undefined): TreePages | undefined {
    const store = { get: (_: unknown, name: PageId) => this.#pages.get(toLatin1(name)) };
    return new OfflinePages([store]).pagesOf(record);
  }

  #storeTrees(
    key: Uint8Array,
    change: Mutation,
    pages: TreePages | undefined,
    dot = this.#mintDot(),
  ): Promise<WriteOutcome> {
    const state = new KeyState({ newest: this.records.get(toLatin1(key)), floorMs: 0 }, this.wallMs, pages);
    state.apply(change, dot);
    const { content, pages: added } = state.buildContent(murmurHash(key), dot);
    for (const { id, bytes } of added) {
      this.#pages.set(toLatin1(id), encodeRecord({ key: id, dot, value: bytes }, crc32, murmur3));
    }
    return this.#store(
      {
        ...content,
        key,
        history: { ...nextHistory(undefined), written: change.kind === 'keep' ? undefined : change.written },
      },
      dot,
    );
  }

  readonly requests: ClientRequests = {
    put: (writes) => {
      this.batchSizes.push(writes.length);
      for (const write of writes) {
        const { client, options, contentType, expiresAtMs, value, tombstone } = write;
        const request = {
          ...options,
          key: keyView(write),
          value,
          ...(client === undefined ? {} : { client }),
          ...(contentType === undefined ? {} : { contentType }),
          ...(expiresAtMs === undefined ? {} : { expiresAtMs }),
        };
        const writing = tombstone === true ? this.delete(request) : this.put(request);
        void writing.then((outcome) => write.onOutcome(outcome));
      }
    },
    get: (reads) => {
      this.batchSizes.push(reads.length);
      for (const read of reads) {
        const { client, options } = read;
        const request = { ...options, key: keyView(read), ...(client === undefined ? {} : { client }) };
        void this.get(request).then((outcome) => read.onOutcome(outcome));
      }
    },
    flushAfter: (work) => work(),
  };

  async scan({ from, limit }: { readonly from: Token; readonly limit: number }): Promise<ScanOutcome> {
    if (this.scanOverride !== undefined) return await this.scanOverride();
    const entries = [...this.records.values()]
      .filter(({ token, version }) => !version.tombstone && compareTokens(token, from) >= 0)
      .sort((left, right) => compareTokens(left.token, right.token));
    const page = entries.slice(0, limit).map(({ key, version }) => ({ key, fingerprint: version }));
    return { kind: 'page', entries: page, next: entries[limit]?.token };
  }

  readonly countKeys: NodeApi['countKeys'] = (request) => this.countListedKeys(this, request);

  /** Counts the keys that `layer` lists, since this node has no index. */
  countListedKeys(layer: Pick<NodeApi, 'scan'>, request: CountRequest): Promise<CountOutcome> {
    const options = { wallNow: () => this.wallNow(), yieldToEventLoop: () => Promise.resolve() };
    return countByScan({ ...options, scan: (page) => layer.scan(page) }, request);
  }

  readonly branches: NodeApi['branches'] = () => {
    const branches = [...this.records.values()].flatMap((record) => {
      const name = record.key.subarray(0, branchLength(record));
      return name.length === 0 || record.tombstone ? [] : [{ name, keys: 1 }];
    });
    return Promise.resolve(mergeBranches([{ branches, isComplete: true }]));
  };

  readonly local: LocalInspection = {
    get: async (key) => {
      await this.inspection;
      return this.records.get(toLatin1(key));
    },
    put: async (record, hintFor) => this.#putLocally(record, hintFor),
    keys: async ({ after, limit }) => this.#keys(after, limit),
  };

  readonly operator: OperatorApi = memoryOperator(this);

  /** The frontend's stall listener. A test calls it with the number of times that the process has stalled. */
  onStall: (stalls: number) => void = () => {};

  isAbandoned: NodeApi['isAbandoned'] = () => false;
  dropIfAbandoned: NodeApi['dropIfAbandoned'] = () => false;
  measurePauseAgeMs: NodeApi['measurePauseAgeMs'] = () => 0;
  recordDrop: NodeApi['recordDrop'] = () => {};

  watchStalls(listener: (stalls: number) => void): void {
    this.onStall = listener;
  }

  health(): Health {
    return this.currentHealth;
  }

  readiness(): Readiness {
    return this.currentReadiness;
  }

  ring(): RingStatus {
    const partitionsPerNode = [
      { id: 'n1' as NodeId, partitions: 86 },
      { id: 'n2' as NodeId, partitions: 85 },
      { id: 'n3' as NodeId, partitions: 85 },
    ];
    const firstOwners = Array.from({ length: 256 }, (_, index) => `n${1 + (index % 3)}` as NodeId);
    const quorum = { n: 3, r: 2, w: 2 };
    return { epoch: 3, partitions: 256, quorum, quorumMode: 'strict', partitionsPerNode, firstOwners };
  }

  placementOf(key: Uint8Array): KeyPlacement {
    // Use the key's first bytes as its token, so that a test can see which bytes the node received.
    const token = Buffer.from(key).toString('hex').padEnd(16, '0').slice(0, 16);
    return { token, partition: 5, owners: ['n2' as NodeId, 'n1' as NodeId], fallbacks: ['n3' as NodeId] };
  }

  hints(): HintStatus {
    const targets = [{ target: 'n2' as NodeId, count: 4, bytes: 400 }];
    const dropped = { cancelled: 1, stale: 0, refused: 0, skipped: 2, full: 3 };
    const oldest = [{ target: 'n2' as NodeId, wallMs: this.wallMs - 90_000 }];
    return { count: 4, bytes: 400, targets, oldest, written: 9, delivered: 5, ...dropped, lastError: '' };
  }

  floor(): FloorStatus {
    const led = { partition: 5, floorMs: 1_000, leader: 'n1' as NodeId, reason: 'blocked by n3: down 4 h' };
    return {
      closedTimestampMs: 2_000,
      partitions: [led, { ...led, partition: 7, leader: 'n2' as NodeId, floorMs: 0, reason: '' }],
      straysRefused: 1,
      straysDropped: 2,
      blockingKeys: [],
      lateWritesRefused: 3,
      collectedKeys: 4,
      collectedBytes: 500,
    };
  }

  antiEntropy(): AntiEntropyStatus {
    return {
      isEnabled: true,
      intervalMs: 1_000,
      authorityGap: { cause: 'lost', partitions: 2 },
      lastSession: {
        peer: 'n2' as NodeId,
        atWallMs: 1_700_000_000_500,
        elapsedMs: 3.4,
        compared: 86,
        fetched: 5,
        error: '',
      },
      peers: [
        {
          peer: 'n2' as NodeId,
          partitions: 86,
          unfinished: 1,
          ahead: 0,
          isEqual: false,
          lacksVersions: true,
          lastComparedMs: 12.3,
          rounds: 4,
          errors: 1,
          lastError: 'n2 has restarted',
          fetched: 9,
          refused: 0,
          sentBytes: 800,
          receivedBytes: 4_000,
          different: [{ partition: 17, state: 'unfinished', lastComparedMs: 12.3 }],
        },
      ],
      misplaced: {
        foreignPartitions: 1,
        foreignRecords: 6,
        strandedHints: 4,
        handedOver: 2,
        lastError: 'n3 is down',
      },
      unreadable: [
        {
          key: new TextEncoder().encode('rotten'),
          token: { high: 1, low: 2 },
          partition: 5,
          wallMs: 7,
          reason: 'no other owner has it intact',
        },
      ],
    };
  }

  peers(): readonly PeerStatus[] {
    const seen = { up: true, suspect: false, latencyMs: 0.75, incarnation: 2, silentMs: 12 };
    return [{ id: 'n2' as NodeId, ...seen, hintsPending: 4 }];
  }

  storage(): StoreStatus {
    return {
      state: 'open',
      reason: '',
      keys: this.records.size,
      logBytes: 1000,
      liveBytes: 900,
      segments: 1,
      logEntries: 10,
      operations: 4,
      queuedBytes: 0,
      lastSyncWallMs: 5,
      commits: new LatencyHistogram(),
      lastSnapshotWallMs: undefined,
      snapshotBytes: 0,
      compactions: 0,
      compactedBytes: 0,
      historyStartMs: undefined,
      historyBytes: 0,
      sharedHistoryBytes: 0,
      quarantined: [],
      lossReason: false,
      collectedKeys: 0,
      collectedBytes: 0,
      floorMinMs: 0,
      floorMaxMs: 0,
    };
  }

  admission(): AdmissionStatus {
    const latencies = { averageMs: 3.25, baselineMs: 1.5, targetMs: 20 };
    return { limit: 256, inFlight: 12, queued: 3, oldestMs: 4.5, ...latencies };
  }

  readonly durations = new RequestDurations();
  readonly tasks = new TaskList();

  counters(): Readonly<Record<string, number>> {
    return { 'puts.acknowledged': this.puts.length };
  }

  #mintDot({ originalVersion, context: stored }: RequestOptions = {}): Dot {
    if (originalVersion !== undefined && originalVersion.wallMs <= this.wallMs) {
      return chooseImportedDot(originalVersion, { stored, beforeMs: this.wallMs - 4_500, actor: 'n1.test' });
    }
    return { wallMs: this.wallMs, counter: this.#counter++, actor: 'n1.test' };
  }

  async #store(fields: Omit<VersionFields, 'dot'>, dot = this.#mintDot()): Promise<WriteOutcome> {
    this.#merge(encodeRecord({ ...fields, dot }, crc32, murmur3));
    return { kind: 'stored', dot, acknowledged: 2, required: 2 };
  }

  #merge(record: StoredRecord): boolean {
    const name = toLatin1(record.key);
    const held = this.records.get(name);
    const merge = this.siblings.keys.has(record) ? joinRecords : mergeRecords;
    this.records.set(name, held === undefined ? record : merge(held, record, crc32));
    for (const watcher of [...this.watchers]) if (watcher.name === name) watcher.onChange();
    return supersedes(record.version, held?.version);
  }

  #putLocally(record: InspectionRecord, hintFor: string | undefined): { readonly changed: boolean } {
    const members = ['n1', 'n2', 'n3'];
    if (!members.includes(record.writerId)) {
      throw new StoreError('UNKNOWN_NODE', `writer "${record.writerId}" is not a member`);
    }
    if (record.wallMs > this.wallMs + 500) {
      throw new StoreError('CLOCK_SKEW', `the stamp lies ${record.wallMs - this.wallMs} ms ahead`);
    }
    if (hintFor !== undefined && !members.includes(hintFor)) {
      throw new StoreError('UNKNOWN_NODE', `hint target "${hintFor}" is not a member`);
    }
    if (hintFor !== undefined) {
      this.hinted.push({ target: hintFor, record });
      return { changed: true };
    }
    const { key, value, wallMs, counter, deleted, contentType, expiresAtMs } = record;
    const dot: Dot = { wallMs, counter, actor: `${record.writerId}.inspection` };
    const fields: VersionFields = {
      key,
      dot,
      value,
      tombstone: deleted,
      contentType: contentType ?? '',
      expiresAtMs: expiresAtMs ?? 0,
    };
    return { changed: this.#merge(encodeRecord(fields, crc32, murmur3)) };
  }

  #keys(
    after: ScanCursor | undefined,
    limit: number,
  ): { readonly entries: readonly KeyEntry[]; readonly next: ScanCursor | undefined } {
    const names = [...this.records.keys()].sort().filter((name) => after === undefined || name > after);
    const entries = names.slice(0, limit).flatMap((name) => {
      const record = this.records.get(name);
      return record === undefined ? [] : [{ key: record.key, fingerprint: record.version }];
    });
    return { entries, next: names.length > limit ? cursor(names[limit - 1] ?? '') : undefined };
  }
}

/** Converts a binary key to a string without loss. */
function toLatin1(key: Uint8Array): string {
  return Buffer.from(key).toString('latin1');
}

function cursor(text: string): ScanCursor {
  return text as ScanCursor;
}

async function runToCompletion<Result>(run: () => Result | 'unfinished'): Promise<Result> {
  for (; ; await yieldToEventLoop()) {
    const result = run();
    if (result !== 'unfinished') return result;
  }
}
