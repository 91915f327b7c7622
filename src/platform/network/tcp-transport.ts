/**
 * The real transport: persistent TCP connections, one per pair of nodes.
 *
 * The node with the smaller id dials, so each pair has a single connection. A peer reconnects only after it has abandoned its old
 * connection or restarted, so a new connection replaces the old one. Each start of a peer is a new incarnation, and connections from
 * earlier incarnations are refused. Frames queued within one event loop tick are sent at the end of the tick, in one write per peer.
 */

import type { LookupFunction, Socket } from 'node:net';
import type { NodeId } from '../../core/config.ts';
import { limits } from '../../core/limits.ts';
import { networkLimits } from '../network-limits.ts';
import { isSameIncarnation, type IncarnationId } from '../../core/cluster/incarnation.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import type { LogLevel, Observer } from '../../ports/observer.ts';
import type { Random } from '../../ports/random.ts';
import type {
  PeerAdmission,
  PeerInfo,
  PeerIdentity,
  PeerEndpoint,
  TransportConfig,
  Transport,
  TransportHandler,
} from '../../ports/transport.ts';
import { IncarnationCheck } from '../../node/peers/identity/incarnation-check.ts';
import { UnknownDiallers } from './unknown-diallers.ts';
import { LogThrottle } from './log-throttle.ts';
import {
  levelForProtocol,
  prefaceFirstByte,
  protocolRangeAt,
  type ProtocolRange,
} from '../../protocol/handshake/handshake-codec.ts';
import { HandshakePolicy, type HandshakeSettings } from '../../protocol/handshake/handshake-policy.ts';
import { shouldDial, type HandshakeContext } from '../../protocol/handshake/handshake-rules.ts';
import { SocketHandshake, type HandshakeResult } from './socket-handshake.ts';
import {
  acceptPlaintext,
  dialPlaintext,
  parsePeerAddress,
  type PeerAddress,
  type PeerChannel,
} from './peer-channel.ts';
import { PeerConnection } from './peer-connection.ts';
import { PeerDialer } from './peer-dialer.ts';
import type { PeerTls } from '../tls/peer-tls.ts';
import { tlsFirstByte } from '../tls/tls-acceptor.ts';
import type { PortProtocol } from './shared-port.ts';

export interface TcpTransportOptions extends HandshakeSettings {
  readonly self: PeerInfo;
  /** Decides which incarnations of peers may connect. The default remembers only the incarnations seen since this transport started. */
  readonly admission?: PeerAdmission;
  /** Returns the protocol versions that this node supports at a given cluster compatibility level; `protocolRangeAt` by default. */
  readonly protocolRange?: (level: number) => ProtocolRange;
  /** The other nodes. `record` is the cluster record that lists them. */
  readonly peers: readonly PeerAddress[];
  readonly record: TransportConfig;
  /** Encrypts connections and checks the certificates of peers; undefined for plain connections. */
  readonly tls?: PeerTls;
  /** Resolves the host names of peers; see `HostResolver`. */
  readonly lookup: LookupFunction;
  /** Maximum frame length: the largest value plus `limits.frameOverheadBytes`. */
  readonly frameBytesMax: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly observer: Observer;
  /** `networkLimits.peerQueueBytesMax` by default. */
  readonly queueBytesMax?: number;
  /** `limits.handshakeTimeoutMs` by default. */
  readonly handshakeTimeoutMs?: number;
  /** `networkLimits.probeIntervalMs` by default. */
  readonly probeIntervalMs?: number;
  /**
   * A connection is closed and re-established after this long without incoming data; undefined for no limit. Keep it far above the
   * heartbeat interval.
   */
  readonly idleTimeoutMs?: number;
}

export class TcpTransport implements Transport {
  readonly #options: TcpTransportOptions;
  readonly #policy: HandshakePolicy;
  /** The other nodes, by id. */
  #peers: ReadonlyMap<NodeId, PeerAddress>;
  #clusterRecord: TransportConfig;
  /** A dialler for each peer that this node dials. */
  readonly #dialers = new Map<NodeId, PeerDialer>();
  readonly #connections = new Map<NodeId, PeerConnection>();
  readonly #admission: PeerAdmission;
  /** Handshakes in progress, oldest first, except those run by `#dialers`. */
  readonly #handshakes = new Set<SocketHandshake>();
  #cancelProbeTimer: CancelTimer = () => undefined;
  readonly #unknownDiallers = new UnknownDiallers();
  readonly #logThrottle = new LogThrottle();
  /** For this node's own refusals. If two nodes refuse each other, one throttle would see a changed message at every attempt. */
  readonly #refusalThrottle = new LogThrottle();
  #connectionsToFlush: PeerConnection[] = [];
  /** True while `flushAfter` is running. `send` then need not schedule a flush. */
  #isInFlushAfter = false;
  #handler: TransportHandler | undefined;
  #isStopping = false;
  #stopPromise: Promise<void> | undefined;

  constructor(options: TcpTransportOptions) {
    const { self, peers } = options;
    this.#options = options;
    this.#admission = options.admission ?? new IncarnationCheck();
    this.#policy = new HandshakePolicy({
      self,
      settings: options,
      admission: this.#admission,
      protocolRange: () => this.#protocolRange,
      record: () => this.#clusterRecord,
      findPeer: (id) => this.#peers.get(id),
      isAlive: (id, incarnation) => this.#isAlive(id, incarnation),
      disconnectAll: (reason) => {
        for (const id of this.#connections.keys()) this.disconnect(id, reason);
      },
      onRefusedAsUnknown: (peer, recordVersion) => this.#handler?.onRefusedAsUnknown(peer, recordVersion),
    });
    this.#peers = new Map(peers.map((peer) => [peer.id, peer]));
    this.#clusterRecord = options.record;
  }

  /** The protocol handlers that accept peer connections on a shared port. */
  get protocols(): readonly PortProtocol[] {
    const { tls } = this.#options;
    const plaintextProtocol: PortProtocol = {
      matches: (firstByte) => firstByte === prefaceFirstByte,
      hasOwnLimit: true,
      accept: (socket) =>
        this.#accept(tls === undefined ? acceptPlaintext(socket) : tls.acceptPlaintext(socket)),
    };
    if (tls === undefined) return [plaintextProtocol];
    const tlsProtocol: PortProtocol = {
      matches: (firstByte) => firstByte === tlsFirstByte,
      hasOwnLimit: true,
      accept: (socket) => tls.accept(socket),
      acceptsPaused: true,
    };
    return [tlsProtocol, plaintextProtocol];
  }

  start(handler: TransportHandler): Promise<void> {
    this.#handler = handler;
    this.#options.tls?.start({
      onChannel: (channel) => this.#accept(channel),
      onFailed: (address, reason) => this.#onTlsFailed(address, reason),
    });
    for (const peer of this.#peers.values()) this.#dial(peer);
    const { cluster } = this.#admission;
    if (cluster !== undefined && cluster.id === undefined) {
      for (const { id } of this.#peers.values())
        if (this.#probeForClusterId(id)) this.#policy.onFirstProbe(id);
    }
    this.#scheduleProbes();
    return Promise.resolve();
  }

  setPeers(peers: readonly PeerEndpoint[], record: TransportConfig): void {
    const previousPeers = this.#peers;
    this.#clusterRecord = record;
    this.#peers = new Map(peers.map((peer) => [peer.id, parsePeerAddress(peer)]));
    for (const [id, { host, port }] of previousPeers) {
      const current = this.#peers.get(id);
      if (current?.host === host && current.port === port) continue;
      this.#dialers.get(id)?.stop();
      this.#dialers.delete(id);
      if (current === undefined) this.disconnect(id, 'it is no longer a member');
    }
    // Disconnect nodes that were admitted without being listed in the cluster record. Any that the new record lists will reconnect as
    // regular peers.
    for (const id of this.#connections.keys())
      if (!previousPeers.has(id)) this.disconnect(id, 'the cluster membership has changed');
    const { oldest } = this.#protocolRange;
    for (const { peer, version } of this.#connections.values()) {
      if (version < oldest)
        this.disconnect(peer.id, 'its version is too old for the compatibility level of the cluster');
    }
    if (this.#handler !== undefined) for (const peer of this.#peers.values()) this.#dial(peer);
  }

  /** Starts dialling a peer. Does nothing if the peer should dial this node, or if a dialler for the peer already exists. */
  #dial(peer: PeerAddress): void {
    if (!shouldDial(this.#options.self.id, peer.id) || this.#dialers.has(peer.id)) return;
    const dialer = this.#createDialer(peer);
    this.#dialers.set(peer.id, dialer);
    dialer.dial();
  }

  /**
   * Periodically probes each disconnected peer that should be dialling this node. The peer always refuses such a connection,
   * but the refusal shows whether this node is still a member. Members stop dialling a removed node, so it has no other way to find out.
   */
  #scheduleProbes(): void {
    const { clock, probeIntervalMs = networkLimits.probeIntervalMs } = this.#options;
    this.#cancelProbeTimer = clock.startTimer(probeIntervalMs, () => {
      for (const peer of this.#peers.values()) {
        if (!shouldDial(this.#options.self.id, peer.id) && !this.#connections.has(peer.id)) this.#probe(peer);
      }
      this.#scheduleProbes();
    });
  }

  /**
   * Dials a member that normally dials this node, because adopting a cluster id requires handshakes in both directions. Returns true if it
   * dialled.
   */
  #probeForClusterId(id: NodeId): boolean {
    const peer = this.#peers.get(id);
    if (peer === undefined || peer.founding !== undefined || !shouldDial(id, this.#options.self.id))
      return false;
    this.#probe(peer);
    return true;
  }

  #probe(peer: PeerAddress): void {
    const channel = this.#openChannel(peer);
    this.#startHandshake(channel, this.#policy.createContext(peer.id), (result) => {
      this.#policy.onDialResult(peer.id, result);
      const code = result.kind === 'refused-by-peer' ? result.refusal.code : undefined;
      // Only a probe may show these refusals: a peer that doesn't know this node will not dial it, and a node without a cluster id refuses a
      // peer's dial before that peer has judged it. Other failures of a probe are expected.
      if (code === 'UNKNOWN_NODE' || code === 'WRONG_CLUSTER' || result.kind === 'open')
        this.#onHandshakeResult(result, channel.socket, { dialledId: peer.id });
    });
  }

  #openChannel(peer: PeerAddress): PeerChannel {
    const { tls, lookup } = this.#options;
    return tls === undefined ? dialPlaintext(peer, lookup) : tls.dial(peer, lookup);
  }

  listUnknownNodes(): readonly NodeId[] {
    return this.#unknownDiallers
      .list(this.#options.clock.monotonicNow())
      .filter((id) => !this.#peers.has(id));
  }

  send(to: NodeId, frame: Uint8Array, tail?: Uint8Array): boolean {
    const connection = this.#connections.get(to);
    const length = frame.length + (tail?.length ?? 0);
    if (connection === undefined || length === 0 || length > connection.frameBytesMax) {
      return false;
    }
    if (!connection.send(frame, tail)) {
      this.#options.observer.count('frames.dropped');
      return false;
    }
    if (!connection.isInFlushList) {
      connection.isInFlushList = true;
      this.#connectionsToFlush.push(connection);
      if (this.#connectionsToFlush.length === 1 && !this.#isInFlushAfter)
        this.#options.clock.setImmediate(this.#flush);
    }
    return true;
  }

  flushAfter(work: () => void): void {
    this.#isInFlushAfter = true;
    try {
      work();
    } finally {
      this.#isInFlushAfter = false;
      this.#flush();
    }
  }

  isConnected(peer: NodeId): boolean {
    return this.#connections.has(peer);
  }

  levelWith(peer: NodeId): number | undefined {
    const connection = this.#connections.get(peer);
    return connection && levelForProtocol(connection.version);
  }

  /** Whether the connection to the peer is encrypted; false without a connection. */
  isEncrypted(peer: NodeId): boolean {
    return this.#connections.get(peer)?.isEncrypted === true;
  }

  /** Closes the connection to a peer immediately. The normal reconnect logic then applies. */
  disconnect(peer: NodeId, reason: string): void {
    this.#connections.get(peer)?.destroy(reason);
  }

  stop(): Promise<void> {
    this.#stopPromise ??= this.#stop();
    return this.#stopPromise;
  }

  /** Takes ownership of an inbound connection and starts its handshake. */
  #accept(channel: PeerChannel): void {
    const { socket } = channel;
    if (this.#handler === undefined) {
      socket.destroy();
      return;
    }
    socket.setNoDelay(true);
    socket.setKeepAlive(true, networkLimits.keepAliveProbeAfterMs);
    const address = socket.remoteAddress ?? 'an unknown address';
    this.#startHandshake(
      channel,
      this.#policy.createContext(undefined),
      (result) => void this.#onHandshakeResult(result, socket, { address }),
    );
  }

  /** Runs the handshake of an inbound connection or of a one-off outbound connection, such as a probe. */
  #startHandshake(
    channel: PeerChannel,
    context: Omit<HandshakeContext, 'checkChannel'>,
    onEnd: (result: HandshakeResult) => void,
  ): void {
    const handshake: SocketHandshake = new SocketHandshake({
      channel,
      context,
      clock: this.#options.clock,
      timeoutMs: this.#options.handshakeTimeoutMs ?? limits.handshakeTimeoutMs,
      onEnd,
      onReleased: () => this.#handshakes.delete(handshake),
    });
    this.#handshakes.add(handshake);
    if (this.#handshakes.size <= networkLimits.peerHandshakesMax) return;
    const [oldest] = this.#handshakes;
    if (oldest === undefined) return;
    this.#handshakes.delete(oldest);
    oldest.abort();
  }

  #onTlsFailed(address: string, reason: string): void {
    this.#options.observer.count('peers.tls-failed');
    this.#logThrottled(address, 'warn', 'peer.tls-failed', reason);
  }

  #createDialer(address: PeerAddress): PeerDialer {
    const { clock, random, handshakeTimeoutMs = limits.handshakeTimeoutMs } = this.#options;
    return new PeerDialer({
      connect: () => this.#openChannel(address),
      clock,
      random,
      handshakeTimeoutMs,
      context: this.#policy.createContext(address.id),
      onEnd: (result, socket) => {
        this.#policy.onDialResult(address.id, result);
        return this.#onHandshakeResult(result, socket, { dialledId: address.id });
      },
    });
  }

  get #protocolRange(): ProtocolRange {
    return (this.#options.protocolRange ?? protocolRangeAt)(this.#clusterRecord.level);
  }

  /**
   * Handles the outcome of a handshake. `dialledId` is set for an outbound connection, and `address` (the remote address) for an inbound
   * connection.
   */
  #onHandshakeResult(
    result: HandshakeResult,
    socket: Socket,
    { dialledId, address }: { readonly dialledId?: NodeId; readonly address?: string },
  ): PeerConnection | undefined {
    const source = dialledId ?? address ?? 'an unknown address';
    switch (result.kind) {
      case 'open':
        return this.#openConnection(result, socket);
      case 'refused': {
        // The peer dialled only to check whether it has been removed (`#scheduleProbes`). It is still a member, so this node will dial it.
        if (result.refusal.code === 'WRONG_DIRECTION') {
          this.#options.observer.count('peers.asking');
          return undefined;
        }
        this.#options.observer.count('peers.refused');
        if (result.refusal.code === 'UNKNOWN_NODE' && result.peer !== undefined && dialledId === undefined)
          this.#unknownDiallers.record(result.peer.id, this.#options.clock.monotonicNow());
        if (result.refusal.code === 'NO_CLUSTER_ID' && result.peer !== undefined)
          this.#probeForClusterId(result.peer.id);
        // Throttle the log by address for unknown nodes, since an untrusted node can vary its id more easily than its address.
        const logKey = result.peer !== undefined && this.#peers.has(result.peer.id) ? result.peer.id : source;
        this.#logThrottled(
          logKey,
          'warn',
          'peer.refused',
          `${result.refusal.code}: ${result.refusal.message}`,
        );
        return undefined;
      }
      case 'refused-by-peer':
        // Identify the refusing node by its hello or, if it sent none, by the id that was dialled.
        this.#policy.onRefusedBy(result.peer?.id ?? dialledId, result.refusal);
        this.#logThrottled(
          source,
          'warn',
          'peer.refused-us',
          `${result.refusal.code}: ${result.refusal.message}`,
        );
        return undefined;
      case 'failed':
        this.#logThrottled(source, 'info', 'peer.unreachable', result.reason);
        return undefined;
    }
  }

  #openConnection(
    { peer: peerInfo, version, leftoverBytes }: Extract<HandshakeResult, { kind: 'open' }>,
    socket: Socket,
  ): PeerConnection | undefined {
    // Check again: another incarnation of the peer may have connected during this handshake, or the compatibility level may have risen.
    if (this.#admission.check(peerInfo, () => false) !== undefined || version < this.#protocolRange.oldest) {
      socket.destroy();
      return undefined;
    }
    const { id, incarnation, life: nonce, founding: clusterFingerprint } = peerInfo;
    const peer: PeerIdentity = {
      id,
      incarnation,
      life: nonce,
      ...(clusterFingerprint === undefined ? {} : { founding: clusterFingerprint }),
    };
    this.#connections.get(peer.id)?.destroy('the peer opened a new connection');
    const { idleTimeoutMs, frameBytesMax } = this.#options;
    const connection = new PeerConnection({
      socket,
      peer,
      version,
      ...(idleTimeoutMs === undefined ? {} : { idleTimeoutMs }),
      unansweredMs: () => this.#unansweredMs(peer),
      frameBytesMax,
      queueBytesMax: this.#options.queueBytesMax ?? networkLimits.peerQueueBytesMax,
      clock: this.#options.clock,
      observer: this.#options.observer,
      onFrame: (from, frame) => this.#handler?.onFrame(from, frame),
      onLost: (lostConnection, reason) => this.#onLost(lostConnection, reason),
    });
    this.#connections.set(peer.id, connection);
    this.#logThrottle.reset(peer.id);
    this.#refusalThrottle.reset(peer.id);
    this.#options.observer.count('peers.connected');
    this.#options.observer.log('info', 'peer.connected', `connected to ${peer.id}`, { ...peer });
    this.#admission.onAcceptedBy(peer.id);
    this.#handler?.onConnected(peer);
    connection.receive(leftoverBytes);
    return connection;
  }

  /** Whether this incarnation of a peer is connected and was heard from recently. A dead process may leave its connection open. */
  #isAlive(id: NodeId, incarnationId: IncarnationId): boolean {
    const connection = this.#connections.get(id);
    if (connection === undefined || !isSameIncarnation(connection.peer, incarnationId)) return false;
    const silentMs = this.#options.clock.monotonicNow() - connection.lastReceivedMs;
    return Math.min(silentMs, this.#unansweredMs(connection.peer)) < limits.peerSilenceMsMax;
  }

  #unansweredMs(peer: PeerIdentity): number {
    return this.#handler?.unansweredMs?.(peer) ?? Infinity;
  }

  #onLost(connection: PeerConnection, reason: string): void {
    const { peer } = connection;
    this.#connections.delete(peer.id);
    this.#options.observer.count('peers.disconnected');
    if (!this.#isStopping) {
      this.#options.observer.log(
        'warn',
        'peer.disconnected',
        `lost the connection to ${peer.id}: ${reason}`,
        {
          ...peer,
        },
      );
    }
    this.#handler?.onDisconnected(peer, reason);
  }

  readonly #flush = (): void => {
    const connections = this.#connectionsToFlush;
    this.#connectionsToFlush = [];
    for (const connection of connections) {
      connection.isInFlushList = false;
      connection.flush();
    }
  };

  async #stop(): Promise<void> {
    this.#isStopping = true;
    this.#handler = undefined;
    this.#cancelProbeTimer();
    for (const dialer of this.#dialers.values()) dialer.stop();
    this.#options.tls?.stop();
    for (const handshake of this.#handshakes) handshake.abort();
    const connections = [...this.#connections.values()];
    await Promise.all(connections.map((connection) => connection.close('this node is stopping')));
  }

  #logThrottled(source: string, level: LogLevel, event: string, message: string): void {
    const { clock, observer } = this.#options;
    const throttle = event === 'peer.refused' ? this.#refusalThrottle : this.#logThrottle;
    if (!throttle.shouldLog(source, message, clock.monotonicNow())) return;
    observer.log(level, event, message, { peer: source });
  }
}
