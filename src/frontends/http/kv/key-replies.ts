/** Builds the replies to `/kv` requests, both for last-write-wins keys and for keys with siblings (concurrent values). */

import type { OutgoingHttpHeader } from 'node:http';
import type { Dot } from '../../../core/record/dot.ts';
import type { Version } from '../../../core/record/record.ts';
import type { ReadOutcome, WriteOutcome } from '../../../replica/requests/api/request-outcomes.ts';
import { shownFormOf, shownValueOf, type ReadValue } from '../../values/json-value.ts';
import { entityTagOf, namesVersion } from './entity-tag.ts';
import { errorReplyOf, refuseUndone, silenceDetails } from '../connection/error-reply.ts';
import type { BodyRoom, IncomingBody, KeyExchange } from './key-exchange.ts';
import { versionHeaders } from './key-headers.ts';

/** A cache may keep the value, but must revalidate it by `ETag` before each use. */
export const askBeforeReuse = ['Cache-Control', 'no-cache'] as const;
export const defaultContentType = 'application/octet-stream';

const noGuards: readonly string[] = [];
const asItIsCalled = ['X-Content-Type-Options', 'nosniff'] as const;
const ofNobody = [...asItIsCalled, 'Content-Security-Policy', 'sandbox allow-scripts'] as const;
/** Content types that at least one browser renders as a page. `text/xsl` is XML, and `multipart/x-mixed-replace` may contain any type. */
const pages = /html|xml|xsl|multipart/i;
/** Common types that no browser renders as a page. */
const harmless: ReadonlySet<string> = new Set([defaultContentType, 'text/plain', 'application/json']);

/**
 * Headers that stop a browser from running a stored value as a page in this node's origin. Without them, scripts in the value would run
 * with all the permissions of the user who views it.
 */
function guardsOf(contentType: string): readonly string[] {
  if (harmless.has(contentType)) return noGuards;
  return pages.test(contentType) ? ofNobody : asItIsCalled;
}

/** Replies to a read with the value, or with 304 if the client already has this version. Appends to `headers`. */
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
  // The JSON form gets a weak ETag, because a strong ETag would imply that the body equals the stored bytes.
  headers.push('ETag', isJson ? `W/${tag}` : tag, ...askBeforeReuse);
  if (version.expiresAtMs !== 0) headers.push('X-Expires-At', version.expiresAtMs);
  if (isCollection) headers.push('Vary', 'Accept');
  const storedType = storedTypeOf(version.contentType, isJson);
  if (storedType !== undefined) headers.push('X-Stored-Type', storedType);
  if (shown === undefined) return reply.send(304, headers);
  const { value, contentType } = shown;
  const type = contentType === '' ? defaultContentType : contentType;
  headers.push('Content-Type', type, 'Content-Length', value.length, ...guardsOf(type));
  reply.send(200, headers, reply.method === 'HEAD' ? undefined : value);
}

/**
 * The value of `X-Stored-Type`, which is sent if the reply's Content-Type differs from the stored type. Without this header, a client might
 * read a Redis hash as JSON and write it back as JSON. It might also mistake untyped text for binary data.
 */
export function storedTypeOf(contentType: string, isJson: boolean): string | undefined {
  if (contentType === '') return 'none';
  return isJson ? contentType : undefined;
}

/** Replies to a read that found no value or did not reach its quorum. */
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

/** Replies to a write that threw `error`. `sent` means that the write was already passed to the node, so its outcome is unknown. */
export function refuseWrite(reply: KeyExchange, error: unknown, sent: boolean): void {
  const description = errorReplyOf(error);
  if (sent && description.code !== 'BAD_REQUEST')
    reply.refuse({ ...description, details: { outcome: 'unknown' } });
  else refuseUndone(reply, description);
}

const noBody = new Uint8Array(0);

/**
 * Receives the request body, then calls `write`, which applies the write and replies. Never rejects. `room` is the memory budget for
 * bodies, or undefined if no body is expected.
 */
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
    // The client disconnected before sending the whole body, so nothing is written.
    if (body === undefined) return;
    sent = true;
    await write(body);
  } catch (error) {
    refuseWrite(reply, error, sent);
  } finally {
    incoming?.release();
  }
}
