/** What the Redis frontend needs of a client's socket. TCP and TLS sockets provide it, and so do the simulator's in-memory sockets. */

import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Reservation } from '../../../serving/memory/reservation.ts';

type Addresses = Partial<Pick<Socket, 'remoteAddress' | 'remotePort' | 'localAddress' | 'localPort'>>;

export interface ClientSocket extends Duplex, Addresses {
  setNoDelay?(noDelay: boolean): unknown;
  /** Emits `timeout` after `timeoutMs` without traffic. 0 turns that off. */
  setTimeout(timeoutMs: number): unknown;
}

/** Writes the chunks in one system call, and returns their size. A destroyed socket takes none. */
export function writeChunks(socket: ClientSocket, chunks: readonly Buffer[]): number {
  const [first] = chunks;
  if (first === undefined || socket.destroyed) return 0;
  if (chunks.length === 1) {
    socket.write(first);
    return first.length;
  }
  socket.cork();
  for (const chunk of chunks) socket.write(chunk);
  socket.uncork();
  return chunks.reduce((bytes, { length }) => bytes + length, 0);
}

/** Releases the memory of replies once all writes so far have reached the kernel. */
export function releaseWhenSent(socket: ClientSocket, reservations: readonly Reservation[]): void {
  const release = (): void => {
    for (const reservation of reservations) reservation.release();
  };
  // The callback of an empty write runs after those of all earlier writes.
  if (socket.writableLength === 0 || !socket.writable) release();
  else socket.write('', release);
}
