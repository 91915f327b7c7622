/**
 * One port for several protocols: the first bytes of a connection identify its protocol.
 *
 * Connections between nodes start with a zero byte, Redis requests with `*` or the name of a command. Any other connection goes to the last
 * protocol of the list, HTTP. The inspected bytes are put back, so the protocol reads the connection from the first byte.
 *
 * A connection whose first bytes stay ambiguous for too long is closed. A connection that has sent nothing stays open, since clients
 * connect in advance. At the connection limit, idle connections are closed to make room for new ones.
 */

import { createServer, type Server, type Socket } from 'node:net';
import type { Server as HttpServer } from 'node:http';
import { StoreError } from '../../core/errors.ts';
import { limits } from '../../core/limits.ts';
import { networkLimits } from '../network-limits.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import { describeSocketError } from './socket-error.ts';

export interface PortProtocol {
  /**
   * Whether a connection with these first bytes speaks this protocol; undefined if more bytes are needed, at most
   * `limits.firstBytesMax`. The first protocol that claims a connection gets it.
   */
  readonly claims: (firstByte: number, firstBytes: Uint8Array) => boolean | undefined;
  /**
   * Takes over an unread connection. It must attach its listeners before it returns, handle `end` (the socket stays open for
   * writing after it), and finally close the connection.
   */
  readonly accept: (socket: Socket) => void;
  /** Set if `accept` reads the socket directly rather than through `data` events. The socket then stays paused, so no bytes are lost. */
  readonly acceptsPaused?: true;
  /** Closes idle connections because the node has too many; false if there are none. */
  readonly closeIdle?: () => boolean;
}

export interface SharedPortOptions {
  /** Address to bind; empty for all. IPv6 without brackets. */
  readonly host: string;
  /** 0 for any free port. */
  readonly port: number;
  /** Whether other processes with this option may listen on the port too. Each gets some of the connections. */
  readonly reusePort?: boolean;
  readonly protocols: readonly PortProtocol[];
  readonly clock: Clock;
  readonly observer: Observer;
  /** `networkLimits.firstBytesTimeoutMs` by default. */
  readonly firstBytesTimeoutMs?: number;
  /**
   * `networkLimits.connectionsMax` by default. Beyond it a new connection replaces
   * an idle one, or is closed at once.
   */
  readonly connectionsMax?: number;
}

export class SharedPort {
  readonly #options: SharedPortOptions;
  readonly #server: Server;
  /** Connections whose protocol is still unknown, the oldest first. */
  readonly #undecided = new Set<Socket>();
  #connections = 0;

  constructor(options: SharedPortOptions) {
    this.#options = options;
    this.#server = createServer({
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: networkLimits.tcpKeepAliveMs,
    });
    this.#server.on('connection', (socket) => this.#onConnection(socket));
  }

  get connections(): number {
    return this.#connections;
  }

  /** Starts to accept connections, and resolves to the port. Throws `CONFIG_INVALID` if the address can't be bound. */
  async listen(): Promise<number> {
    const { host, port, reusePort = false } = this.#options;
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', (cause) => {
        const what = `cannot listen on ${host === '' ? '*' : host} port ${port}: ${describeSocketError(cause)}`;
        const whatToDo = 'stop the process that uses it, or give this node another address';
        reject(new StoreError('CONFIG_INVALID', `${what}; ${whatToDo}`, { cause, retryable: true }));
      });
      const backlog = networkLimits.connectionsBacklogMax;
      this.#server.listen({ port, reusePort, backlog, ...hostToBind(host) }, resolve);
    });
    const address = this.#server.address();
    return typeof address === 'object' && address !== null ? address.port : port;
  }

  /** Stops accepting connections. Each protocol closes the connections that it has accepted. */
  close(): void {
    this.#server.close();
    for (const socket of this.#undecided) socket.destroy();
  }

  #onConnection(socket: Socket): void {
    const { observer, protocols, connectionsMax = networkLimits.connectionsMax } = this.#options;
    if (this.#connections >= connectionsMax && !this.#makeRoom()) {
      observer.count('connections.dropped');
      socket.destroy();
      return;
    }
    this.#connections++;
    socket.once('close', () => this.#connections--);
    this.decide(socket, protocols);
  }

  /**
   * Detects the protocol of an unread connection, and hands the connection to that protocol. It runs for every accepted connection,
   * and again for the decrypted stream of a TLS client.
   */
  decide(socket: Socket, protocols: readonly PortProtocol[]): void {
    const { clock, firstBytesTimeoutMs = networkLimits.firstBytesTimeoutMs } = this.#options;
    let cancelTimer: CancelTimer | undefined;
    let seen: Buffer | undefined;
    this.#undecided.add(socket);
    const decide = (): void => {
      cancelTimer?.();
      this.#undecided.delete(socket);
      socket.off('data', onData).off('end', onEnd).off('error', onError).off('close', decide);
    };
    const onData = (chunk: Buffer): void => {
      seen = seen === undefined ? chunk : Buffer.concat([seen, chunk]);
      const protocol = protocolOf(protocols, seen);
      if (protocol === 'undecided') {
        cancelTimer ??= clock.startTimer(firstBytesTimeoutMs, () => socket.destroy());
        return;
      }
      decide();
      socket.pause();
      socket.unshift(seen);
      if (protocol === undefined) {
        socket.destroy();
        return;
      }
      protocol.accept(socket);
      if (protocol.acceptsPaused !== true) socket.resume();
    };
    const onEnd = (): void => void socket.destroy();
    const onError = (): void => void socket.destroy();
    socket.on('data', onData).on('end', onEnd).on('error', onError).on('close', decide);
  }

  /** Closes an idle connection to make space for a new one; false if all are in use. */
  #makeRoom(): boolean {
    const [oldest] = this.#undecided;
    if (oldest !== undefined) {
      this.#undecided.delete(oldest);
      oldest.destroy();
    } else if (!this.#options.protocols.some(({ closeIdle }) => closeIdle?.())) {
      return false;
    }
    this.#options.observer.count('connections.closed_idle');
    return true;
  }
}

/**
 * The host for `listen`, which binds a single address. Some systems prefer the IPv6 address of `localhost`, where clients of
 * 127.0.0.1 would find no server.
 */
export function hostToBind(host: string): { readonly host?: string } {
  if (host === '') return {};
  return { host: host === 'localhost' ? '127.0.0.1' : host };
}

/** The protocol of a connection that starts with these bytes; `undecided` while a protocol needs more of them. */
function protocolOf(
  protocols: readonly PortProtocol[],
  firstBytes: Uint8Array,
): PortProtocol | 'undecided' | undefined {
  for (const protocol of protocols) {
    const claimed = protocol.claims(firstBytes[0] ?? 0, firstBytes);
    if (claimed === true) return protocol;
    if (claimed === undefined && firstBytes.length < limits.firstBytesMax) return 'undecided';
  }
  return protocols.at(-1);
}

/**
 * HTTP as one of the protocols. It claims every connection, so it comes last.
 *
 * `server` must not listen itself; `listening` is emitted here to start its timeout checks for slow requests. The caller closes the
 * server.
 */
export function httpProtocol(
  server: HttpServer,
  frontend: Pick<PortProtocol, 'accept' | 'closeIdle'> = {
    accept: (socket) => void server.emit('connection', socket),
  },
): PortProtocol {
  server.emit('listening');
  const { accept, closeIdle = () => false } = frontend;
  return { claims: () => true, accept, closeIdle };
}

const systemsReusingPorts: readonly NodeJS.Platform[] = ['linux', 'freebsd', 'aix', 'sunos'];

/**
 * Whether several processes may listen on one port (`SO_REUSEPORT`, Linux 3.9): the kernel gives each
 * its own queue, and picks one by a hash of the connection's addresses.
 *
 * macOS and Windows have similar options, but give all connections to one of the processes. Node supports it since 22.12.
 */
export function canReusePort(platform: NodeJS.Platform, nodeVersion: string): boolean {
  const [major = 0, minor = 0] = nodeVersion.split('.').map(Number);
  return systemsReusingPorts.includes(platform) && (major > 22 || (major === 22 && minor >= 12));
}
