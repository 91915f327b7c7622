/** Refuses clients that connect without TLS or without a valid certificate, with an error in their own protocol. */

import type { Socket } from 'node:net';
import { lingeringClose } from '../http/connection/client-connection.ts';
import type { ErrorReply } from '../http/connection/error-reply.ts';
import { clientLimits } from '../client-limits.ts';
import { startsRedis } from '../redis/redis-server.ts';

interface PlainProtocol {
  readonly claims: (firstByte: number, firstBytes: Uint8Array) => boolean | undefined;
  readonly accept: (socket: Socket) => void;
}

/** Redis and HTTP handlers that refuse a client without TLS. */
export const plainRefusals = refusals({
  code: 'TLS_REQUIRED',
  message: 'this node speaks TLS only: connect with https:// or rediss://',
});

/** Redis and HTTP handlers that refuse a client without a valid certificate. */
export function certificateRefusals(reason: string): readonly PlainProtocol[] {
  return refusals({
    code: 'CERTIFICATE_REFUSED',
    message: `this node requires a client certificate: ${reason}`,
  });
}

function refusals(error: ErrorReply): readonly PlainProtocol[] {
  return [
    { claims: (_, firstBytes) => startsRedis(firstBytes), accept: refusingWith(`-ERR ${error.message}\r\n`) },
    { claims: () => true, accept: refusingWith(error) },
  ];
}

function refusingWith(answer: ErrorReply | string): PlainProtocol['accept'] {
  return (socket) => {
    socket.on('error', () => socket.destroy());
    lingeringClose(socket, answer, clientLimits.httpLingerMs);
  };
}
