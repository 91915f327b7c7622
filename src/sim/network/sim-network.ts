/**
 * The network between simulated nodes, with delays, loss, duplication, reordering and partitions.
 *
 * Connections behave like TCP. If a peer's process dies, its connections are reset almost immediately. A network partition or a power loss
 * is detected only by a timeout. Frames in flight are lost when their connection closes. Within a connection, frames stay in order unless
 * the link reorders them. A frame is copied on arrival, so nodes share no memory. A sender that modifies a frame after `send` corrupts it
 * for the receiver.
 */

import type { NodeId } from '../../core/config.ts';
import type { Narrator } from '../narrator.ts';
import type { Scheduler } from '../kernel/scheduler.ts';
import { healthyLink, type BlockMode, type LinkConditions } from './link-conditions.ts';
import { SimConnection, type ConnectionNetwork, type InterceptedFrame } from './sim-connection.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { SimTransport, type SimTransportOptions, type TransportNetwork } from './sim-transport.ts';
import type { TraceLog } from '../kernel/trace-log.ts';

/** The range of the random timeout after which a silent connection is closed. */
const idleTimeoutMicros = { min: 1_000_000, max: 6_000_000 };
/** The connections of a dead process are reset within this time. */
const resetMicrosMax = 2_000;
/** After a machine restarts, the connections of its previous process are reset within this time. */
const staleResetMicrosMax = 500_000;

export class SimNetwork implements ConnectionNetwork, TransportNetwork {
  readonly scheduler: Scheduler;
  readonly random: SimRandom;
  /** The default conditions, for links that `setLink` has not overridden. */
  conditions: LinkConditions;
  framesSent = 0;
  framesDelivered = 0;
  framesCut = 0;
  readonly narrator: Narrator | undefined;
  readonly traceLog: TraceLog | undefined;
  /** Called before each frame is sent. It may crash the sender, and the frame is then lost. */
  beforeSend: ((from: NodeId, frame: Uint8Array) => void) | undefined;
  /** Called for each frame that is sent. If it returns true, it has taken the frame, and the link's delays and faults do not apply. */
  intercept: ((frame: InterceptedFrame) => boolean) | undefined;
  /** The nodes to which a newly started node connects. */
  members: readonly NodeId[];
  readonly #transports = new Map<NodeId, SimTransport>();
  readonly #connections = new Set<SimConnection>();
  readonly #linkConditions = new Map<string, LinkConditions>();
  readonly #blockedLinks = new Map<string, BlockMode>();

  constructor(options: {
    readonly scheduler: Scheduler;
    readonly random: SimRandom;
    readonly members: readonly NodeId[];
    readonly conditions?: LinkConditions;
    readonly narrator?: Narrator | undefined;
    readonly traceLog?: TraceLog | undefined;
  }) {
    this.scheduler = options.scheduler;
    this.random = options.random;
    this.members = options.members;
    this.conditions = options.conditions ?? healthyLink;
    this.narrator = options.narrator;
    this.traceLog = options.traceLog;
  }

  /** Creates the transport for a new incarnation of a node. */
  attach(options: SimTransportOptions): SimTransport {
    const { id } = options.self;
    const transport = new SimTransport(this, options);
    this.#transports.set(id, transport);
    for (const connection of this.#findOldConnections(id, transport)) {
      if (!this.isPairBlocked(connection)) {
        this.#closeSoon(connection, staleResetMicrosMax, 'reset by a restarted peer');
      }
    }
    return transport;
  }

  /**
   * Called when a node's process has died. After `killed`, the operating system resets its connections. After `powerLost`, they time out.
   */
  onProcessExit(id: NodeId, mode: 'killed' | 'powerLost'): void {
    const transport = this.#transports.get(id);
    this.#transports.delete(id);
    for (const connection of [...this.#connections]) {
      if (transport === undefined || !connection.hasEndpoint(transport)) continue;
      connection.abandon(transport);
      if (mode === 'killed' && !this.isPairBlocked(connection)) {
        this.#closeSoon(connection, resetMicrosMax, 'reset by peer');
      } else this.#closeOnTimeout(connection);
    }
  }

  /** Sets the conditions of one direction; undefined restores the default conditions. */
  setLink(from: NodeId, to: NodeId, conditions: LinkConditions | undefined): void {
    if (conditions === undefined) this.#linkConditions.delete(linkName(from, to));
    else this.#linkConditions.set(linkName(from, to), conditions);
  }

  getLinkConditions(from: NodeId, to: NodeId): LinkConditions {
    if (this.#linkConditions.size === 0) return this.conditions;
    return this.#linkConditions.get(linkName(from, to)) ?? this.conditions;
  }

  /** Blocks traffic in one direction. The affected connections time out unless the traffic is unblocked soon enough. */
  block(from: NodeId, to: NodeId, mode: BlockMode = 'drop'): void {
    this.#blockedLinks.set(linkName(from, to), mode);
    for (const connection of this.#connections) {
      if (connection.connects(from, to)) this.#closeOnTimeout(connection);
    }
  }

  /** Cuts all links between two groups, in both directions. */
  partition(left: readonly NodeId[], right: readonly NodeId[], mode: BlockMode = 'drop'): void {
    for (const leftId of left) {
      for (const rightId of right) {
        this.block(leftId, rightId, mode);
        this.block(rightId, leftId, mode);
      }
    }
  }

  /** Heals a partition between these two groups. */
  rejoin(left: readonly NodeId[], right: readonly NodeId[]): void {
    for (const leftId of left) {
      for (const rightId of right) {
        this.unblock(leftId, rightId);
        this.unblock(rightId, leftId);
      }
    }
  }

  unblock(from: NodeId, to: NodeId): void {
    if (!this.#blockedLinks.delete(linkName(from, to))) return;
    for (const connection of [...this.#connections]) {
      if (connection.connects(from, to)) connection.releaseHeldFrames(from);
    }
  }

  /** Heals all partitions, restores the default conditions on all links, and cancels pending `cutNextFrame` faults. */
  heal(): void {
    for (const from of this.members) {
      for (const to of this.members) this.unblock(from, to);
    }
    this.#linkConditions.clear();
    for (const connection of this.#connections) connection.cutsNextFrame = false;
  }

  getBlockMode(from: NodeId, to: NodeId): BlockMode | undefined {
    return this.#blockedLinks.size === 0 ? undefined : this.#blockedLinks.get(linkName(from, to));
  }

  isPairBlocked(connection: SimConnection): boolean {
    const [left, right] = connection.ends;
    return (
      this.getBlockMode(left.endpoint.id, right.endpoint.id) !== undefined ||
      this.getBlockMode(right.endpoint.id, left.endpoint.id) !== undefined
    );
  }

  /** Resets the connection between two nodes. Frames in flight are lost. */
  reset(left: NodeId, right: NodeId): void {
    for (const connection of this.#connections) {
      if (connection.connects(left, right))
        this.#closeSoon(connection, resetMicrosMax, 'reset by the network');
    }
  }

  /** Resets the connection between two nodes halfway through its next frame. */
  cutNextFrame(left: NodeId, right: NodeId): void {
    for (const connection of this.#connections) {
      if (connection.connects(left, right)) connection.cutsNextFrame = true;
    }
  }

  /** Called when a frame is truncated. A partial frame is never delivered, so the receiver sees only the reset. */
  onFrameCut(connection: SimConnection): void {
    this.framesCut += 1;
    this.#closeSoon(connection, resetMicrosMax, 'reset in the middle of a frame');
  }

  /** The number of connections that are being established, or that at least one end considers open. */
  get connectionCount(): number {
    return this.#connections.size;
  }

  /** Total size of the frames held up by network partitions. */
  get heldBytes(): number {
    let bytes = 0;
    for (const connection of this.#connections) bytes += connection.heldBytes;
    return bytes;
  }

  /** Starts connecting `from` to a peer. Returns false if the peer is unreachable or is already dialling `from`. */
  dial(from: SimTransport, to: NodeId): boolean {
    const target = this.#transports.get(to);
    // If two nodes dialled each other concurrently, they would get two connections. So the second attempt fails, and is retried later.
    if (target?.isListening === true && target.isDialling(from.id)) return false;
    const isBlocked = (this.getBlockMode(from.id, to) ?? this.getBlockMode(to, from.id)) !== undefined;
    if (target?.isListening !== true || isBlocked) {
      from.policy.onDialResult(to, { kind: 'failed' });
      return false;
    }
    const connection = new SimConnection(this, from, target);
    this.#connections.add(connection);
    connection.establish();
    return true;
  }

  removeConnection(connection: SimConnection): void {
    this.#connections.delete(connection);
  }

  /** Called when a transport has stopped cleanly. Closes its connections and notifies its peers. */
  onTransportClosed(transport: SimTransport): void {
    if (this.#transports.get(transport.id) === transport) this.#transports.delete(transport.id);
    for (const connection of [...this.#connections]) {
      if (connection.hasEndpoint(transport)) this.#closeSoon(connection, resetMicrosMax, 'closed by peer');
    }
  }

  traceFrame(event: string, from: NodeId, to: NodeId, frame: Uint8Array): void {
    this.narrator?.logFrame(event, from, to, frame);
    this.traceLog?.addFrame(event, from, to, frame);
  }

  drawDelayMicros(from: NodeId, to: NodeId): number {
    const { delayMicrosMin, delayMicrosMax } = this.getLinkConditions(from, to);
    return this.random.skewed(delayMicrosMin, delayMicrosMax);
  }

  #findOldConnections(id: NodeId, excludedTransport: SimTransport): SimConnection[] {
    return [...this.#connections].filter(
      (connection) => connection.hasNode(id) && !connection.hasEndpoint(excludedTransport),
    );
  }

  #closeSoon(connection: SimConnection, delayMicrosMax: number, reason: string): void {
    for (const end of connection.ends) {
      this.scheduler.after(1 + this.random.below(delayMicrosMax), () => connection.close(end, reason));
    }
  }

  #closeOnTimeout(connection: SimConnection): void {
    for (const end of connection.ends) {
      const silenceTimeoutMicros = this.random.between(idleTimeoutMicros.min, idleTimeoutMicros.max);
      this.scheduler.after(silenceTimeoutMicros, () => {
        const isSilent = connection.isAbandoned || this.isPairBlocked(connection);
        if (isSilent)
          connection.close(end, `timed out after ${Math.round(silenceTimeoutMicros / 1000)} ms of silence`);
      });
    }
  }
}

function linkName(from: NodeId, to: NodeId): string {
  return `${from}>${to}`;
}
