/**
 * Tracks and communicates with the nodes of other regions. They are peers but not members: they take no part in placement, quorums, hints,
 * consensus or clock checks.
 *
 * This node fetches each region's cluster record (its membership and settings), which lists the region's replicas. Requests to those
 * replicas carry a fingerprint ("mark") of that record in their epoch field (core/ring/regions.ts). The receiver refuses a request unless
 * the fingerprint matches its own record. Heartbeats and requests for the cluster record have no epoch.
 *
 * Nodes of other regions are probed round-robin, separately from members (peers/liveness/probe-schedule.ts). If a remote node misses a probe, the
 * other members of the local region are asked to probe it too.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import { errorCodeOf, errorMessageOf, type ErrorCode } from '../../core/errors.ts';
import type { HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import {
  markRegionRemoved,
  withRegions,
  toPlacement,
  type ClusterRecord,
} from '../../core/ring/cluster-record.ts';
import { levelFor } from '../../core/ring/cluster-level.ts';
import { serializeClusterRecord } from '../../core/ring/cluster-record-json.ts';
import type { PlacementTable } from '../../core/ring/placement.ts';
import { partitionOf } from '../../core/ring/token.ts';
import { exchangeMark, sharedTerms, type OtherRegion, type RegionNode } from '../../core/ring/regions.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import { sleep, type Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { PeerIdentity, Transport } from '../../ports/transport.ts';
import { everyEpoch } from '../../protocol/channel-messages.ts';
import type { FloorRequest } from '../../protocol/floor-messages.ts';
import type { ForwardEnd, ForwardRequest } from '../../protocol/forward-messages.ts';
import { decodeMessage, encodeReply } from '../../protocol/message-codec.ts';
import type { MessageHeader } from '../../protocol/message-frame.ts';
import type { NodeCondition, PutRequest, RegionLag, Reply, Request } from '../../protocol/messages.ts';
import type { GetPagesRequest } from '../../protocol/page-messages.ts';
import type { ClusterRecordRequest } from '../../protocol/cluster-record-messages.ts';
import { longTailOf } from '../../protocol/request-codec.ts';
import type { OnPeerLog } from '../repair/anti-entropy-requests.ts';
import type { MerkleRequest } from '../repair/merkle-responder.ts';
import type { RecordEdit } from '../members/membership.ts';
import { Heartbeat, type Pong } from '../peers/liveness/heartbeat.ts';
import { PeerHealth } from '../peers/liveness/peer-health.ts';
import { RemoteCalls, type OnResult } from '../peers/rpc/remote-calls.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { LifeOfPeer } from '../peers/forwarded-requests.ts';
import { HomeRequests } from './home-requests.ts';
import { lagOf } from './region-lag.ts';
import { regionLimits } from './region-limits.ts';
import type { RegionStatus } from './regions-api.ts';

/**
 * The requests that replicas serve for other regions: anti-entropy requests, reads of the pages of large collections, tombstone GC queries,
 * and puts. The puts are handled like hinted handoff.
 */
export type RegionRequest =
  | PutRequest
  | MerkleRequest
  | GetPagesRequest
  | Extract<FloorRequest, { readonly kind: 'floor-report' }>;

export interface RegionPeersOptions {
  readonly config: Pick<NodeConfig, 'id' | 'timing' | 'quorum'>;
  readonly incarnation: number;
  /** See `NodeOptions.serialStart`. */
  readonly serialStart?: number | undefined;
  readonly transport: Transport;
  /** All regions have the same partitioner. */
  readonly partitioner: Partitioner;
  readonly clock: Clock;
  readonly observer: Observer;
  readonly clockReading: () => HlcTime;
  readonly logEntries: () => number;
  readonly onPeerLog: OnPeerLog;
  readonly condition: () => NodeCondition;
  readonly answerRecord: (request: ClusterRecordRequest) => Promise<Reply>;
  /** Serves a request under the current placement. Never rejects. */
  readonly answer: (request: RegionRequest, from: NodeId) => Promise<Reply>;
  /** Called at each heartbeat once this node knows that the region `by` has removed this node's region from the cluster. */
  readonly onGivenUp: (by: string) => void;
  /** Asks the members of this node's region to probe `peers`, which are unresponsive nodes of another region. */
  readonly onSuspects: (peers: readonly NodeId[]) => void;
}

/** A region with which replication is currently active. */
export interface HeardRegion {
  readonly name: string;
  /** All nodes that may write records in that region: its current and removed members. */
  readonly nodes: readonly NodeId[];
  readonly replicasOf: (partition: number) => readonly NodeId[];
  readonly calls: RemoteCalls;
}

interface KnownRegion {
  readonly region: OtherRegion;
  record?: ClusterRecord;
  heard?: HeardRegion;
  isAsked?: boolean;
  /**
   * The version of the other region's cluster record that removed this node's region. Set once the other region has rejected this node as
   * unknown.
   */
  strangerSince?: number;
}

export class RegionPeers {
  readonly #options: RegionPeersOptions;
  readonly #startedAtMs: number;
  /** Forwards client requests to a key's home region, and serves the requests that other regions forward. */
  readonly homeRequests: HomeRequests;
  readonly #health: PeerHealth;
  readonly #heartbeat: Heartbeat;
  /** Each peer's wall clock minus this node's monotonic clock, as of the peer's last reply to a probe. */
  readonly #clockOffsetsMs = new Map<NodeId, number>();
  /** The RPC client for requests without an epoch: heartbeats, requests for the cluster record, and forwarded client requests. */
  readonly #talk: RemoteCalls;
  readonly #regionOf = new Map<NodeId, KnownRegion>();
  /**
   * The connected nodes of other regions, each with the fingerprint that identifies its region (`founding`). The local cluster record may
   * not list these nodes yet.
   */
  readonly #unnamed = new Map<NodeId, number>();
  #known: readonly KnownRegion[] = [];
  #own: ClusterRecord | undefined;
  #ownLag: RegionLag | undefined;
  /**
   * The fingerprint that requests from other regions must carry as their epoch; undefined while this node switches to a new cluster record.
   */
  #mark: number | undefined;

  constructor(options: RegionPeersOptions) {
    this.#options = options;
    this.#startedAtMs = options.clock.monotonicNow();
    this.#health = new PeerHealth({ peers: [], ...options.config.timing });
    this.#talk = this.#callsWith(everyEpoch);
    this.#heartbeat = new Heartbeat({
      self: options.config.id,
      timing: options.config.timing,
      clock: options.clock,
      health: this.#health,
      calls: () => this.#talk,
      pingFor: () => ({ kind: 'ping', logEntries: options.logEntries() }),
      condition: options.condition,
      onPong: (peer, pong) => this.#onPong(peer, pong),
      onSuspects: options.onSuspects,
    });
    const ways = {
      nodesFor: async (region: string, key: Uint8Array) => {
        const endMs = this.#startedAtMs + replicaLimits.firstContactMsMax;
        for (;;) {
          const nodes = this.#nodesFor(region, key);
          if (nodes.length > 0 || options.clock.monotonicNow() > endMs) return nodes;
          await sleep(options.clock, regionLimits.firstContactLookMs);
        }
      },
      ask: (peer: NodeId, request: ForwardRequest | ForwardEnd, timeoutMs: number, onResult: OnResult) =>
        this.#talk.ask([peer], request, timeoutMs, onResult),
    };
    this.homeRequests = new HomeRequests(ways, options.observer, options.serialStart);
  }

  /** Whether a peer is a node of another region. Called for every frame. */
  has({ id, founding }: Pick<PeerIdentity, 'id' | 'founding'>): boolean {
    return founding !== undefined || (this.#known.length > 0 && this.#regionOf.has(id));
  }

  isUp(peer: NodeId): boolean {
    return this.#health.isUp(peer, this.#options.clock.monotonicNow());
  }

  incarnationOf(peer: NodeId): number | undefined {
    return this.#health.incarnationOf(peer);
  }

  conditionOf(peer: NodeId): NodeCondition | undefined {
    return this.#health.conditionOf(peer);
  }

  silentMs(peer: NodeId): number | undefined {
    return this.#health.silentMs(peer, this.#options.clock.monotonicNow());
  }

  /** See `TransportHandler.unansweredMs`. Returns `Infinity` for a node that is in no known region, because such a node is never probed. */
  unansweredMs(peer: NodeId): number {
    if (!this.#regionOf.has(peer)) return Infinity;
    return this.#health.unansweredMs(peer, this.#options.clock.monotonicNow());
  }

  /** Handles rumours (gossiped requests to probe a node) by probing the named nodes of other regions. */
  onSuspectGossip(from: NodeId, suspects: readonly NodeId[]): void {
    this.#heartbeat.onSuspectGossip(from, suspects);
  }

  /** All other regions, if replication is active with every one of them; otherwise undefined. */
  get all(): readonly HeardRegion[] | undefined {
    const heard = this.heard;
    return heard.length === this.#known.length ? heard : undefined;
  }

  /** The fields of this node's heartbeat replies that concern other regions. */
  get condition(): Pick<NodeCondition, 'lacksRegion' | 'regionLag'> {
    const lacksRegion = this.#known.some(({ region }) => !region.nodes.some(({ id }) => this.isUp(id)));
    return {
      ...(lacksRegion ? { lacksRegion } : {}),
      ...(this.#ownLag === undefined ? {} : { regionLag: this.#ownLag }),
    };
  }

  get heard(): readonly HeardRegion[] {
    return this.#known.flatMap(({ heard }) => heard ?? []);
  }

  /** The cluster records of the other regions. A record is omitted if it does not list this node's region. */
  get records(): readonly ClusterRecord[] {
    return this.#known.flatMap(({ record }) =>
      record !== undefined && this.#isKnownTo(record) ? record : [],
    );
  }

  /** The region to which a peer belongs; undefined unless replication with that region is active. */
  heardWith(peer: NodeId): HeardRegion | undefined {
    return this.#regionOf.get(peer)?.heard;
  }

  status(): readonly RegionStatus[] {
    return this.#known.map((known) => {
      const ids = known.region.nodes.map(({ id }) => id);
      const silent = ids.flatMap((id) => this.silentMs(id) ?? []);
      return {
        ...known.region,
        up: ids.filter((id) => this.isUp(id)),
        silentMs: silent.length === 0 ? undefined : Math.min(...silent),
        problem: this.#problemWith(known) ?? '',
        isWhole: ids.every((id) => !this.isUp(id) || this.conditionOf(id)?.vouches !== false),
        lag: this.#lagOf(known),
        clockAheadMs: this.clockAheadMs,
      };
    });
  }

  /**
   * The replication lag that a region's nodes have reported. If all those nodes are down, the time since the last contact is added to the
   * lag.
   */
  #lagOf({ region, record }: KnownRegion): RegionLag | undefined {
    const ids = (record?.members ?? region.nodes).map(({ id }) => id);
    const up = ids.filter((id) => this.isUp(id));
    if (up.length > 0) return lagOf(up.map((id) => this.conditionOf(id)));
    const sinceStartMs = this.#options.clock.monotonicNow() - this.#startedAtMs;
    const silentMs = Math.min(...ids.map((id) => this.silentMs(id) ?? sinceStartMs));
    const toldMs = lagOf(ids.map((id) => this.conditionOf(id)))?.ms ?? 0;
    return { ms: toldMs + silentMs, partitions: this.#own?.owners.length ?? 0 };
  }

  /**
   * How far the other region's clocks are ahead of this node's clock. Uses the smallest difference to any remote node, since a single clock
   * may be wrong. Returns 0 if the difference is too small for heartbeats to measure.
   */
  get clockAheadMs(): number {
    const { clock } = this.#options;
    const ownOffsetMs = clock.wallNow() - clock.monotonicNow();
    const differences = [...this.#regionOf.keys()].flatMap((id) => {
      const offsetMs = this.conditionOf(id) && this.#clockOffsetsMs.get(id);
      return offsetMs === undefined ? [] : offsetMs - ownOffsetMs;
    });
    const [least = 0] = differences.toSorted((left, right) => Math.abs(left) - Math.abs(right));
    return Math.abs(least) > regionLimits.clocksApartMsMin ? least : 0;
  }

  /** Stops serving other regions, and cancels requests to them, while this node switches to a new cluster record. */
  pause(): void {
    this.#mark = undefined;
    this.#own = undefined;
    for (const known of this.#known) this.#listen(known);
  }

  /** Switches to a new cluster record of this node's own region. */
  follow(record: ClusterRecord): void {
    const { regions } = record;
    this.#own = record;
    this.#mark = regions && exchangeMark(record);
    const before = this.#known;
    this.#known = (regions?.others ?? []).map((region) => {
      // A re-created region has a different id. Discard the state that was kept for the old region.
      const known = before.find(({ region: { id = region.id, founding } }) => {
        return founding === region.founding && id === region.id;
      });
      // If a request for the region's cluster record is in flight, its reply clears `isAsked` only in the old object. So clear it in the
      // copy.
      return { ...known, region, isAsked: false };
    });
    this.#regionOf.clear();
    for (const known of this.#known) {
      for (const { id } of known.region.nodes) this.#regionOf.set(id, known);
      this.#listen(known);
    }
    this.#lookUnnamed();
    this.homeRequests.follow(regions);
  }

  /**
   * Finds the region of each connected node that the local cluster record does not list. This node can then fetch that region's newer
   * cluster record from such a node.
   */
  #lookUnnamed(): void {
    for (const [id, founding] of this.#unnamed) {
      const known = this.#known.find(({ region }) => region.founding === founding);
      if (known !== undefined && !this.#regionOf.has(id)) this.#regionOf.set(id, known);
    }
    this.#followPeers();
  }

  /** Updates the set of peers to probe. Round-robin probing is used only if the compatibility levels of all regions support it. */
  #followPeers(): void {
    const peers = [...this.#regionOf.keys()];
    const levels = [this.#own, ...this.#known.map(({ record }) => record)].map(
      (record) => record?.level ?? 0,
    );
    this.#health.setPeers(peers);
    // Each member starts at a different offset in the probe order, so that at every heartbeat each peer is probed by some member.
    const members = this.#own?.members ?? [];
    const rank = members.findIndex(({ id }) => id === this.#options.config.id);
    this.#heartbeat.setPeers(peers, Math.min(...levels), rank < 0 ? 0 : rank / members.length);
  }

  /**
   * The live nodes of a region, the key's replicas first. Nodes that cannot serve, such as one that is cut off from its own region, come
   * last. The exception is a key with most of its replicas among those nodes: they may still form its quorum.
   */
  #nodesFor(name: string, key: Uint8Array): readonly NodeId[] {
    const known = this.#known.find(({ region }) => region.name === name);
    const { record, heard } = known ?? {};
    const up = (record?.members ?? []).map(({ id }) => id).filter((id) => this.isUp(id));
    const replicaIds =
      heard?.replicasOf(partitionOf(this.#options.partitioner.tokenOf(key), record?.owners.length ?? 1)) ??
      [];
    const nodes = [
      ...replicaIds.filter((id) => up.includes(id)),
      ...up.filter((id) => !replicaIds.includes(id)),
    ];
    const unfit = nodes.filter((id) => this.conditionOf(id)?.naming?.isEligible === false);
    if (unfit.length === 0) return nodes;
    const fit = nodes.filter((id) => !unfit.includes(id));
    const areMostUnfit = 2 * replicaIds.filter((id) => unfit.includes(id)).length > replicaIds.length;
    return areMostUnfit ? [...unfit, ...fit] : [...fit, ...unfit];
  }

  /** The name of the default home region, if that is another region and all its nodes are down; otherwise undefined. */
  get missingHome(): string | undefined {
    const { usual } = this.homeRequests;
    return usual === undefined || this.#nodesFor(usual, new Uint8Array(0)).length > 0 ? undefined : usual;
  }

  /**
   * The next edit to apply to this region's cluster record, if any. An edit is needed if another region has removed this region, has
   * changed its own node list, or has been assigned an id.
   */
  dueEdit(record: ClusterRecord): RecordEdit | undefined {
    const by = this.#givenUpBy;
    if (by !== undefined) return (present) => markRegionRemoved(present, by);
    if (record.next !== undefined) return undefined;
    const { regions } = record;
    const changed = this.#known.find(({ region, record: theirs }) => {
      if (theirs === undefined) return false;
      const hasGotId = region.id === undefined && idOfRegion(record, theirs).id !== undefined;
      return hasGotId || JSON.stringify(nodesOf(theirs)) !== JSON.stringify(region.nodes);
    });
    const theirs = changed?.record;
    if (regions === undefined || theirs === undefined) return undefined;
    const others = regions.others.map((region) =>
      region.founding === theirs.founding
        ? { ...idOfRegion(record, theirs), ...region, nodes: nodesOf(theirs) }
        : region,
    );
    return (present) => withRegions(present, { ...regions, others });
  }

  /** Called at each heartbeat, with this node's replication lag. */
  beat(ownLag?: RegionLag): void {
    this.#ownLag = ownLag;
    if (this.#known.length === 0) return;
    const { clock, onGivenUp } = this.#options;
    if (this.#givenUpBy !== undefined) onGivenUp(this.#givenUpBy);
    this.#health.tick(clock.monotonicNow());
    for (const peer of this.#regionOf.keys()) {
      const incarnation = this.incarnationOf(peer);
      if (incarnation !== undefined && !this.isUp(peer)) this.#endRequests({ id: peer, incarnation });
    }
    this.#heartbeat.beat();
  }

  #onPong(peer: NodeId, { condition }: Pong): void {
    const known = this.#regionOf.get(peer);
    if (known === undefined || condition === undefined) return;
    this.#health.told(peer, condition);
    this.#clockOffsetsMs.set(peer, condition.wallMs - this.#options.clock.monotonicNow());
    if (condition.epoch !== known.record?.version) void this.#askRecord(peer, known);
  }

  /**
   * Notes that a peer has rejected this node as unknown. `since` is the version of the peer's cluster record in which this node's region
   * was removed. Returns false unless the peer belongs to another region that this node knows.
   */
  unknownTo(peer: NodeId, since: number): boolean {
    const known = this.#regionOf.get(peer);
    if (known !== undefined) known.strangerSince = since;
    return known !== undefined;
  }

  get wallNow(): number {
    return this.#options.clock.wallNow();
  }

  /** The name of a region that has removed this region since the two were linked; undefined if there is none. */
  get #givenUpBy(): string | undefined {
    const by = this.#known.find(({ region: { metAt = 0 }, record, strangerSince = 0 }) => {
      const former = record?.regions?.former?.find(({ founding }) => founding === this.#own?.founding);
      return Math.max(strangerSince, former?.since ?? 0) > metAt;
    });
    return by?.region.name;
  }

  onConnected(peer: PeerIdentity): void {
    if (peer.founding !== undefined) {
      this.#unnamed.set(peer.id, peer.founding);
      this.#lookUnnamed();
    }
    this.#health.connected(peer, this.#options.clock.monotonicNow());
    const known = this.#regionOf.get(peer.id);
    if (known === undefined) return;
    this.#heartbeat.probeNext(peer.id);
    void this.#askRecord(peer.id, known);
  }

  onDisconnected(peer: PeerIdentity): void {
    this.#unnamed.delete(peer.id);
    this.#health.disconnected(peer);
    this.#endRequests(peer);
    this.heardWith(peer.id)?.calls.onDisconnected(peer);
  }

  /** Cancels all requests to and from a node that has become unreachable. */
  #endRequests(peer: LifeOfPeer): void {
    this.#talk.onDisconnected(peer);
    this.homeRequests.lost(peer);
  }

  /** Handles a frame from a node of another region. Never throws. */
  onFrame(from: PeerIdentity, frame: Uint8Array): void {
    const { clock, observer } = this.#options;
    this.#health.heard(from.id, clock.monotonicNow());
    try {
      const message = decodeMessage(frame, this.#options.partitioner);
      const { header } = message;
      if (message.type === 'request') void this.#answer(from, header, message.request);
      else if (header.epoch === everyEpoch) this.#talk.onReply(from, header, message.reply);
      else this.heardWith(from.id)?.calls.onReply(from, header, message.reply);
    } catch (error) {
      observer.count('frames.refused');
      const fields = { peer: from.id, code: errorCodeOf(error) };
      observer.log('warn', 'frame.refused', errorMessageOf(error), fields);
    }
  }

  stop(): void {
    this.pause();
    this.#talk.stop();
  }

  async #answer(from: PeerIdentity, header: MessageHeader, request: Request): Promise<void> {
    const { transport, clock, clockReading, observer } = this.#options;
    const reply = await this.#replyTo(from, header, request);
    if (reply === undefined) return;
    const { epoch, incarnation, sequence, sentTick } = header;
    const frame = encodeReply({ epoch, incarnation, sequence, sentTick, clock: clockReading() }, reply);
    for (let tries = 1; !transport.send(from.id, frame, longTailOf(reply)); tries++) {
      observer.count('replies.dropped');
      // A forwarded client request is never resent, so retry sending its reply. Other replies can be dropped, because the peer repeats the
      // request.
      if (reply.kind !== 'forwarded' || tries === regionLimits.homeAnswerTries) return;
      await sleep(clock, regionLimits.homeAnswerPauseMs);
    }
  }

  async #replyTo(from: PeerIdentity, { epoch }: MessageHeader, request: Request): Promise<Reply | undefined> {
    const { condition, onPeerLog, answerRecord, answer } = this.#options;
    if (request.kind === 'ping') {
      onPeerLog(from, request.logEntries);
      if (request.rumours !== undefined) this.onSuspectGossip(from.id, request.rumours);
      return { kind: 'pong', condition: condition() };
    }
    if (request.kind === 'forward' || request.kind === 'forward-end') {
      return await this.homeRequests.answer(from, request);
    }
    // Only members may vote on the cluster record. Other regions have read-only access.
    if (request.kind === 'record' && request.step === 'ask') return await answerRecord(request);
    if (!isForRegions(request))
      return refused('BAD_REQUEST', `this ${request.kind} request is not accepted from another region`);
    if (epoch !== this.#mark)
      return refused(
        'PLACEMENT_MISMATCH',
        "the request's fingerprint does not match this node's cluster record",
      );
    return await answer(request, from.id);
  }

  async #askRecord(peer: NodeId, known: KnownRegion): Promise<void> {
    if (known.isAsked === true) return;
    known.isAsked = true;
    const { requestTimeoutMs: timeoutMs } = this.#options.config.timing;
    const reply = await this.#talk.askOne(peer, { kind: 'record', step: 'ask', timeoutMs }, timeoutMs);
    known.isAsked = false;
    const theirs = reply.kind === 'record' ? reply.record : undefined;
    if (theirs?.founding !== known.region.founding || !this.#isNews(theirs, known)) return;
    // Look up the region again, since the local cluster record may have changed during the request.
    const present = this.#regionOf.get(peer);
    if (present === undefined) return;
    present.record = theirs;
    this.#listen(present);
    this.#followPeers();
  }

  #isKnownTo({ regions }: ClusterRecord): boolean {
    return regions?.others.some(({ founding }) => founding === this.#own?.founding) === true;
  }

  /** Whether `theirs` is the region's current cluster record, and differs from the cached record. */
  #isNews(theirs: ClusterRecord, { region, record }: KnownRegion): boolean {
    if (record === undefined || theirs.version > record.version) return true;
    // A lost region may have been re-created, so a record with a lower version can be current. But the record may also come from a lagging
    // node. In that case other nodes of the region report a higher version, and the record is ignored.
    const up = region.nodes.map(({ id }) => id).filter((id) => this.isUp(id));
    const isLatest = up.every((id) => (this.conditionOf(id)?.epoch ?? 0) <= theirs.version);
    return isLatest && serializeClusterRecord(theirs) !== serializeClusterRecord(record);
  }

  /** The reason why replication with a region is blocked; undefined if it is not blocked. */
  #problemWith({ region, record }: KnownRegion): string | undefined {
    const own = this.#own;
    if (own === undefined) return 'this region is applying a cluster change';
    if (record === undefined) return "the remote region's cluster record has not been fetched yet";
    if (!this.#isKnownTo(record)) return `region ${region.name} does not list this region as a peer`;
    const isSame = record.owners.length === own.owners.length && sharedTerms(record) === sharedTerms(own);
    return isSame ? undefined : "the two regions' settings differ";
  }

  /** Starts or stops replication with a region, depending on both regions' current cluster records. */
  #listen(known: KnownRegion): void {
    known.heard?.calls.stop();
    delete known.heard;
    const { record, region } = known;
    if (record === undefined || this.#problemWith(known) !== undefined) return;
    const placement: PlacementTable = toPlacement(record, this.#options.config.quorum.n);
    known.heard = {
      name: region.name,
      nodes: nodesOf(record).map(({ id }) => id),
      replicasOf: (partition) => placement.replicaIds(partition),
      calls: this.#callsWith(exchangeMark(record), (peer) => void this.#askRecord(peer, known)),
    };
  }

  #callsWith(epoch: number, onBehind?: (peer: NodeId) => void): RemoteCalls {
    const { transport, clock, incarnation, clockReading } = this.#options;
    return new RemoteCalls({
      transport,
      clock,
      epoch,
      incarnation,
      clockReading,
      peerIncarnation: (peer) => this.#health.incarnationOf(peer),
      ...(onBehind === undefined ? {} : { onBehind }),
    });
  }
}

/** The current and removed members of a region, in the form in which other regions' cluster records list them. */
export function nodesOf({ members, removed = [] }: ClusterRecord): readonly RegionNode[] {
  return [...members, ...removed].map(({ id, address }) => ({ id, address }));
}

/** Returns `{ id }` for another region, or `{}` if it has no id or this region's compatibility level does not support ids. */
export function idOfRegion(
  { level }: ClusterRecord,
  { id }: Pick<OtherRegion, 'id'>,
): Pick<OtherRegion, 'id'> {
  return id === undefined || level < levelFor.clusterIds ? {} : { id };
}

function isForRegions(request: Request): request is RegionRequest {
  switch (request.kind) {
    case 'put':
      return request.hintFor === undefined && request.path === 'handoff';
    case 'partition-sums':
    case 'range-sums':
    case 'list-versions':
    case 'fetch-range':
    case 'fetch-tokens':
    case 'testify':
    case 'get-pages':
    case 'floor-report':
      return true;
    default:
      return false;
  }
}

function refused(code: ErrorCode, message: string): Reply {
  return { kind: 'refused', code, message };
}
