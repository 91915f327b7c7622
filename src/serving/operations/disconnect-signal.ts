/** Tells the requests of an HTTP connection that their client has left (node/requests/admission/departed-clients.ts). */

import { setMaxListeners } from 'node:events';
import type { Socket } from 'node:net';
import type { ClientPresence } from '../../node/requests/admission/departed-clients.ts';

const signals = new WeakMap<Socket | ClientPresence, AbortSignal>();

/** A signal that aborts once the client has closed its side of the connection. All requests of the connection share it. */
export function watchDisconnect(socket: Socket): AbortSignal {
  return signals.get(socket) ?? createSignal(socket, undefined);
}

/** Like `watchDisconnect`, but the signal does not abort for a client that has left at once. */
export function watchGiveUp(socket: Socket, presence: ClientPresence): AbortSignal {
  return signals.get(presence) ?? createSignal(socket, presence);
}

function createSignal(socket: Socket, presence: ClientPresence | undefined): AbortSignal {
  const controller = new AbortController();
  const abort = (): void => controller.abort();
  const onLeft = (): void => (presence === undefined ? abort() : presence.whenGivenUp(abort));
  if (socket.destroyed || socket.readableEnded) onLeft();
  else socket.once('end', onLeft).once('close', onLeft);
  // Each pipelined request listens to the signal.
  setMaxListeners(0, controller.signal);
  signals.set(presence ?? socket, controller.signal);
  return controller.signal;
}
