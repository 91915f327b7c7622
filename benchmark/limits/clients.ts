/**
 * The clients of limits.ts. Each request is followed by a read of a marker value, so a client finds the end of a reply by one search,
 * without parsing it.
 */

import { connect, type Socket } from 'node:net';

import { httpRequest, multibulk, type Load } from './loads.ts';

export const marker = { key: 'marker', value: '<the end of a reply>' } as const;

/** How a request ended: with its reply, with a refusal that says why, or with any other error or a closed connection. */
export type Outcome =
  | { readonly kind: 'reply' }
  | { readonly kind: 'refused' | 'failed'; readonly text: string };

/** An error is recognised within this many bytes of the start of a reply. */
const headBytes = 2_048;
const markerBytes = Buffer.from(marker.value);

function send(port: number, load: Load, connection: number, requests: number): Socket {
  const readMarker =
    load.protocol === 'redis' ? multibulk(['GET', marker.key]) : httpRequest(`GET /kv/${marker.key}`);
  const socket = connect(port, '127.0.0.1').on('error', () => undefined);
  socket.write((load.request(connection) + readMarker).repeat(requests), 'latin1');
  return socket;
}

/** Sends pipelined requests, and never reads. The caller destroys the socket. */
export function sendUnread(...request: Parameters<typeof send>): Socket {
  return send(...request).pause();
}

/** Sends pipelined requests on a new connection, and resolves to their outcomes. */
export function sendAndRead(...request: Parameters<typeof send>): Promise<readonly Outcome[]> {
  const [, { protocol }, , requests] = request;
  const socket = send(...request);
  const outcomes: Outcome[] = [];
  let head = '';
  /** The end of the previous chunk, in which a marker may begin. */
  let rest: Buffer = Buffer.alloc(0);
  socket.on('data', (chunk: Buffer) => {
    let bytes = Buffer.concat([rest, chunk]);
    for (let end = bytes.indexOf(markerBytes); end >= 0; end = bytes.indexOf(markerBytes)) {
      outcomes.push(outcomeOf(protocol, head + bytes.toString('latin1', 0, Math.min(end, headBytes))));
      bytes = bytes.subarray(end + markerBytes.length);
      head = '';
    }
    const kept = Math.max(0, bytes.length - markerBytes.length);
    if (head.length < headBytes) head += bytes.toString('latin1', 0, Math.min(kept, headBytes));
    rest = bytes.subarray(kept);
    if (outcomes.length === requests) socket.destroy();
  });
  return new Promise((resolve) =>
    socket.on('close', () => {
      while (outcomes.length < requests)
        outcomes.push({ kind: 'failed', text: `closed after "${head.slice(0, 200)}"` });
      resolve(outcomes);
    }),
  );
}

function outcomeOf(protocol: Load['protocol'], head: string): Outcome {
  const error = protocol === 'redis' ? /(?:^|\r\n)-([A-Z].*)/ : /^HTTP\/1\.1 ([45][^]*)|\{"error":"([^"]*)/;
  const [, ...texts] = error.exec(head) ?? [];
  const text = texts.join('');
  if (text === '') return { kind: 'reply' };
  return {
    kind: /^(?:BUSY |503 [^]*OVERLOADED)/.test(text) ? 'refused' : 'failed',
    text: text.slice(0, 600),
  };
}
