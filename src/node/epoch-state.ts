/**
 * An epoch's state is the set of a node's components that depend on partition ownership: the replica, the tracking of complete partitions
 * (`PartitionAuthority`), repair, tombstone GC and RPCs to peers. It lasts for one version of the cluster record.
 * When the members agree on a new version, these components are re-created, as after a restart, while clients stay connected.
 *
 * The switch runs in this order, so that no acknowledged write is lost:
 * 1. `stopServing`: further replies are ignored, both from peers and from the local replica. Requests in flight restart in the next epoch.
 * 2. `drain`: waits until all accepted writes are in the store, so that anti-entropy in the next epoch sees them. After that, no write
 *    from the old placement epoch is accepted.
 * 3. The new version is saved, and the next epoch starts.
 *
 * Clocks, peer health, counters and the admission queue outlive an epoch (`NodeServices`).
 */

import type { NodeConfig, NodeId } from '../core/config.ts';
import type { GroupKeys } from '../core/groups/group-keys.ts';
import { assert, errorCodeOf, errorMessageOf } from '../core/errors.ts';
import { limits } from '../core/limits.ts';
import { storageLimits } from '../storage/storage-limits.ts';
import { hasLeft, toPlacement, type ClusterRecord } from '../core/cluster/cluster-record.ts';
import type { PlacementTable } from '../core/ring/placement.ts';
import type { Tracing } from '../ports/tracing.ts';
import type { PeerIdentity, Transport } from '../ports/transport.ts';
import type { NodeStatus, Reply } from '../protocol/messages.ts';
import type { ClusterFile } from '../storage/node-files/cluster-file.ts';
import type { Store } from '../storage/store.ts';
import { PromiseSweep } from './consensus/promise-sweep.ts';
import { BlockingKeys } from './replica/blocking-keys.ts';
import { expiryHorizonMs } from './replica/expiry-horizon.ts';
import { FloorAdvancer } from './floor/floor-advancer.ts';
import type { ClosedTimestamp } from './replica/closed-timestamp.ts';
import { AntiEntropy } from './repair/anti-entropy.ts';
import { AntiEntropyRequests, type OnPeerLogLength } from './repair/anti-entropy-requests.ts';
import { HintedHandoff } from './repair/hinted-handoff.ts';
import { MerkleResponder } from './repair/merkle-responder.ts';
import type { KeyWatch } from './pubsub/key-watch.ts';
import type { MessageExchange } from './pubsub/message-exchange.ts';
import type { ArrivalLog } from './replica/arrival-log.ts';
import type { Counters } from './base/counters.ts';
import { KeyTracer } from './operator/key-trace.ts';
import { PageExchange } from './repair/page-exchange.ts';
import { PageSweep } from './floor/page-sweep.ts';
import { TreeCompleteness } from './pages/tree-completeness.ts';
import { BatchedCalls } from './peers/rpc/batched-calls.ts';
import type { PeerHealth } from './peers/liveness/peer-health.ts';
import { RemoteCalls } from './peers/rpc/remote-calls.ts';
import type { RequestAge } from './peers/rpc/request-age.ts';
import { RequestHandler, type CrossEpochHandler } from './request-handler.ts';
import { RegionReceiver } from './regions/region-receiver.ts';
import { TransferResponder } from './repair/transfer-responder.ts';
import { RegionAntiEntropy } from './regions/region-anti-entropy.ts';
import type { RegionPeers, RegionRequest } from './regions/region-peers.ts';
import { RegionSender } from './regions/region-sender.ts';
import { createHistoryPolicy } from './backup/history-policy.ts';
import { Replica } from './replica/replica.ts';
import type { ServingGate } from './requests/admission/serving-gate.ts';
import { PartitionAuthority } from './replica/partition-authority.ts';
import type { WorkerRequests } from './workers/worker-requests.ts';
import type { NodeContext } from './quorum/node-context.ts';

/** The parts of a node that outlive its epochs. */
export interface NodeServices extends Omit<
  NodeContext,
  'config' | 'placement' | 'replica' | 'rpc' | 'pages'
> {
  readonly incarnation: number;
  /** When this incarnation of the node began, in monotonic time. */
  readonly incarnationStartMs: number;
  readonly store: Store;
  readonly clusterFile: ClusterFile;
  readonly transport: Transport;
  readonly observer: Counters;
  readonly health: PeerHealth;
  readonly closedTimestamp: ClosedTimestamp;
  readonly messages: MessageExchange;
  readonly keyWatch: KeyWatch;
  /** Undefined if this member is the only worker of its node. */
  readonly workers: WorkerRequests | undefined;
  readonly groupKeys: GroupKeys;
  readonly receiver: ArrivalLog;
  readonly requestAge: RequestAge;
  readonly serving: ServingGate;
  readonly status: () => NodeStatus;
  readonly onSuspectGossip: (from: NodeId, suspects: readonly NodeId[]) => void;
  readonly onPeerLog: OnPeerLogLength;
  readonly crossEpoch: CrossEpochHandler;
  readonly regions: RegionPeers;
  readonly tracing: Tracing | undefined;
}

/** The membership and placement defined by one version of the cluster record. */
export interface EpochConfig {
  /** The node's configuration, with the members and settings taken from the cluster record. */
  readonly config: NodeConfig;
  readonly placement: PlacementTable;
  /** Removed members, which may come back with writes that no other node has. */
  readonly removed: readonly NodeId[];
  /** True if this node was removed from the cluster. It then hands over its records and exits. */
  readonly isRemoved: boolean;
  /** True if this node no longer owns any partition. It leaves the cluster as soon as it reports that it has no data left. */
  readonly isLeaving: boolean;
  /** True if there are other regions. */
  readonly hasRegions: boolean;
}

/** Derives the `EpochConfig` from a cluster record. If this node was removed, it is still included in `config.members`. */
export function createEpochConfig(config: NodeConfig, record: ClusterRecord): EpochConfig {
  const placement = toPlacement(record, config.quorum.n);
  const { removed = [] } = record;
  const removedSelf = removed.filter(({ id }) => id === config.id);
  return {
    // Only the cluster record enables key groups, so the groups of the nodes file are ignored.
    config: { ...config, groups: [], ...record.settings, members: [...record.members, ...removedSelf] },
    removed: removed.map(({ id }) => id).filter((id) => id !== config.id),
    isRemoved: removedSelf.length > 0,
    isLeaving:
      removedSelf.length > 0 ||
      record.members.some((member) => member.id === config.id && hasLeft(record, member)),
    hasRegions: record.regions !== undefined,
    placement,
  };
}

/** Returns the ids of the other members, plus the `removed` members, which may come back. */
export function listPeers({ id, members }: NodeConfig, removed: readonly NodeId[] = []): NodeId[] {
  return [...members.map((member) => member.id).filter((member) => member !== id), ...removed];
}

export class EpochState {
  readonly config: NodeConfig;
  readonly placement: PlacementTable;
  readonly removed: readonly NodeId[];
  readonly nodeContext: NodeContext;
  readonly replica: Replica;
  readonly authority: PartitionAuthority;
  readonly antiEntropy: AntiEntropy;
  readonly merkle: MerkleResponder;
  readonly floor: FloorAdvancer;
  readonly tracer: KeyTracer;
  /** False if the peer has reported that it can't store records durably. */
  readonly isWritable: (node: NodeId) => boolean;
  readonly antiEntropyRequests: AntiEntropyRequests;
  readonly handler: RequestHandler;
  readonly handoff: HintedHandoff;
  readonly #rpc: RemoteCalls;
  readonly #promiseSweep: PromiseSweep;
  readonly #pageSweep: PageSweep;
  readonly #pageExchange: PageExchange;
  /** Anti-entropy with other regions; undefined if there are none. */
  readonly regionAntiEntropy: RegionAntiEntropy | undefined;
  readonly regionSender: RegionSender | undefined;
  readonly #regionReceiver: RegionReceiver;
  readonly #responder: TransferResponder;

  constructor(services: NodeServices, epochConfig: EpochConfig, previous?: EpochState) {
    const { config, placement, removed, isRemoved, hasRegions } = epochConfig;
    const { store, clock, nodeClock, health, checksum, crossEpoch } = services;
    const regions = hasRegions ? services.regions : undefined;
    if (previous !== undefined) assertEpochChange(previous, placement);
    this.config = config;
    this.placement = placement;
    this.removed = removed;
    store.setExpiryHorizon(() => expiryHorizonMs({ nodeClock, config }));
    const authority = (this.authority = new PartitionAuthority({
      ...services,
      config,
      placement,
      previous: previous?.authority,
      isRemoved,
      remoteReplicas:
        regions &&
        ((partition) => regions.regionsIfAllActive?.map(({ replicasOf }) => replicasOf(partition))),
      liveRemoteNodes: () => regions?.status().flatMap(({ up }) => up) ?? [],
      fetchForeignPartitions: (member) => this.#fetchForeignPartitions(member),
    }));
    store.history.policy = createHistoryPolicy(services, epochConfig, authority);
    const isAuthoritative = (partition: number): boolean => authority.isAuthoritative(partition);
    this.#rpc = new RemoteCalls({
      ...services,
      epoch: placement.epoch,
      clockReading: () => nodeClock.advertisedTimestamp,
      peerIncarnation: (peer) => health.incarnationOf(peer),
      onStaleEpoch: (peer) => crossEpoch.onNewerEpoch(peer),
    });
    const rpc = new BatchedCalls(this.#rpc, { checksum });
    const pages = (this.#pageExchange = new PageExchange({
      ...services,
      config,
      placement,
      rpc,
      pageStore: store.pages,
      removed,
      remoteRegions: regions,
    }));
    const treeCompleteness = new TreeCompleteness({ exchange: pages, checksum });
    this.replica = new Replica({
      ...services,
      trees: treeCompleteness,
      refusesHints: epochConfig.isLeaving,
      config,
      placement,
      clock: nodeClock,
      isAuthoritative,
    });
    const senderContext = { ...services, config, placement };
    this.regionSender = regions && new RegionSender({ nodeContext: senderContext, regions });
    const nodeContext = (this.nodeContext = {
      ...services,
      config,
      placement,
      replica: this.replica,
      rpc,
      pages,
      regionSender: this.regionSender,
      blockingKeys: new BlockingKeys(services.clock),
    });
    const receiver = (this.#regionReceiver = createRegionReceiver(nodeContext, services, authority));
    const antiEntropy = (this.antiEntropy = new AntiEntropy({
      nodeContext,
      store,
      authority,
      treeCompleteness,
      incarnationOf: (peer) => health.incarnationOf(peer),
    }));
    const merkle = (this.merkle = createMerkleResponder(services, epochConfig, authority));
    const responder = (this.#responder = createTransferResponder(placement, merkle, antiEntropy));
    this.floor = new FloorAdvancer({
      ...services,
      nodeContext,
      authority,
      removed,
      merkle,
      silentMs: (peer) => health.silentMs(peer, clock.monotonicNow()),
      remoteRegions: regions,
    });
    const tracer = (this.tracer = new KeyTracer({ nodeContext, store, authority }));
    this.isWritable = (node) => health.statusOf(node)?.isWritable !== false;
    this.antiEntropyRequests = new AntiEntropyRequests({ ...services, antiEntropy, responder, tracer });
    this.handler = new RequestHandler({
      ...services,
      replica: this.replica,
      rpc: this.#rpc,
      pages,
      antiEntropy: this.antiEntropyRequests,
      floor: this.floor,
      epoch: placement.epoch,
      isReturningMember: (peer) => removed.includes(peer) && health.statusOf(peer)?.isAuthoritative === true,
    });
    const regionOptions = { ...services, nodeContext, authority, treeCompleteness, receiver };
    this.regionAntiEntropy = regions && new RegionAntiEntropy(regionOptions);
    this.handoff = new HintedHandoff({ nodeContext, store, regions });
    this.#promiseSweep = new PromiseSweep({ nodeContext, store });
    this.#pageSweep = new PageSweep({ nodeContext, store, completeness: treeCompleteness, isAuthoritative });
  }

  /** Starts the background loops, and resolves once this node can serve its partitions. */
  async start(): Promise<void> {
    this.authority.start();
    this.floor.task.start();
    await this.antiEntropy.start();
    this.handoff.start();
    this.#promiseSweep.start();
    this.#pageSweep.start();
    this.regionAntiEntropy?.task.start();
  }

  async #fetchForeignPartitions(member: NodeId): Promise<readonly number[] | undefined> {
    const timeoutMs = this.config.timing.requestTimeoutMs;
    const reply = await this.#rpc.callOne(member, { kind: 'floor-report', timeoutMs }, timeoutMs);
    return reply.kind === 'floor-report' ? reply.foreignPartitions : undefined;
  }

  /** Serves a request from a node in another region. Never rejects. */
  async handleRegionRequest(request: RegionRequest, from: NodeId): Promise<Reply> {
    try {
      if (request.kind === 'put') return await this.#regionReceiver.handlePut(request, from);
      if (request.kind === 'get-pages') return await this.#pageExchange.handle(request);
      if (request.kind === 'floor-report') return await this.floor.handle(request);
      return await this.#responder.handle(request);
    } catch (error) {
      return { kind: 'refused', code: errorCodeOf(error), message: errorMessageOf(error) };
    }
  }

  /** The number of RPCs in flight. */
  get rpcsInFlight(): number {
    return this.#rpc.inFlight;
  }

  onDisconnected(peer: PeerIdentity): void {
    this.#rpc.onDisconnected(peer);
  }

  /** Stops serving peers, and cancels all RPCs to them. Later replies are ignored. */
  stopServing(): void {
    this.handler.endEpoch();
    this.#rpc.stop();
  }

  /** Stops the loops, and resolves once all accepted records are in the store. */
  async drain(): Promise<void> {
    await this.stopLoops();
    await this.replica.whenIdle();
  }

  async stopLoops(): Promise<void> {
    const loops = [this.handoff, this.#promiseSweep, this.#pageSweep, this.antiEntropy, this.floor.task];
    if (this.regionAntiEntropy !== undefined) loops.push(this.regionAntiEntropy.task);
    await Promise.all(loops.map((loop) => loop.stop()));
  }
}

/** Creates the receiver for records from other regions. It reports each record to `keyNotifications`, which invalidates client-side caches. */
function createRegionReceiver(
  nodeContext: NodeContext,
  { messages, groupKeys, health, store }: Pick<NodeServices, 'messages' | 'groupKeys' | 'health' | 'store'>,
  authority: PartitionAuthority,
): RegionReceiver {
  return new RegionReceiver(nodeContext, health, store, authority, (records) =>
    messages.keyNotifications.onRemoteRecords(records, (record) => groupKeys.has(record)),
  );
}

/** Replies and promises of two epochs must never mix, so the former epoch must have ended before a later one begins. */
function assertEpochChange(previous: EpochState, next: PlacementTable): void {
  const { placement, nodeContext } = previous;
  assert(nodeContext.rpc.isStopped, 'the RPCs of an epoch must end before the next epoch begins');
  assert(next.epoch > placement.epoch, 'the epoch must rise');
  assert(next.partitions === placement.partitions, 'the number of partitions must never change');
}

function createTransferResponder(
  placement: PlacementTable,
  merkle: MerkleResponder,
  antiEntropy: AntiEntropy,
): TransferResponder {
  const hasRecoverableVersion = antiEntropy.hasRecoverableVersion.bind(antiEntropy);
  return new TransferResponder({ placement, merkle, hasRecoverableVersion });
}

function createMerkleResponder(
  { store, groupKeys, observer }: NodeServices,
  { config, placement, hasRegions }: EpochConfig,
  authority: PartitionAuthority,
): MerkleResponder {
  return new MerkleResponder({
    self: config.id,
    store,
    placement,
    authority,
    groupKeys,
    observer,
    hasRegions,
    frameBytesMax: storageLimits.valueBytesCeiling + limits.frameOverheadBytes,
  });
}
