/**
 * A channel is a plain or TLS connection on which two nodes run their handshake. It consists of a socket, the event that signals that
 * the socket is ready, and a check of whether the other end may claim a given node id.
 */

import { connect, type Socket } from 'node:net';
import type { NodeId } from '../../core/config.ts';
import type { PeerPlace } from '../../ports/transport.ts';
import { networkLimits } from '../network-limits.ts';
import type { HandshakeRefusal } from './handshake-codec.ts';

export interface PeerAddress {
  readonly id: NodeId;
  /** A name or an IP address, IPv6 without brackets. */
  readonly host: string;
  readonly port: number;
  /** See `PeerPlace`. */
  readonly founding?: number;
}

/** Splits `host:port`; an IPv6 host is in brackets. */
export function peerAddressOf({ address, ...peer }: PeerPlace): PeerAddress {
  const at = address.lastIndexOf(':');
  const host = address.slice(0, at).replace(/^\[(.*)\]$/, '$1');
  return { ...peer, host, port: Number(address.slice(at + 1)) };
}

export interface PeerChannel {
  /** Connecting or connected; nothing has been read from it. */
  readonly socket: Socket;
  /** The event after which this end may send; undefined if it may send immediately. */
  readonly readyEvent: 'secureConnect' | undefined;
  /** The reason to distrust this node id on this channel, if any. Called after the other end has sent its hello. */
  readonly judge: (id: NodeId) => HandshakeRefusal | undefined;
}

/** Dials without encryption. */
export function dialPlainly({ host, port }: PeerAddress): PeerChannel {
  const socket = connect({
    host,
    port,
    noDelay: true,
    keepAlive: true,
    keepAliveInitialDelay: networkLimits.keepAliveProbeAfterMs,
  });
  return { socket, readyEvent: undefined, judge: () => undefined };
}

/** Accepts a peer's connection without encryption. */
export function acceptPlainly(socket: Socket): PeerChannel {
  return { socket, readyEvent: undefined, judge: () => undefined };
}
