/** Answers to requests for a key, the same for plain keys and for those that keep siblings. */

import type { OutgoingHttpHeader } from 'node:http';
import type { Dot } from '../../core/record/dot.ts';
import type { Version } from '../../core/record/record.ts';
import type { ReadOutcome, WriteOutcome } from '../../replica/requests/request-outcomes.ts';
import { shownFormOf, shownValueOf, type ReadValue } from '../values/json-value.ts';
import { entityTagOf, namesVersion } from './entity-tag.ts';
import { errorReplyOf, refuseUndone, silenceDetails, type ErrorReply } from './error-reply.ts';
import type { BodyRoom, IncomingBody, KeyExchange } from './key-exchange.ts';
import { versionHeaders } from './key-headers.ts';

/** A cache may keep the value, but must revalidate it by `ETag` before each use. */
export const askBeforeReuse = ['Cache-Control', 'no-cache'] as const;
export const defaultContentType = 'application/octet-stream';
export const clientsNotReading: ErrorReply = {
  code: 'OVERLOADED',
  message: 'clients of this node have not taken the replies that are queued for them',
};

const noGuards: readonly string[] = [];
const asItIsCalled = ['X-Content-Type-Options', 'nosniff'] as const;
const ofNobody = [...asItIsCalled, 'Content-Security-Policy', 'sandbox allow-scripts'] as const;
/** Types of which some browser makes a page: `text/xsl` is XML, and `multipart/x-mixed-replace` may have any part. */
const pages = /html|xml|xsl|multipart/i;
/** Usual types that no browser takes for a page. */
const harmless: ReadonlySet<string> = new Set([defaultContentType, 'text/plain', 'application/json']);

/**
 * Keeps a browser that opens a value from running it as a page of this node: that page could do whatever its
 * reader may do here.
 */
function guardsOf(contentType: string): readonly string[] {
  if (harmless.has(contentType)) return noGuards;
  return pages.test(contentType) ? ofNobody : asItIsCalled;
}

/** Answers a read with the value, or with 304 if the client has it. `headers` is a list of the caller's own. */
export function sendValue(
  reply: KeyExchange,
  version: Pick<Version, 'dot' | 'expiresAtMs'> & ReadValue,
  headers: OutgoingHttpHeader[],
  isNamed: (tags: string) => boolean = (tags) => namesVersion(tags, version.dot),
): void {
  const { accept, 'if-none-match': known } = reply.requestHeaders;
  const isKnown = known !== undefined && isNamed(known);
  const shown = isKnown ? undefined : shownValueOf(version, accept);
  const { isCollection, isJson } = shown ?? shownFormOf(version.contentType, accept);
  const tag = entityTagOf(version.dot);
  // A strong tag would promise the bytes that were stored.
  headers.push('ETag', isJson ? `W/${tag}` : tag, ...askBeforeReuse);
  if (version.expiresAtMs !== 0) headers.push('X-Expires-At', version.expiresAtMs);
  if (isCollection) headers.push('Vary', 'Accept');
  const storedType = storedTypeOf(version.contentType, isJson);
  if (storedType !== undefined) headers.push('X-Stored-Type', storedType);
  if (shown === undefined) return reply.send(304, headers);
  const { value, contentType } = shown;
  if (!reply.mayQueue(value.length)) return reply.sendError(clientsNotReading);
  const type = contentType === '' ? defaultContentType : contentType;
  headers.push('Content-Type', type, 'Content-Length', value.length, ...guardsOf(type));
  reply.send(200, headers, reply.method === 'HEAD' ? undefined : value);
}

/**
 * The type under which a value is stored, where the one that it is shown with doesn't tell: a program must not replace a
 * hash by JSON unawares, or take text for bytes.
 */
export function storedTypeOf(contentType: string, isJson: boolean): string | undefined {
  if (contentType === '') return 'none';
  return isJson ? contentType : undefined;
}

/** Answers a read that has no value to show. */
export function sendNoValue(
  reply: KeyExchange,
  outcome: Omit<Missing, 'digest'> | Unavailable,
  deleted?: Dot,
): void {
  const { answered, required } = outcome;
  const { code, message } = outcome.kind === 'missing' ? notFound : outcome;
  reply.sendError({ code, message, details: { answered, required } }, versionHeaders(deleted, outcome));
}

type Missing = Extract<ReadOutcome, { readonly kind: 'missing' }>;
type Unavailable = Extract<ReadOutcome, { readonly kind: 'unavailable' }>;
const notFound = { code: 'NOT_FOUND', message: 'not found' } as const;

export function sendWritten(
  reply: KeyExchange,
  outcome: WriteOutcome,
  further?: readonly OutgoingHttpHeader[],
): void {
  if (outcome.kind === 'refused') {
    const { code, message } = outcome;
    return reply.sendError({ code, message, details: { outcome: 'not-applied' } });
  }
  const headers = versionHeaders(outcome.dot, outcome);
  if (further !== undefined) headers.push(...further);
  if (outcome.kind === 'stored') return reply.send(204, headers);
  const { code, message, acknowledged, required, silence } = outcome;
  const details = { outcome: 'unknown', acknowledged, required, ...silenceDetails(silence) } as const;
  reply.sendError({ code, message, details }, headers);
}

/** `sent` means that the node was asked to write, so the extent of the write is unknown. */
export function refuseWrite(reply: KeyExchange, error: unknown, sent: boolean): void {
  const description = errorReplyOf(error);
  if (sent && description.code !== 'BAD_REQUEST')
    reply.refuse({ ...description, details: { outcome: 'unknown' } });
  else refuseUndone(reply, description);
}

const noBody = new Uint8Array(0);

/** Receives the body of a write, if it has `room` for one, and has `write` carry it out and answer. Never rejects. */
export async function answerWrite(
  reply: KeyExchange,
  room: BodyRoom | undefined,
  write: (body: Uint8Array) => Promise<void>,
): Promise<void> {
  let incoming: IncomingBody | undefined;
  let sent = false;
  try {
    if (room !== undefined && reply.wholeBody === undefined)
      incoming = reply.receiveBody(room.load, room.bodyLimits);
    const body = incoming === undefined ? (reply.wholeBody ?? noBody) : await incoming.read();
    // A client that went away in the middle of its body has written nothing.
    if (body === undefined) return;
    sent = true;
    await write(body);
  } catch (error) {
    refuseWrite(reply, error, sent);
  } finally {
    incoming?.release();
  }
}
