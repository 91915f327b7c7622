/** Tells the requests of an HTTP connection that their client has left, so that a stalled node drops their writes (`stall-detector.ts`). */

import { setMaxListeners } from 'node:events';
import type { Socket } from 'node:net';

const signals = new WeakMap<Socket, AbortSignal>();

/** A signal that aborts once the client has closed its side of the connection. All requests of the connection share it. */
export function watchDisconnect(socket: Socket): AbortSignal {
  const known = signals.get(socket);
  if (known !== undefined) return known;
  const controller = new AbortController();
  const abort = (): void => controller.abort();
  if (socket.destroyed || socket.readableEnded) abort();
  else socket.once('end', abort).once('close', abort);
  // Each pipelined request listens to the signal.
  setMaxListeners(0, controller.signal);
  signals.set(socket, controller.signal);
  return controller.signal;
}
