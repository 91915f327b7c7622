/**
 * The network between simulated nodes: delays, loss, duplication, reordering, partitions.
 *
 * Connections behave like TCP. If a peer's process dies, they are reset at once. A partition or a machine without power is noticed only
 * after a silence. Frames in flight are lost when their connection ends. Within a connection frames stay in order unless the link reorders
 * them. A frame is copied when it arrives, so nodes share no memory. If a sender changes a frame after `send`, the receiver sees a damaged
 * frame.
 */

import type { NodeId } from '../../core/config.ts';
import type { Admission, Introduction } from '../../ports/transport.ts';
import type { Narrator } from '../narrator.ts';
import type { Scheduler } from '../kernel/scheduler.ts';
import { healthyLink, type Blocked, type LinkConditions } from './link-conditions.ts';
import { SimConnection, type ConnectionNetwork } from './sim-connection.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { SimTransport, type TransportNetwork } from './sim-transport.ts';
import type { TraceLog } from '../kernel/trace-log.ts';
import type { ProcessScope } from '../kernel/process-scope.ts';

/** A silent connection is closed after a time from this range. */
const silenceMicros = { min: 1_000_000, max: 6_000_000 };
/** The connections of a dead process are reset within this time. */
const resetMicrosMax = 2_000;
/** A restarted machine resets the connections of its previous process within this time. */
const staleResetMicrosMax = 500_000;

export class SimNetwork implements ConnectionNetwork, TransportNetwork {
  readonly scheduler: Scheduler;
  readonly random: SimRandom;
  /** The conditions of all links that have none of their own. */
  conditions: LinkConditions;
  framesSent = 0;
  framesDelivered = 0;
  framesCut = 0;
  readonly narrator: Narrator | undefined;
  readonly traceLog: TraceLog | undefined;
  /** Called before each frame is sent. It may crash the sender, and the frame is then lost. */
  beforeSend: ((from: NodeId, frame: Uint8Array) => void) | undefined;
  /** The nodes to which a new incarnation connects. */
  members: readonly NodeId[];
  readonly #transports = new Map<NodeId, SimTransport>();
  readonly #connections = new Set<SimConnection>();
  readonly #linkConditions = new Map<string, LinkConditions>();
  readonly #blocked = new Map<string, Blocked>();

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
  attach(options: {
    readonly self: Introduction;
    readonly scope: ProcessScope;
    readonly admission?: Admission;
    /** All other members by default. */
    readonly peers?: readonly NodeId[];
    /** The cluster record that names the peers; by default the cluster's initial record. */
    readonly record?: SimTransport['record'];
    /** The latest compatibility level that this incarnation supports; by default the latest level of this release. */
    readonly speaks?: number | undefined;
  }): SimTransport {
    const { id } = options.self;
    const { peers = this.members.filter((member) => member !== id) } = options;
    const transport = new SimTransport({ ...options, network: this, peers });
    this.#transports.set(id, transport);
    for (const connection of this.#connectionsOf(id, transport)) {
      if (!this.isPairBlocked(connection)) {
        this.#closeSoon(connection, staleResetMicrosMax, 'reset by a restarted peer');
      }
    }
    return transport;
  }

  /** Called when a node's process has died. Its kernel resets the connections (`killed`), or cannot do so (`powerLost`). */
  lifeEnded(id: NodeId, manner: 'killed' | 'powerLost'): void {
    const transport = this.#transports.get(id);
    this.#transports.delete(id);
    for (const connection of [...this.#connections]) {
      if (transport === undefined || !connection.joins(transport)) continue;
      connection.abandon(transport);
      if (manner === 'killed' && !this.isPairBlocked(connection)) {
        this.#closeSoon(connection, resetMicrosMax, 'reset by peer');
      } else this.#closeAfterSilence(connection);
    }
  }

  transportOf(id: NodeId): SimTransport | undefined {
    return this.#transports.get(id);
  }

  /** Sets the conditions of one direction; undefined restores the default conditions. */
  setLink(from: NodeId, to: NodeId, conditions: LinkConditions | undefined): void {
    if (conditions === undefined) this.#linkConditions.delete(linkName(from, to));
    else this.#linkConditions.set(linkName(from, to), conditions);
  }

  link(from: NodeId, to: NodeId): LinkConditions {
    if (this.#linkConditions.size === 0) return this.conditions;
    return this.#linkConditions.get(linkName(from, to)) ?? this.conditions;
  }

  /** Blocks one direction. The affected connections time out if the block lasts. */
  block(from: NodeId, to: NodeId, manner: Blocked = 'drop'): void {
    this.#blocked.set(linkName(from, to), manner);
    for (const connection of this.#connections) {
      if (connection.links(from, to)) this.#closeAfterSilence(connection);
    }
  }

  /** Cuts all links between two groups, in both directions. */
  partition(left: readonly NodeId[], right: readonly NodeId[], manner: Blocked = 'drop'): void {
    for (const one of left) {
      for (const other of right) {
        this.block(one, other, manner);
        this.block(other, one, manner);
      }
    }
  }

  /** Heals a partition between these two groups. */
  rejoin(left: readonly NodeId[], right: readonly NodeId[]): void {
    for (const one of left) {
      for (const other of right) {
        this.unblock(one, other);
        this.unblock(other, one);
      }
    }
  }

  unblock(from: NodeId, to: NodeId): void {
    if (!this.#blocked.delete(linkName(from, to))) return;
    for (const connection of [...this.#connections]) {
      if (connection.links(from, to)) connection.releaseHeld(from);
    }
  }

  /** Heals all partitions, removes special link conditions, and cancels planned resets. */
  heal(): void {
    for (const from of this.members) {
      for (const to of this.members) this.unblock(from, to);
    }
    this.#linkConditions.clear();
    for (const connection of this.#connections) connection.cutsNextFrame = false;
  }

  blockedBetween(from: NodeId, to: NodeId): Blocked | undefined {
    return this.#blocked.size === 0 ? undefined : this.#blocked.get(linkName(from, to));
  }

  isPairBlocked(connection: SimConnection): boolean {
    const [one, other] = connection.ends;
    return (
      this.blockedBetween(one.transport.id, other.transport.id) !== undefined ||
      this.blockedBetween(other.transport.id, one.transport.id) !== undefined
    );
  }

  /** Resets the connection of two nodes: frames in flight are lost. */
  reset(one: NodeId, other: NodeId): void {
    for (const connection of this.#connections) {
      if (connection.links(one, other)) this.#closeSoon(connection, resetMicrosMax, 'reset by the network');
    }
  }

  /** Resets the connection of two nodes halfway through the next frame from `one` to `other`. */
  cutNextFrame(one: NodeId, other: NodeId): void {
    for (const connection of this.#connections) {
      if (connection.links(one, other)) connection.cutsNextFrame = true;
    }
  }

  /** A frame was truncated. A partial frame is never delivered, so the receiver sees only the reset. */
  frameCut(connection: SimConnection): void {
    this.framesCut += 1;
    this.#closeSoon(connection, resetMicrosMax, 'reset in the middle of a frame');
  }

  /** Connections that at least one end believes to be open, or that are being made. */
  get connections(): number {
    return this.#connections.size;
  }

  /** Bytes of frames that partitions hold back. */
  get heldBytes(): number {
    let bytes = 0;
    for (const connection of this.#connections) bytes += connection.heldBytes;
    return bytes;
  }

  /** Tries to connect `from` to a peer; false if the peer does not answer. */
  dial(from: SimTransport, to: NodeId): boolean {
    const target = this.#transports.get(to);
    // If both nodes dialled at once, they would have two connections. So the second dialer waits.
    if (target === undefined || !target.isListening || target.isDialling(from.id)) return false;
    if (this.blockedBetween(from.id, to) !== undefined || this.blockedBetween(to, from.id) !== undefined) {
      return false;
    }
    const connection = new SimConnection(this, from, target);
    this.#connections.add(connection);
    connection.establish();
    return true;
  }

  /** Called once both ends of a connection are closed. */
  forget(connection: SimConnection): void {
    this.#connections.delete(connection);
  }

  /** A transport was stopped cleanly, so its peers are told. */
  closed(transport: SimTransport): void {
    if (this.#transports.get(transport.id) === transport) this.#transports.delete(transport.id);
    for (const connection of [...this.#connections]) {
      if (connection.joins(transport)) this.#closeSoon(connection, resetMicrosMax, 'closed by peer');
    }
  }

  /** Tells the narrator and the trace what happened to a frame. */
  tellFrame(what: string, from: NodeId, to: NodeId, frame: Uint8Array): void {
    this.narrator?.tellFrame(what, from, to, frame);
    this.traceLog?.addFrame(what, from, to, frame);
  }

  /** Draws the travel time of a frame. */
  delayMicros(from: NodeId, to: NodeId): number {
    const { delayMicrosMin, delayMicrosMax } = this.link(from, to);
    return this.random.skewed(delayMicrosMin, delayMicrosMax);
  }

  #connectionsOf(id: NodeId, except: SimTransport): SimConnection[] {
    return [...this.#connections].filter((connection) => connection.touches(id) && !connection.joins(except));
  }

  #closeSoon(connection: SimConnection, withinMicros: number, reason: string): void {
    for (const end of connection.ends) {
      this.scheduler.after(1 + this.random.below(withinMicros), () => connection.close(end, reason));
    }
  }

  #closeAfterSilence(connection: SimConnection): void {
    for (const end of connection.ends) {
      const silence = this.random.between(silenceMicros.min, silenceMicros.max);
      this.scheduler.after(silence, () => {
        const isSilent = connection.isAbandoned || this.isPairBlocked(connection);
        if (isSilent) connection.close(end, `no answer for ${Math.round(silence / 1000)} ms`);
      });
    }
  }
}

function linkName(from: NodeId, to: NodeId): string {
  return `${from}>${to}`;
}
