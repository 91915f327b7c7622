/**
 * Checks the framing of every request before its path is looked at.
 *
 * A proxy in front may parse an ambiguous request differently from this server (request smuggling; RFC 9112, §3.2 and §6.1).
 * The parser of `node:http` refuses a `Content-Length` beside a `Transfer-Encoding`, and bare line feeds. It
 * accepts two `Host` headers, a `Host` without a valid name, codings stacked under `chunked`, and chunks from
 * HTTP/1.0, so these are refused here. The connection is closed after such a request.
 */

import type { IncomingMessage } from 'node:http';
import type { ErrorReply } from './error-reply.ts';

// RFC 3986, §3.2.2 and §3.2.3. A client that has no name for the server sends an empty host.
const hostAndPort = /^(?:\[[\w:.~!$&'()*+,;=%-]+\]|[\w.~!$&'()*+,;=%-]*)(?::\d*)?$/;

/** Whether a `Host` header names a host, with or without a port. */
export function isHost(text: string): boolean {
  return hostAndPort.test(text);
}

/** The reason to distrust the connection after this request; undefined if the framing is valid. */
export function framingFault(request: IncomingMessage): ErrorReply | undefined {
  const hosts = countHosts(request.rawHeaders);
  if (hosts > 1) return { code: 'BAD_REQUEST', message: 'more than one Host header' };
  const modern = request.httpVersionMajor === 1 && request.httpVersionMinor === 1;
  if (hosts === 0 && modern) return { code: 'BAD_REQUEST', message: 'missing Host header' };
  if (!isHost(request.headers.host ?? ''))
    return { code: 'BAD_REQUEST', message: 'the Host header names no host' };
  const coding = request.headers['transfer-encoding'];
  if (coding === undefined) return undefined;
  if (!modern) return { code: 'BAD_REQUEST', message: 'Transfer-Encoding needs HTTP/1.1' };
  if (coding.toLowerCase() !== 'chunked') {
    return { code: 'NOT_SUPPORTED', message: 'the only transfer coding understood is "chunked"' };
  }
  return undefined;
}

function countHosts(rawHeaders: readonly string[]): number {
  let hosts = 0;
  for (let index = 0; index < rawHeaders.length; index += 2) {
    const name = rawHeaders[index];
    if (name !== undefined && name.length === 4 && name.toLowerCase() === 'host') hosts++;
  }
  return hosts;
}
