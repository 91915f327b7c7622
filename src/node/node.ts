/**
 * The node: wires up all components, serves clients and operators, and keeps running across changes of partition ownership.
 *
 * `node-process.ts` starts it in production, in the simulator and in a browser tab; only the platform interfaces differ. An `EpochState` holds
 * the components that depend on partition ownership. It is re-created whenever the cluster record
 * changes. The node owns its background loops and awaits them in `stop()`. The caller owns the store, and closes it after the node has
 * stopped.
 */

import type { NodeId } from '../core/config.ts';
import { importedAgeMsMax } from '../core/record/imported-dot.ts';
import { keyBytes } from '../core/record/key-bytes.ts';
import type { ClusterRecord } from '../core/cluster/cluster-record.ts';
import type { Partitioner } from '../core/ring/partitioner.ts';
import { BackgroundTask } from './base/background-task.ts';
import { createNodeServices } from './node-services.ts';
import type { Membership } from './members/membership.ts';
import { createMembership } from './node-membership.ts';
import { DiskWatchdog } from './master/disk-watchdog.ts';
import { LimpWatchdog } from './master/limp-watchdog.ts';
import { MasterTracker } from './master/master-tracker.ts';
import type { FrontendNodeApi, NodeApi } from './node-api.ts';
import type { NodeOptions } from './node-options.ts';
import { Counters } from './base/counters.ts';
import { NodeInspection } from './operator/local-inspection.ts';
import { NodeOperator } from './operator/node-operator.ts';
import { RateLimitedLog } from './base/rate-limited-log.ts';
import { StatusReporter } from './status-reporter.ts';
import { treeThresholdBytes, type TreePages } from './pages/tree-pages.ts';
import { createClusterClock } from './peers/clock/member-clocks.ts';
import { NodeClock } from './peers/clock/node-clock.ts';
import { PeerLiveness } from './peer-liveness.ts';
import { applyHomes } from './regions/home-moves.ts';
import { RequestPipeline } from './request-pipeline.ts';
import { toMultiKeyRequest } from './requests/api/update-request.ts';
import { createDelete, readOnce, createWrite, type ClientRequests } from './requests/api/client-request.ts';
import type {
  DeleteRequest,
  PutRequest,
  ReadOutcome,
  RequestOptions,
  WriteOutcome,
} from './requests/api/request-outcomes.ts';
import { applySiblingSettings } from './siblings/sibling-settings.ts';
import { SiblingRequests } from './siblings/sibling-requests.ts';
import { listPeers, EpochState, createEpochConfig, type NodeServices } from './epoch-state.ts';
import { recordDrop } from './requests/admission/departed-clients.ts';

export class DynamoNode implements NodeApi {
  readonly id: NodeId;
  readonly incarnation: number;
  readonly partitioner: Partitioner;
  readonly local: NodeInspection;
  readonly requests: ClientRequests;
  readonly operator: NodeOperator;
  readonly members: NodeApi['members'];
  readonly siblings: SiblingRequests;
  readonly messages: NodeServices['messages'];
  readonly workers: NodeApi['workers'];
  readonly tasks: NodeApi['tasks'];
  readonly master: MasterTracker = new MasterTracker(() => ({
    services: this.#services,
    epoch: this.#epochState,
    heartbeat: this.#liveness.heartbeat,
    record: this.#membership.record,
    refusal: this.#statusReporter.refusal,
    diskWatchdog: this.#diskWatchdog,
    limpWatchdog: this.#limpWatchdog,
    lag: this.#liveness.lag,
    isSwitchingEpoch: this.#epochState.nodeContext.rpc.isStopped,
  }));
  caches: NodeApi['caches'];
  readonly #options: NodeOptions;
  readonly #counters: Counters;
  readonly #diskWatchdog: DiskWatchdog;
  readonly #limpWatchdog: LimpWatchdog;
  readonly #liveness: PeerLiveness;
  readonly #services: NodeServices;
  readonly #statusReporter: StatusReporter;
  readonly #membership: Membership;
  readonly #pipeline: RequestPipeline;
  readonly #heartbeatTask: BackgroundTask;
  #epochState: EpochState;
  #isStopping = false;

  constructor(options: NodeOptions) {
    const { identity, store, checksum, members } = options;
    this.#options = options;
    this.id = options.config.id;
    this.incarnation = identity.incarnation;
    this.partitioner = store.partitioner;
    this.tasks = options.tasks;
    const observer = (this.#counters = new Counters(new RateLimitedLog(options.observer, options.clock)));
    const record = members.file.state?.record ?? members.initialRecord;
    const epochConfig = createEpochConfig(options.config, record);
    const { config } = epochConfig;
    const diskWatchdog = (this.#diskWatchdog = new DiskWatchdog({
      identity,
      store,
      observer,
      timing: config.timing,
    }));
    this.#limpWatchdog = new LimpWatchdog({ cpuMeter: options.cpuMeter, observer });
    const nodeClock = new NodeClock({
      ...{ clock: options.clock, observer, ...config.timing, ...identity.clockBounds },
      awaitSave: (save) => diskWatchdog.awaitSave(save),
    });
    nodeClock.applyConfig(epochConfig);
    const clock = createClusterClock(options.clock, nodeClock);
    // The components depend on one another in cycles, so each reaches those that are built after it through a function.
    const epochState = (): EpochState => this.#epochState;
    const sharedDependencies = {
      ...{ clock, nodeClock, observer, epochState, master: this.master },
      membership: () => this.#membership,
      pipeline: () => this.#pipeline,
      status: () => this.#statusReporter.status(),
      replicasOf: (key: Uint8Array) => this.placementOf(key).owners,
    };
    const liveness = (this.#liveness = new PeerLiveness(options, epochConfig, {
      ...sharedDependencies,
      services: () => this.#services,
      onClusterExists: () => this.#pipeline.groups.applyConfig(this.#epochState.config),
    }));
    const services = (this.#services = createNodeServices(options, epochConfig, {
      ...sharedDependencies,
      liveness,
    }));
    this.messages = services.messages;
    this.workers = services.workers;
    applyHomes(record, store.homes, nodeClock);
    this.#statusReporter = new StatusReporter({
      ...sharedDependencies,
      services,
      liveness,
      diskWatchdog,
      isStopping: () => this.#isStopping,
    });
    ({ membership: this.#membership, service: this.members } = createMembership(options, {
      ...{ config, services, liveness, epochState, scan: this.scan },
      switchTo: (next, save) => this.#switchTo(next, save),
    }));
    this.#epochState = new EpochState(services, epochConfig);
    const isClusterNew = (): boolean => liveness.isClusterNew;
    const getMaster = (): NodeId | undefined => this.master.getMaster();
    this.#pipeline = new RequestPipeline(options, {
      services,
      epochState,
      node: this,
      isClusterNew,
      getMaster,
    });
    this.requests = this.#pipeline.requests;
    this.#pipeline.groups.applyConfig(config);
    services.regions.applyRecord(this.#membership.record);
    store.siblingKeys.follow(config.siblings ?? []);
    store.setLostPromiseBound(identity.promisedUntilMs);
    const { valueBytesMax } = config;
    this.siblings = new SiblingRequests({
      node: this,
      keys: store.siblingKeys,
      valueBytesMax,
      checksum,
    });
    this.local = new NodeInspection({ epochState, store, checksum });
    this.operator = new NodeOperator({
      epochState,
      master: this.master,
      statusOf: liveness.statusOf,
      store,
      directCommits: this.#pipeline.directCommits,
      readinessIfUp: (isUp) => this.#statusReporter.readinessIfUp(isUp),
    });
    this.#heartbeatTask = new BackgroundTask({
      name: 'heartbeat',
      tasks: this.tasks,
      clock,
      observer,
      iterate: () => this.#onHeartbeat(),
      errorBackoffMs: config.timing.heartbeatMs,
    });
  }

  async start(): Promise<void> {
    await this.#services.nodeClock.start();
    await this.#epochState.start();
    this.#services.serving.start(this.#pipeline.coordinator.gate);
    await this.#liveness.listen(this.#options.transport);
    this.#heartbeatTask.start();
    this.operator.start();
    this.#pipeline.groups.start();
    this.#pipeline.directCommits.start();
  }

  /**
   * Switches this node to another cluster record. The `save` callback persists the record, and is called once all work under the previous
   * record has finished. Client requests are queued during the switch.
   */
  async #switchTo(record: ClusterRecord, save: () => Promise<void>): Promise<void> {
    const { serving, regions, nodeClock, receiver, keyWatch } = this.#services;
    const previous = this.#epochState;
    serving.pause();
    regions.pause();
    previous.stopServing();
    await previous.drain();
    await save();
    if (this.#isStopping) return;
    const epochConfig = createEpochConfig(this.#options.config, record);
    const peers = listPeers(epochConfig.config, epochConfig.removed);
    this.#options.members.onClusterRecord(record);
    this.#liveness.setPeers(peers);
    nodeClock.applyConfig(epochConfig);
    receiver.addMembers(peers);
    applySiblingSettings(this.#options.store.siblingKeys, epochConfig.config, this.#counters);
    applyHomes(record, this.#options.store.homes, nodeClock);
    this.#pipeline.groups.applyConfig(epochConfig.config);
    const epochState = (this.#epochState = new EpochState(this.#services, epochConfig, previous));
    await epochState.start();
    regions.applyRecord(record);
    this.#pipeline.switchEpoch(epochState.nodeContext);
    keyWatch.onPlacementChange();
    for (const peer of peers) if (this.#liveness.isUp(peer)) this.#liveness.onPeerUp(peer);
    serving.resume((from, frame) => epochState.handler.onFrame(from, frame));
  }

  /**
   * Refuses new requests, stops the background loops, and closes the connections. Writes that a replica has not acknowledged become hints.
   */
  async stop(): Promise<void> {
    const { serving, regions, nodeClock, workers } = this.#services;
    if (workers !== undefined) await workers.stop();
    this.#isStopping = true;
    this.#membership.stop();
    serving.stop();
    this.#pipeline.coordinator.stop();
    this.#epochState.handler.stop();
    const loops = [this.#heartbeatTask, this.operator, this.#pipeline.groups, this.master];
    // A recovery may be waiting for a peer until the RPCs end.
    const recoveryStopped = this.#pipeline.directCommits.stop();
    await Promise.all([...loops.map((loop) => loop.stop()), this.#epochState.stopLoops()]);
    this.#liveness.stop();
    this.#epochState.stopServing();
    await recoveryStopped;
    regions.stop();
    await this.#options.transport.stop();
    await nodeClock.stop();
  }

  /** Runs the node's periodic work, including probing peers. Resolves to the delay until the next run. */
  #onHeartbeat(): Promise<number> {
    const { heartbeatMs } = this.#epochState.config.timing;
    this.#liveness.tick(heartbeatMs);
    this.#services.workers?.abandonSilentWorkers();
    this.#services.nodeClock.onHeartbeat();
    void this.#options.store.probeDisk();
    this.#membership.onHeartbeat();
    this.#liveness.heartbeat.tick();
    this.master.onHeartbeat();
    this.#services.regions.onHeartbeat(this.#epochState.regionAntiEntropy?.lag);
    return Promise.resolve(heartbeatMs);
  }

  wallNow(): number {
    return this.#services.nodeClock.wallNow;
  }

  readonly timeBounds: NodeApi['timeBounds'] = () => this.#services.nodeClock.timeBounds();
  readonly timestampNow: NodeApi['timestampNow'] = () => this.#services.nodeClock.timestampNow;

  put(request: PutRequest): Promise<WriteOutcome> {
    return new Promise((resolve) => this.requests.put([createWrite(this.partitioner, request, resolve)]));
  }

  get(request: RequestOptions & { readonly key: Uint8Array }): Promise<ReadOutcome> {
    return readOnce(this.partitioner, this.requests, request);
  }

  delete(request: DeleteRequest): Promise<WriteOutcome> {
    return new Promise((resolve) => this.requests.put([createDelete(this.partitioner, request, resolve)]));
  }

  readonly watch: NodeApi['watch'] = (...args) => this.#pipeline.groups.watch(...args);
  readonly watchedKeyCount = (): number => this.#services.keyWatch.size;

  pagesOf(outcome: ReadOutcome): TreePages | undefined {
    if (outcome.kind !== 'found') return undefined;
    return outcome.pages ?? this.#epochState.nodeContext.pages.pagesOf(outcome.record);
  }

  readonly treeThresholdBytes = treeThresholdBytes;
  readonly update: FrontendNodeApi['update'] = (request) => this.updateKeys(toMultiKeyRequest(request));
  readonly updateKeys: FrontendNodeApi['updateKeys'] = (request) => this.#pipeline.groups.updateKeys(request);
  readonly readRange: NodeApi['readRange'] = (request) => this.#pipeline.groups.readRange(request);
  readonly readSnapshot: NodeApi['readSnapshot'] = (request) => this.#pipeline.groups.readSnapshot(request);

  get importedAgeMsMax(): number {
    return importedAgeMsMax(this.#options.config.timing);
  }

  /** See `Membership.foundingRefusal`. */
  get isFounding(): boolean {
    return this.#membership.foundingRefusal !== undefined;
  }

  get isFullyAuthoritative(): boolean {
    return this.#epochState.authority.isFullyAuthoritative;
  }

  get syncsBeforeAck(): boolean {
    return this.#options.store.syncsBeforeAck;
  }

  groupOf(key: Uint8Array): Uint8Array | undefined {
    return this.#pipeline.groups.groupOf(keyBytes(key));
  }

  isActiveActive(key: Uint8Array): boolean {
    return this.#options.store.homes.getHome(keyBytes(this.groupOf(key) ?? key)).kind === 'active-active';
  }

  isContended(recordKey: Uint8Array): boolean {
    return this.#pipeline.isContended(recordKey);
  }

  isUnderConsensus(key: Uint8Array): boolean {
    return this.#epochState.replica.hasConsensusVersion(this.partitioner.tokenOf(key));
  }

  localRecordBytes(key: Uint8Array): number | undefined {
    if (this.groupOf(key) !== undefined) return undefined;
    return this.#epochState.replica.recordBytes(this.partitioner.tokenOf(key));
  }

  async waitForRemoteRegion(
    request: Parameters<NodeApi['waitForRemoteRegion']>[0],
  ): ReturnType<NodeApi['waitForRemoteRegion']> {
    const { regionSender } = this.#epochState;
    if (regionSender === undefined) return { code: 'BAD_REQUEST', message: 'there is no other region' };
    return await regionSender.waitForReplication(this.#pipeline.coordinator, {
      ...request,
      key: this.groupOf(request.key) ?? request.key,
    });
  }

  readonly scan: NodeApi['scan'] = (request) => this.#pipeline.groups.scan(request);
  readonly countKeys: NodeApi['countKeys'] = (request) => this.#pipeline.countKeys(request);
  readonly branches: NodeApi['branches'] = (options) =>
    this.#pipeline.groups.branches(this.#epochState.nodeContext, options);

  readonly refuseWideUpdate: NodeApi['refuseWideUpdate'] = (count) =>
    this.#pipeline.coordinator.refuseWideUpdate(count);
  readonly admission: NodeApi['admission'] = () => this.#pipeline.coordinator.gate.status;

  get isSaturated(): boolean {
    return this.#pipeline.coordinator.gate.isSaturated;
  }

  watchStalls(listener: (stallCount: number) => void): void {
    this.#pipeline.coordinator.stallDetector.subscribe(listener);
  }

  readonly isAbandoned: NodeApi['isAbandoned'] = (client) =>
    this.#pipeline.coordinator.stallDetector.isAbandoned(client);
  readonly dropIfAbandoned: NodeApi['dropIfAbandoned'] = (client) =>
    this.#pipeline.coordinator.stallDetector.dropIfAbandoned(client);
  readonly measurePauseAgeMs: NodeApi['measurePauseAgeMs'] = (stallCount) =>
    this.#pipeline.coordinator.stallDetector.measurePauseAgeMs(stallCount);
  readonly recordDrop: NodeApi['recordDrop'] = (cause) => recordDrop(this.#counters, undefined, cause);

  readonly health: NodeApi['health'] = () => this.#statusReporter.health();
  readonly readiness: NodeApi['readiness'] = () => this.#statusReporter.readiness();
  readonly ring: NodeApi['ring'] = () => this.#statusReporter.ring();
  readonly hints: NodeApi['hints'] = () => this.#statusReporter.hints();
  readonly antiEntropy: NodeApi['antiEntropy'] = () => this.#statusReporter.antiEntropy();
  readonly floor: NodeApi['floor'] = () => this.#statusReporter.floor();
  readonly peers: NodeApi['peers'] = () => this.#statusReporter.peers();
  readonly storage: NodeApi['storage'] = () => this.#statusReporter.storage();
  readonly counters: NodeApi['counters'] = () => this.#statusReporter.counters();
  readonly placementOf: NodeApi['placementOf'] = (key) => this.#statusReporter.placementOf(key);

  get durations(): NodeApi['durations'] {
    return this.#statusReporter.durations;
  }

  /** The numbers of client requests and RPCs in flight. */
  get load(): { readonly requests: number; readonly calls: number } {
    return { requests: this.#pipeline.coordinator.inFlight, calls: this.#epochState.rpcsInFlight };
  }
}
