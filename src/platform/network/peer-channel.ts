/**
 * A channel is a plaintext or TLS connection on which two nodes run their handshake. It consists of a socket, the socket's ready event, and
 * a function that checks whether the other end may claim a given node id.
 */

import { connect, type LookupFunction, type Socket } from 'node:net';
import type { NodeId } from '../../core/config.ts';
import type { PeerEndpoint } from '../../ports/transport.ts';
import { networkLimits } from '../network-limits.ts';
import type { HandshakeRefusal } from '../../protocol/handshake/handshake-codec.ts';

export interface PeerAddress {
  readonly id: NodeId;
  /** A host name or IP address. IPv6 addresses have no brackets. */
  readonly host: string;
  readonly port: number;
  /** The fingerprint of the peer's cluster, if the peer is in another region; see `PeerEndpoint`. */
  readonly founding?: number;
}

/** Splits `host:port`; an IPv6 host is in brackets. */
export function parsePeerAddress({ address, ...peer }: PeerEndpoint): PeerAddress {
  const colonIndex = address.lastIndexOf(':');
  const host = address.slice(0, colonIndex).replace(/^\[(.*)\]$/, '$1');
  return { ...peer, host, port: Number(address.slice(colonIndex + 1)) };
}

export interface PeerChannel {
  /** The socket, which may still be connecting. Nothing has been read from it. */
  readonly socket: Socket;
  /** The event after which this end may send; undefined if it may send immediately. */
  readonly readyEvent: 'secureConnect' | undefined;
  /** Returns a refusal if the other end may not claim node id `id` on this channel. Called after its hello arrives. */
  readonly authorize: (id: NodeId) => HandshakeRefusal | undefined;
}

/** Dials without encryption. */
export function dialPlaintext({ host, port }: PeerAddress, lookup: LookupFunction): PeerChannel {
  const socket = connect({
    host,
    port,
    lookup,
    noDelay: true,
    keepAlive: true,
    keepAliveInitialDelay: networkLimits.keepAliveProbeAfterMs,
  });
  return { socket, readyEvent: undefined, authorize: () => undefined };
}

/** Accepts a peer's connection without encryption. */
export function acceptPlaintext(socket: Socket): PeerChannel {
  return { socket, readyEvent: undefined, authorize: () => undefined };
}
