/** The ways in which a write fails on the network, each with a server that fails so. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { duplexPair, type Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';

import { repositoryRoot } from '../run-command.ts';
import { lanAddress } from './private-network.ts';

export interface NetworkFault {
  /** `handshake` is before the request too, but only Deno's error proves that. */
  readonly stage: 'before' | 'handshake' | 'after';
  /** The scheme and host of the URL. */
  readonly origin: string;
  /** The server's certificate, in test/fixtures. */
  readonly certificate?: string;
  /** What the server does when a write arrives, or in stage `handshake` any data. With no certificate either, nothing listens. */
  readonly fail?: (socket: Socket, server: Server) => unknown;
}

/** The lines of /etc/hosts. The certificates are for `n1`. */
export const hosts = [`${lanAddress} n1 other twice`, '10.9.0.2 twice'];
export const trustedCa = join(repositoryRoot, 'test/fixtures/client-tls/ca.crt');

export const networkFaults = {
  'a name that is gone': { stage: 'before', origin: 'http://gone.test' },
  'a refused connection': { stage: 'before', origin: 'http://n1' },
  'two refused addresses': { stage: 'before', origin: 'http://twice' },
  'no route': { stage: 'before', origin: 'http://10.8.0.1' },
  'an expired certificate': { stage: 'before', origin: 'https://n1', certificate: 'client-tls/expired' },
  'a certificate for another name': {
    stage: 'before',
    origin: 'https://other',
    certificate: 'client-tls/node',
  },
  'an untrusted issuer': { stage: 'before', origin: 'https://n1', certificate: 'peer-tls/n1' },
  'a reset in the handshake': { stage: 'handshake', origin: 'https://n1', fail: reset },
  'plain text in the handshake': { stage: 'handshake', origin: 'https://n1', fail: replyInPlainText },
  'a reset': { stage: 'after', origin: 'http://n1', fail: reset },
  'a closed connection': { stage: 'after', origin: 'http://n1', fail: (socket) => socket.end() },
  'a node that dies, and refuses the next connection': {
    stage: 'after',
    origin: 'http://n1',
    fail: (socket, server) => [server.close(), reset(socket)],
  },
  'plain text in a TLS connection': {
    stage: 'after',
    origin: 'https://n1',
    certificate: 'client-tls/node',
    fail: replyInPlainText,
  },
  silence: { stage: 'after', origin: 'http://n1', fail: () => undefined },
} as const satisfies Record<string, NetworkFault>;

export interface FaultyServer {
  readonly url: string;
  /** How many writes the server has read. */
  readonly countWrites: () => number;
}

let nextUnusedPort = 10_000;

/** Starts a server that answers each `GET` with 200, and fails on writes. */
export async function startFaultyServer({
  stage,
  origin,
  certificate,
  fail,
}: NetworkFault): Promise<FaultyServer> {
  if (certificate === undefined && fail === undefined)
    return { url: `${origin}:${nextUnusedPort++}`, countWrites: () => 0 };
  let writeCount = 0;
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    const stream = certificate === undefined ? socket : decrypt(socket, certificate);
    stream.on('data', (data: Buffer) => {
      const text = data.toString('latin1');
      const isWrite = /^(?:PUT|POST|DELETE) \//.test(text);
      if (isWrite) writeCount++;
      if (isWrite || stage === 'handshake') fail?.(socket, server);
      else if (text.startsWith('GET /')) stream.write('HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n');
    });
  });
  return { url: `${origin}:${await listen(server)}`, countWrites: () => writeCount };
}

/** Listens on the address that is not loopback, and returns the port. */
export async function listen(server: Server): Promise<number> {
  await once(server.listen(0, lanAddress), 'listening');
  return (server.address() as AddressInfo).port;
}

/** Terminates TLS behind a pair of streams, so that `socket` itself can still be written to. */
function decrypt(socket: Socket, certificate: string): Duplex {
  const read = (ending: string): Buffer =>
    readFileSync(join(repositoryRoot, 'test/fixtures', certificate + ending));
  const [outer, inner] = duplexPair();
  socket.pipe(outer.on('error', () => undefined)).pipe(socket);
  return new TLSSocket(inner, { isServer: true, cert: read('.crt'), key: read('.key') }).on(
    'error',
    () => undefined,
  );
}

function reset(socket: Socket): void {
  socket.resetAndDestroy();
}

function replyInPlainText(socket: Socket): void {
  socket.end('HTTP/1.1 400 Bad Request\r\n\r\n');
}
