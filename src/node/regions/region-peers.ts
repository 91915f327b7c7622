/**
 * Tracks and communicates with the nodes of other regions. They are peers but not members: they take no part in placement, quorums, hints,
 * consensus or clock checks.
 *
 * This node fetches each region's cluster record, which lists the region's replicas. Requests to those
 * replicas carry a fingerprint of that record in their epoch field (core/cluster/regions.ts). The receiver refuses a request unless
 * the fingerprint matches its own record. Heartbeats and requests for the cluster record have no epoch.
 *
 * Nodes of other regions are probed round-robin, separately from members (peers/liveness/probe-schedule.ts). If a remote node misses a probe, the
 * other members of the local region are asked to probe it too.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import { errorCodeOf, errorMessageOf } from '../../core/errors.ts';
import type { HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import {
  markRegionRemoved,
  withRegions,
  toPlacement,
  type ClusterRecord,
} from '../../core/cluster/cluster-record.ts';
import { serializeClusterRecord } from '../../core/cluster/cluster-record-json.ts';
import { getReplicaSet, type PlacementTable } from '../../core/ring/placement.ts';
import { partitionOf } from '../../core/ring/token.ts';
import {
  regionConfigChecksum,
  serializeSharedConfig,
  type RemoteRegion,
  type RegionNode,
} from '../../core/cluster/regions.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import { sleep } from '../../ports/clock.ts';
import type { PeerIdentity, Transport } from '../../ports/transport.ts';
import { anyEpoch } from '../../protocol/pubsub-messages.ts';
import type { ForwardCancel, ForwardRequest } from '../../protocol/forward-messages.ts';
import { createRefusal, decodeMessage, encodeReply } from '../../protocol/message-codec.ts';
import type { MessageHeader } from '../../protocol/message-frame.ts';
import type { NodeStatus, RegionLag, Reply, Request } from '../../protocol/messages.ts';
import type { ClusterRecordRequest } from '../../protocol/cluster-record-messages.ts';
import { largeReplyTail } from '../../protocol/request-codec.ts';
import { hasTrait, type RequestWith } from '../../protocol/request-traits.ts';
import type { OnPeerLogLength } from '../repair/anti-entropy-requests.ts';
import type { RecordEdit } from '../members/membership.ts';
import { Heartbeat, type Pong } from '../peers/heartbeat.ts';
import { PeerHealth } from '../peers/liveness/peer-health.ts';
import { RemoteCalls, type OnResult } from '../peers/rpc/remote-calls.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { PeerIncarnation } from '../requests/forwarded-requests.ts';
import { HomeForwarder, type HomeForwarderOptions } from './home-forwarder.ts';
import { combineLag } from './region-lag.ts';
import { regionLimits } from '../base/region-limits.ts';
import type { RegionStatus } from './regions-api.ts';
import type { ActiveRegion, RemoteRegions } from '../peers/remote-regions.ts';

/** The requests that replicas serve for other regions. The puts are handled like hinted handoff. */
export type RegionRequest = RequestWith<'any-region' | 'same-epoch'>;

export interface RegionPeersOptions extends HomeForwarderOptions {
  readonly config: Pick<NodeConfig, 'id' | 'timing' | 'quorum'>;
  readonly incarnation: number;
  readonly transport: Transport;
  /** All regions have the same partitioner. */
  readonly partitioner: Partitioner;
  readonly clockReading: () => HlcTime;
  readonly logEntryCount: () => number;
  readonly onPeerLog: OnPeerLogLength;
  readonly status: () => NodeStatus;
  readonly handleRecordRequest: (request: ClusterRecordRequest) => Promise<Reply>;
  /** Serves a request under the current placement. Never rejects. */
  readonly handleRequest: (request: RegionRequest, from: NodeId) => Promise<Reply>;
  /** Called at each heartbeat once this node knows that the region `removingRegion` has removed this node's region from the cluster. */
  readonly onRegionRemoved: (removingRegion: string) => void;
  /** Asks the members of this node's region to probe `peers`, which are unresponsive nodes of another region. */
  readonly onSuspects: (peers: readonly NodeId[]) => void;
}

interface RegionState {
  readonly region: RemoteRegion;
  record?: ClusterRecord;
  activeRegion?: ActiveRegion;
  isFetchingRecord?: boolean;
  /** The version of the region's cluster record that each of its nodes has reported since `region.nodes` last changed. */
  readonly reportedVersions: Map<NodeId, number>;
  /**
   * The version of the other region's cluster record that removed this node's region. Set once the other region has rejected this node as
   * unknown.
   */
  removedInVersion?: number;
}

export class RegionPeers implements RemoteRegions {
  readonly #options: RegionPeersOptions;
  readonly #startedAtMs: number;
  /** Forwards client requests to a key's home region, and serves the requests that other regions forward. */
  readonly forwarder: HomeForwarder;
  readonly #health: PeerHealth;
  readonly #heartbeat: Heartbeat;
  /** Each peer's wall clock minus this node's monotonic clock, as of the peer's last reply to a probe. */
  readonly #clockOffsetsMs = new Map<NodeId, number>();
  /** The RPC client for requests without an epoch: heartbeats, requests for the cluster record, and forwarded client requests. */
  readonly #controlRpc: RemoteCalls;
  readonly #regionByNode = new Map<NodeId, RegionState>();
  /**
   * The connected nodes of other regions, each with the fingerprint that identifies its region (`founding`). The local cluster record may
   * not list these nodes yet.
   */
  readonly #foundingIdByNode = new Map<NodeId, number>();
  #regionStates: readonly RegionState[] = [];
  #localRecord: ClusterRecord | undefined;
  #localLag: RegionLag | undefined;
  /**
   * The fingerprint that requests from other regions must carry as their epoch; undefined while this node switches to a new cluster record.
   */
  #configFingerprint: number | undefined;

  constructor(options: RegionPeersOptions) {
    this.#options = options;
    this.#startedAtMs = options.clock.monotonicNow();
    this.#health = new PeerHealth({ peers: [], ...options.config.timing });
    this.#controlRpc = this.#createRpc(anyEpoch);
    this.#heartbeat = new Heartbeat({
      selfId: options.config.id,
      timing: options.config.timing,
      clock: options.clock,
      health: this.#health,
      rpc: () => this.#controlRpc,
      createPing: () => ({ kind: 'ping', logEntries: options.logEntryCount() }),
      status: options.status,
      onPong: (peer, pong) => this.#onPong(peer, pong),
      onSuspects: options.onSuspects,
    });
    const regionTransport = {
      findNodes: async (region: string, key: Uint8Array) => {
        const deadlineMs = this.#startedAtMs + replicaLimits.firstContactMsMax;
        for (;;) {
          const nodes = this.#findNodes(region, key);
          if (nodes.length > 0 || options.clock.monotonicNow() > deadlineMs) return nodes;
          await sleep(options.clock, regionLimits.firstContactPollMs);
        }
      },
      call: (peer: NodeId, request: ForwardRequest | ForwardCancel, timeoutMs: number, onResult: OnResult) =>
        this.#controlRpc.call([peer], request, timeoutMs, onResult),
    };
    this.forwarder = new HomeForwarder(regionTransport, options);
  }

  /** Whether a peer is a node of another region. Called for every frame. */
  isRemoteNode({ id, founding: foundingId }: Pick<PeerIdentity, 'id' | 'founding'>): boolean {
    return foundingId !== undefined || (this.#regionStates.length > 0 && this.#regionByNode.has(id));
  }

  isUp(peer: NodeId): boolean {
    return this.#health.isUp(peer, this.#options.clock.monotonicNow());
  }

  incarnationOf(peer: NodeId): number | undefined {
    return this.#health.incarnationOf(peer);
  }

  statusOf(peer: NodeId): NodeStatus | undefined {
    return this.#health.statusOf(peer);
  }

  silentMs(peer: NodeId): number | undefined {
    return this.#health.silentMs(peer, this.#options.clock.monotonicNow());
  }

  /** See `TransportHandler.unansweredMs`. Returns `Infinity` for a node that is in no known region, because such a node is never probed. */
  unansweredMs(peer: NodeId): number {
    if (!this.#regionByNode.has(peer)) return Infinity;
    return this.#health.unansweredMs(peer, this.#options.clock.monotonicNow());
  }

  /** Handles rumours by probing the named nodes of other regions. */
  onSuspectGossip(from: NodeId, suspects: readonly NodeId[]): void {
    this.#heartbeat.onSuspectGossip(from, suspects);
  }

  /** All other regions, if replication is active with every one of them; otherwise undefined. */
  get regionsIfAllActive(): readonly ActiveRegion[] | undefined {
    const activeRegions = this.activeRegions;
    // The epoch that links the regions starts before `applyRecord` lists them.
    if (activeRegions.length === 0) return undefined;
    return activeRegions.length === this.#regionStates.length ? activeRegions : undefined;
  }

  /** The fields of this node's heartbeat replies that concern other regions. */
  get statusFields(): Pick<NodeStatus, 'isRegionUnreachable' | 'regionLag'> {
    const isRegionUnreachable = this.#regionStates.some(
      ({ region }) => !region.nodes.some(({ id }) => this.isUp(id)),
    );
    return {
      ...(isRegionUnreachable ? { isRegionUnreachable } : {}),
      ...(this.#localLag === undefined ? {} : { regionLag: this.#localLag }),
    };
  }

  get activeRegions(): readonly ActiveRegion[] {
    return this.#regionStates.flatMap(({ activeRegion }) => activeRegion ?? []);
  }

  get clusterRecords(): readonly ClusterRecord[] {
    return this.#regionStates.flatMap(({ record }) =>
      record !== undefined && this.#isListedIn(record) ? record : [],
    );
  }

  /** The region to which a peer belongs; undefined unless replication with that region is active. */
  activeRegionOf(peer: NodeId): ActiveRegion | undefined {
    return this.#regionByNode.get(peer)?.activeRegion;
  }

  listUnknownNodes(): readonly NodeId[] {
    return this.#options.transport.listUnknownNodes?.() ?? [];
  }

  status(): readonly RegionStatus[] {
    return this.#regionStates.map((regionState) => {
      const ids = regionState.region.nodes.map(({ id }) => id);
      const silentDurationsMs = ids.flatMap((id) => this.silentMs(id) ?? []);
      return {
        ...regionState.region,
        up: ids.filter((id) => this.isUp(id)),
        silentMs: silentDurationsMs.length === 0 ? undefined : Math.min(...silentDurationsMs),
        problem: this.#findBlocker(regionState) ?? '',
        isAuthoritative: ids.every((id) => !this.isUp(id) || this.statusOf(id)?.isAuthoritative !== false),
        lag: this.#computeLag(regionState),
        clockAheadMs: this.clockAheadMs,
      };
    });
  }

  /**
   * The replication lag that a region's nodes have reported. If all those nodes are down, the time since the last contact is added to the
   * lag.
   */
  #computeLag({ region, record }: RegionState): RegionLag | undefined {
    const ids = (record?.members ?? region.nodes).map(({ id }) => id);
    const liveNodes = ids.filter((id) => this.isUp(id));
    if (liveNodes.length > 0) return combineLag(liveNodes.map((id) => this.statusOf(id)));
    const sinceStartMs = this.#options.clock.monotonicNow() - this.#startedAtMs;
    const silentMs = Math.min(...ids.map((id) => this.silentMs(id) ?? sinceStartMs));
    const reportedMs = combineLag(ids.map((id) => this.statusOf(id)))?.ms ?? 0;
    return { ms: reportedMs + silentMs, partitions: this.#localRecord?.owners.length ?? 0 };
  }

  /**
   * How far the other region's clocks are ahead of this node's clock. Uses the smallest difference to any remote node, since a single clock
   * may be wrong. Returns 0 if the difference is too small for heartbeats to measure.
   */
  get clockAheadMs(): number {
    const { clock } = this.#options;
    const localOffsetMs = clock.wallNow() - clock.monotonicNow();
    const offsetsMs = [...this.#regionByNode.keys()].flatMap((id) => {
      const offsetMs = this.statusOf(id) && this.#clockOffsetsMs.get(id);
      return offsetMs === undefined ? [] : offsetMs - localOffsetMs;
    });
    const [smallestOffsetMs = 0] = offsetsMs.toSorted((left, right) => Math.abs(left) - Math.abs(right));
    return Math.abs(smallestOffsetMs) > regionLimits.clockOffsetMsMin ? smallestOffsetMs : 0;
  }

  /** Stops serving other regions, and cancels requests to them, while this node switches to a new cluster record. */
  pause(): void {
    this.#configFingerprint = undefined;
    this.#localRecord = undefined;
    for (const regionState of this.#regionStates) this.#updateReplication(regionState);
  }

  /** Switches to a new cluster record of this node's own region. */
  applyRecord(record: ClusterRecord): void {
    const { regions } = record;
    this.#localRecord = record;
    this.#configFingerprint = regions && regionConfigChecksum(record);
    const previousStates = this.#regionStates;
    this.#regionStates = (regions?.others ?? []).map((region) => {
      // A re-created region has a different id. Discard the state that was kept for the old region.
      const regionState = previousStates.find(({ region: { id = region.id, founding: foundingId } }) => {
        return foundingId === region.founding && id === region.id;
      });
      const hasSameNodes = JSON.stringify(regionState?.region.nodes) === JSON.stringify(region.nodes);
      const reportedVersions = new Map(hasSameNodes ? regionState?.reportedVersions : []);
      // If a request for the region's cluster record is in flight, its reply clears `isFetchingRecord` only in the old object. So clear it in the
      // copy.
      return { ...regionState, region, reportedVersions, isFetchingRecord: false };
    });
    this.#regionByNode.clear();
    for (const regionState of this.#regionStates) {
      for (const { id } of regionState.region.nodes) this.#regionByNode.set(id, regionState);
      this.#updateReplication(regionState);
    }
    this.#resolveUnlistedNodes();
    this.forwarder.applyRegions(regions);
  }

  /**
   * Finds the region of each connected node that the local cluster record does not list. This node can then fetch that region's newer
   * cluster record from such a node.
   */
  #resolveUnlistedNodes(): void {
    for (const [id, foundingId] of this.#foundingIdByNode) {
      const regionState = this.#regionStates.find(({ region }) => region.founding === foundingId);
      if (regionState !== undefined && !this.#regionByNode.has(id)) this.#regionByNode.set(id, regionState);
    }
    this.#updateProbeTargets();
  }

  /** Updates the set of peers to probe. */
  #updateProbeTargets(): void {
    const peers = [...this.#regionByNode.keys()];
    this.#health.setPeers(peers);
    // Each member starts at a different offset in the probe order, so that at every heartbeat each peer is probed by some member.
    const members = this.#localRecord?.members ?? [];
    const rank = members.findIndex(({ id }) => id === this.#options.config.id);
    this.#heartbeat.setPeers(peers, rank < 0 ? 0 : rank / members.length);
  }

  /**
   * The live nodes of a region, the key's replicas first. Nodes that cannot serve, such as one that is cut off from its own region, come
   * last. The exception is a key with most of its replicas among those nodes: they may still form its quorum.
   */
  #findNodes(name: string, key: Uint8Array): readonly NodeId[] {
    const regionState = this.#regionStates.find(({ region }) => region.name === name);
    const { record, activeRegion } = regionState ?? {};
    const liveNodes = (record?.members ?? []).map(({ id }) => id).filter((id) => this.isUp(id));
    const replicaIds =
      activeRegion?.replicasOf(
        partitionOf(this.#options.partitioner.tokenOf(key), record?.owners.length ?? 1),
      ) ?? [];
    const nodes = [
      ...replicaIds.filter((id) => liveNodes.includes(id)),
      ...liveNodes.filter((id) => !replicaIds.includes(id)),
    ];
    const unhealthyNodes = nodes.filter((id) => this.statusOf(id)?.masterView?.isHealthy === false);
    if (unhealthyNodes.length === 0) return nodes;
    const healthyNodes = nodes.filter((id) => !unhealthyNodes.includes(id));
    const areMostUnhealthy =
      2 * replicaIds.filter((id) => unhealthyNodes.includes(id)).length > replicaIds.length;
    return areMostUnhealthy ? [...unhealthyNodes, ...healthyNodes] : [...healthyNodes, ...unhealthyNodes];
  }

  /** The name of the default home region, if that is another region and all its nodes are down; otherwise undefined. */
  get unreachableHome(): string | undefined {
    const { defaultRemoteHome } = this.forwarder;
    return defaultRemoteHome === undefined || this.#findNodes(defaultRemoteHome, new Uint8Array(0)).length > 0
      ? undefined
      : defaultRemoteHome;
  }

  /**
   * The next edit to apply to this region's cluster record, if any. An edit is needed if another region has removed this region, has
   * changed its own node list, or has been assigned an id.
   */
  findAutoEdit(record: ClusterRecord): RecordEdit | undefined {
    const removingRegion = this.#removingRegion;
    if (removingRegion !== undefined) return (current) => markRegionRemoved(current, removingRegion);
    if (record.next !== undefined) return undefined;
    const { regions } = record;
    const changedRegion = this.#regionStates.find(({ region, record: remoteRecord, reportedVersions }) => {
      // A member with a bad link to the region may have an outdated record. It must not undo the updates of its peers.
      if (remoteRecord === undefined || ![...reportedVersions.values()].includes(remoteRecord.version))
        return false;
      const hasNewId = region.id === undefined && regionIdField(remoteRecord).id !== undefined;
      return hasNewId || JSON.stringify(listRegionNodes(remoteRecord)) !== JSON.stringify(region.nodes);
    });
    const remoteRecord = changedRegion?.record;
    if (regions === undefined || remoteRecord === undefined) return undefined;
    const others = regions.others.map((region) =>
      region.founding === remoteRecord.founding
        ? { ...regionIdField(remoteRecord), ...region, nodes: listRegionNodes(remoteRecord) }
        : region,
    );
    return (current) => withRegions(current, { ...regions, others });
  }

  /** Called at each heartbeat, with this node's replication lag. */
  onHeartbeat(localLag?: RegionLag): void {
    this.#localLag = localLag;
    if (this.#regionStates.length === 0) return;
    const { clock, onRegionRemoved } = this.#options;
    if (this.#removingRegion !== undefined) onRegionRemoved(this.#removingRegion);
    this.#health.tick(clock.monotonicNow());
    for (const peer of this.#regionByNode.keys()) {
      const incarnation = this.incarnationOf(peer);
      if (incarnation !== undefined && !this.isUp(peer)) this.#cancelRequests({ id: peer, incarnation });
    }
    this.#heartbeat.tick();
  }

  #onPong(peer: NodeId, { status }: Pong): void {
    const regionState = this.#regionByNode.get(peer);
    if (regionState === undefined || status === undefined) return;
    this.#health.onStatus(peer, status);
    this.#clockOffsetsMs.set(peer, status.wallMs - this.#options.clock.monotonicNow());
    regionState.reportedVersions.set(peer, status.epoch);
    if (status.epoch !== regionState.record?.version) void this.#fetchRecord(peer, regionState);
  }

  /**
   * Notes that a peer has rejected this node as unknown. `removedInVersion` is the version of the peer's cluster record in which this node's region
   * was removed. Returns false unless the peer belongs to another region that this node knows.
   */
  onRejectedBy(peer: NodeId, removedInVersion: number): boolean {
    const regionState = this.#regionByNode.get(peer);
    if (regionState !== undefined) regionState.removedInVersion = removedInVersion;
    return regionState !== undefined;
  }

  get wallNow(): number {
    return this.#options.clock.wallNow();
  }

  /** The name of a region that has removed this region since the two were linked; undefined if there is none. */
  get #removingRegion(): string | undefined {
    const removingRegion = this.#regionStates.find(
      ({ region: { metAt: linkedInVersion = 0 }, record, removedInVersion = 0 }) => {
        const formerRegion = record?.regions?.former?.find(
          ({ founding: foundingId }) => foundingId === this.#localRecord?.founding,
        );
        return Math.max(removedInVersion, formerRegion?.since ?? 0) > linkedInVersion;
      },
    );
    return removingRegion?.region.name;
  }

  onConnected(peer: PeerIdentity): void {
    if (peer.founding !== undefined) {
      this.#foundingIdByNode.set(peer.id, peer.founding);
      this.#resolveUnlistedNodes();
    }
    this.#health.onConnected(peer, this.#options.clock.monotonicNow());
    const regionState = this.#regionByNode.get(peer.id);
    if (regionState === undefined) return;
    this.#heartbeat.probeNext(peer.id);
    void this.#fetchRecord(peer.id, regionState);
  }

  onDisconnected(peer: PeerIdentity): void {
    this.#foundingIdByNode.delete(peer.id);
    this.#health.onDisconnected(peer);
    this.#cancelRequests(peer);
    this.activeRegionOf(peer.id)?.rpc.onDisconnected(peer);
  }

  /** Cancels all requests to and from a node that has become unreachable. */
  #cancelRequests(peer: PeerIncarnation): void {
    this.#controlRpc.onDisconnected(peer);
    this.forwarder.onPeerLost(peer);
  }

  /** Handles a frame from a node of another region. Never throws. */
  onFrame(from: PeerIdentity, frame: Uint8Array): void {
    const { clock, observer } = this.#options;
    this.#health.onMessage(from.id, clock.monotonicNow());
    try {
      const message = decodeMessage(frame, this.#options.partitioner);
      const { header } = message;
      if (message.type === 'request') void this.#respond(from, header, message.request);
      else if (header.epoch === anyEpoch) this.#controlRpc.onReply(from, header, message.reply);
      else this.activeRegionOf(from.id)?.rpc.onReply(from, header, message.reply);
    } catch (error) {
      observer.count('frames.refused');
      const fields = { peer: from.id, code: errorCodeOf(error) };
      observer.log('warn', 'frame.refused', errorMessageOf(error), fields);
    }
  }

  stop(): void {
    this.pause();
    this.#controlRpc.stop();
  }

  async #respond(from: PeerIdentity, header: MessageHeader, request: Request): Promise<void> {
    const { transport, clock, clockReading, observer } = this.#options;
    const reply = await this.#dispatch(from, header, request);
    if (reply === undefined) return;
    const { epoch, incarnation, sequence, sentTick } = header;
    const frame = encodeReply({ epoch, incarnation, sequence, sentTick, clock: clockReading() }, reply);
    for (let attempt = 1; !transport.send(from.id, frame, largeReplyTail(reply)); attempt++) {
      observer.count('replies.dropped');
      // A forwarded client request is never resent, so retry sending its reply. Other replies can be dropped, because the peer repeats the
      // request.
      if (reply.kind !== 'forwarded' || attempt === regionLimits.forwardReplyAttemptsMax) return;
      await sleep(clock, regionLimits.forwardReplyRetryMs);
    }
  }

  async #dispatch(
    from: PeerIdentity,
    { epoch }: MessageHeader,
    request: Request,
  ): Promise<Reply | undefined> {
    const { status, onPeerLog, handleRecordRequest, handleRequest } = this.#options;
    if (!isAcceptedFromRegion(request))
      return createRefusal('BAD_REQUEST', `this ${request.kind} request is not accepted from another region`);
    if (request.kind === 'ping') {
      onPeerLog(from, request.logEntries);
      if (request.suspects !== undefined) this.onSuspectGossip(from.id, request.suspects);
      return { kind: 'pong', status: status() };
    }
    if (request.kind === 'forward' || request.kind === 'forward-end') {
      return await this.forwarder.handle(from, request);
    }
    if (request.kind === 'record') return await handleRecordRequest(request);
    if (epoch !== this.#configFingerprint)
      return createRefusal(
        'PLACEMENT_MISMATCH',
        "the request's fingerprint does not match this node's cluster record",
      );
    return await handleRequest(request, from.id);
  }

  async #fetchRecord(peer: NodeId, regionState: RegionState): Promise<void> {
    if (regionState.isFetchingRecord === true) return;
    regionState.isFetchingRecord = true;
    const { requestTimeoutMs: timeoutMs } = this.#options.config.timing;
    const reply = await this.#controlRpc.callOne(peer, { kind: 'record', step: 'ask', timeoutMs }, timeoutMs);
    regionState.isFetchingRecord = false;
    const remoteRecord = reply.kind === 'record' ? reply.record : undefined;
    if (
      remoteRecord?.founding !== regionState.region.founding ||
      !this.#supersedesCached(remoteRecord, regionState)
    )
      return;
    // Look up the region again, since the local cluster record may have changed during the request.
    const currentState = this.#regionByNode.get(peer);
    if (currentState === undefined) return;
    currentState.record = remoteRecord;
    // On a slow link, this reply can be the only report, because heartbeats time out sooner.
    currentState.reportedVersions.set(peer, remoteRecord.version);
    this.#updateReplication(currentState);
    this.#updateProbeTargets();
  }

  #isListedIn({ regions }: ClusterRecord): boolean {
    return (
      regions?.others.some(({ founding: foundingId }) => foundingId === this.#localRecord?.founding) === true
    );
  }

  /** Whether `remoteRecord` is the region's current cluster record, and differs from the cached record. */
  #supersedesCached(remoteRecord: ClusterRecord, { region, record }: RegionState): boolean {
    if (record === undefined || remoteRecord.version > record.version) return true;
    // A lost region may have been re-created, so a record with a lower version can be current. But the record may also come from a lagging
    // node. In that case other nodes of the region report a higher version, and the record is ignored.
    const liveNodes = region.nodes.map(({ id }) => id).filter((id) => this.isUp(id));
    const isLatest = liveNodes.every((id) => (this.statusOf(id)?.epoch ?? 0) <= remoteRecord.version);
    return isLatest && serializeClusterRecord(remoteRecord) !== serializeClusterRecord(record);
  }

  /** The reason why replication with a region is blocked; undefined if it is not blocked. */
  #findBlocker({ region, record }: RegionState): string | undefined {
    const localRecord = this.#localRecord;
    if (localRecord === undefined) return 'this region is applying a cluster change';
    if (record === undefined) return "the remote region's cluster record has not been fetched yet";
    if (!this.#isListedIn(record)) return `region ${region.name} does not list this region as a peer`;
    const hasSameConfig =
      record.owners.length === localRecord.owners.length &&
      serializeSharedConfig(record) === serializeSharedConfig(localRecord);
    return hasSameConfig ? undefined : "the two regions' settings differ";
  }

  /** Starts or stops replication with a region, depending on both regions' current cluster records. */
  #updateReplication(regionState: RegionState): void {
    regionState.activeRegion?.rpc.stop();
    delete regionState.activeRegion;
    const { record, region } = regionState;
    if (record === undefined || this.#findBlocker(regionState) !== undefined) return;
    const placement: PlacementTable = toPlacement(record, this.#options.config.quorum.n);
    regionState.activeRegion = {
      name: region.name,
      nodes: listRegionNodes(record).map(({ id }) => id),
      replicasOf: (partition) => placement.replicaIds(partition),
      replicaSetOf: (partition) => getReplicaSet(placement, partition),
      rpc: this.#createRpc(regionConfigChecksum(record), (peer) => void this.#fetchRecord(peer, regionState)),
    };
  }

  #createRpc(epoch: number, onStaleEpoch?: (peer: NodeId) => void): RemoteCalls {
    const { transport, clock, incarnation, clockReading } = this.#options;
    return new RemoteCalls({
      transport,
      clock,
      epoch,
      incarnation,
      clockReading,
      peerIncarnation: (peer) => this.#health.incarnationOf(peer),
      ...(onStaleEpoch === undefined ? {} : { onStaleEpoch }),
    });
  }
}

/** The current and removed members of a region, in the form in which other regions' cluster records list them. */
export function listRegionNodes({ members, removed = [] }: ClusterRecord): readonly RegionNode[] {
  return [...members, ...removed].map(({ id, address }) => ({ id, address }));
}

/** Returns `{ id }` for another region, or `{}` if it has no id. */
export function regionIdField({ id }: Pick<RemoteRegion, 'id'>): Pick<RemoteRegion, 'id'> {
  return id === undefined ? {} : { id };
}

function isAcceptedFromRegion(request: Request): request is RequestWith<'any-region'> {
  if (!hasTrait(request, 'any-region')) return false;
  if (request.kind === 'put') return request.hintFor === undefined && request.path === 'handoff';
  // Only members may vote on the cluster record. Other regions have read-only access.
  return request.kind !== 'record' || request.step === 'ask';
}
