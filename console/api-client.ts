/** HTTP client for the node that serves the console. URLs are relative, since a proxy may serve the node under a path prefix. */

import { fromBase64, isBinary, toBase64 } from './key-names.ts';
import { session } from './session.ts';

/**
 * The request timeout, which is long enough for a busy node. The console's alarm banner (incident.ts) reports an unreachable node much
 * sooner.
 */
const timeoutMs = 30_000;
/** The maximum number of commands in one request. */
const commandsMax = 1_000;

/** The node replied with an error. */
export class ApiError extends Error {
  readonly status: number;
  readonly code: string;
  /** Whether the request may have taken effect, if it was a write. */
  readonly isOutcomeUnknown: boolean;

  constructor(status: number, code: string, message: string, outcome?: string) {
    super(message);
    this.status = status;
    this.code = code;
    // An error without a code comes from a proxy.
    this.isOutcomeUnknown = outcome === 'unknown' || code === 'UNKNOWN' || (code === '' && status >= 500);
  }
}

/** The node wants a login, or refuses the one that was sent. */
export class LoginError extends ApiError {}

/** No reply arrived. The request may still have taken effect. */
export class UnreachableError extends Error {}

/** One argument of a command. A string may stand for binary data (key-names.ts). */
export type Arg = string | number;
export type Reply =
  | string
  | number
  | null
  | { readonly base64: string }
  | { readonly error: string }
  | readonly Reply[];

/** Sends a request. Throws `ApiError`, `UnreachableError`, or an `AbortError` if the caller aborts. */
export async function send(path: string, init: RequestInit = {}): Promise<Response> {
  const signal = init.signal ?? AbortSignal.timeout(timeoutMs);
  const headers = new Headers(init.headers);
  // The nodes leave requests with this name out of their traffic statistics.
  headers.set('X-Client-Name', 'console');
  const { authorization } = session.value;
  if (authorization !== undefined && !headers.has('Authorization'))
    headers.set('Authorization', authorization);
  let reply: Response;
  try {
    reply = await fetch(toUrl(path), { cache: 'no-store', ...init, headers, signal });
  } catch (error) {
    if (error instanceof DOMException && error.name === 'AbortError') throw error;
    throw new UnreachableError('The node is not responding.');
  }
  if (reply.ok || reply.status === 300) return reply;
  throw await parseApiError(reply);
}

/** Absent in tests that run without a browser. */
declare const location: { readonly origin: string; readonly pathname: string } | undefined;

/** Resolves a relative path. `fetch` cannot do so itself if the page's URL has a user name. */
export function toUrl(path: string): string {
  return typeof location === 'undefined' ? path : new URL(path, location.origin + location.pathname).href;
}

async function parseApiError(reply: Response): Promise<ApiError> {
  const text = (await reply.text()).trim();
  const Failure = reply.headers.has('www-authenticate') ? LoginError : ApiError;
  if (reply.headers.get('content-type')?.includes('json') !== true)
    return new Failure(reply.status, '', text);
  const { code = '', message = text, outcome } = JSON.parse(text) as Partial<Record<string, string>>;
  return new Failure(reply.status, code, message, outcome);
}

export async function fetchJson<Page>(path: string, init?: RequestInit): Promise<Page> {
  return (await (await send(path, init)).json()) as Page;
}

export async function post<Page>(path: string, body: object, signal?: AbortSignal): Promise<Page> {
  const headers = { 'Content-Type': 'application/json', Accept: 'application/json' };
  return await fetchJson<Page>(path, {
    method: 'POST',
    headers,
    body: JSON.stringify(body),
    ...(signal && { signal }),
  });
}

/** Runs Redis commands in order. Error replies are returned, not thrown. */
export async function runAll(
  commands: readonly (readonly Arg[])[],
  signal?: AbortSignal,
): Promise<readonly Reply[]> {
  const replies: Reply[] = [];
  for (let first = 0; first < commands.length; first += commandsMax) {
    const body = { commands: commands.slice(first, first + commandsMax).map((args) => args.map(encodeArg)) };
    replies.push(...(await post<{ replies: readonly Reply[] }>('commands', body, signal)).replies);
  }
  return replies;
}

function encodeArg(arg: Arg): Arg | { readonly base64: string } {
  return typeof arg === 'string' && isBinary(arg) ? { base64: toBase64(arg) } : arg;
}

/** Runs reads. Throws on an error reply, so that no failure passes for an empty result. A key of another type reads as nil. */
export async function readAll(commands: readonly (readonly Arg[])[]): Promise<readonly Reply[]> {
  return (await runAll(commands)).map((reply) =>
    isError(reply) && reply.error.startsWith('WRONGTYPE') ? null : throwIfError(reply),
  );
}

/** Runs one command. Throws on an error reply. */
export async function run(...args: readonly Arg[]): Promise<Reply> {
  const [reply = null] = await runAll([args]);
  return throwIfError(reply);
}

/** Returns the reply, or throws if it is an error. */
export function throwIfError(reply: Reply): Exclude<Reply, { readonly error: string }> {
  if (!isError(reply)) return reply;
  const [, code = '', message = reply.error] = /^([A-Z_]+) (.*)$/s.exec(reply.error) ?? [];
  throw new ApiError(400, code, message);
}

export function isError(reply: Reply | undefined): reply is { readonly error: string } {
  return typeof reply === 'object' && reply !== null && 'error' in reply;
}

/** The items of an array reply; empty for any other reply. */
export function toList(reply: Reply | undefined): readonly Reply[] {
  return Array.isArray(reply) ? (reply as readonly Reply[]) : [];
}

/** Converts a reply to the text that the user sees and edits. */
export function toText(reply: Reply | undefined): string {
  if (reply === null || reply === undefined) return '';
  if (typeof reply !== 'object') return String(reply);
  return 'base64' in reply ? fromBase64(reply.base64) : JSON.stringify(reply);
}

/** Converts a reply of alternating names and values to an object. */
export function toFields(reply: Reply | undefined): Readonly<Record<string, Reply>> {
  const items = toList(reply);
  const fields: Record<string, Reply> = {};
  for (let at = 0; at < items.length; at += 2) fields[toText(items[at])] = items[at + 1] ?? null;
  return fields;
}

/** Whether a write that has failed with this error may have taken effect. */
export function isOutcomeUnknown(error: unknown): boolean {
  return error instanceof UnreachableError || (error instanceof ApiError && error.isOutcomeUnknown);
}

export function errorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
