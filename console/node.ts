/** HTTP client for the node that serves the console. URLs are relative, since a proxy may serve the node under a path prefix. */

import { bytesOf, nameOf } from './key-names.ts';

/**
 * The request timeout, which is long enough for a busy node. The console's alarm banner (trouble.ts) reports an unreachable node much
 * sooner.
 */
const timeoutMs = 30_000;
/** The maximum number of commands in one request. */
const commandsMax = 1_000;

/** The node replied with an error. */
export class Refusal extends Error {
  readonly status: number;
  readonly code: string;

  constructor(status: number, code: string, message: string) {
    super(message);
    this.status = status;
    this.code = code;
  }
}

/** No reply arrived. The request may still have taken effect. */
export class Absence extends Error {}

/** One argument of a command. Binary data is sent as base64. */
export type Word = string | number | { readonly base64: string };
export type Reply =
  | string
  | number
  | null
  | { readonly base64: string }
  | { readonly error: string }
  | readonly Reply[];

/** Sends a request. Throws `Refusal`, `Absence`, or an `AbortError` if the caller aborts. */
export async function send(path: string, init: RequestInit = {}): Promise<Response> {
  const signal = init.signal ?? AbortSignal.timeout(timeoutMs);
  let reply: Response;
  try {
    reply = await fetch(path, { cache: 'no-store', ...init, signal });
  } catch (error) {
    if (error instanceof DOMException && error.name === 'AbortError') throw error;
    throw new Absence('The node is not responding.');
  }
  if (reply.ok || reply.status === 300) return reply;
  throw await refusalOf(reply);
}

async function refusalOf(reply: Response): Promise<Refusal> {
  const text = (await reply.text()).trim();
  if (reply.headers.get('content-type')?.includes('json') !== true)
    return new Refusal(reply.status, '', text);
  const { code = '', message = text } = JSON.parse(text) as { code?: string; message?: string };
  return new Refusal(reply.status, code, message);
}

export async function ask<Page>(path: string, init?: RequestInit): Promise<Page> {
  return (await (await send(path, init)).json()) as Page;
}

export async function post<Page>(path: string, body: object, signal?: AbortSignal): Promise<Page> {
  const headers = { 'Content-Type': 'application/json', Accept: 'application/json' };
  return await ask<Page>(path, {
    method: 'POST',
    headers,
    body: JSON.stringify(body),
    ...(signal && { signal }),
  });
}

/** Runs Redis commands in order. Error replies are returned, not thrown. */
export async function runAll(
  commands: readonly (readonly Word[])[],
  signal?: AbortSignal,
): Promise<readonly Reply[]> {
  const replies: Reply[] = [];
  for (let first = 0; first < commands.length; first += commandsMax) {
    const body = { commands: commands.slice(first, first + commandsMax) };
    replies.push(...(await post<{ replies: readonly Reply[] }>('commands', body, signal)).replies);
  }
  return replies;
}

/** Runs one command. Throws on an error reply. */
export async function run(...words: readonly Word[]): Promise<Reply> {
  const [reply = null] = await runAll([words]);
  return checked(reply);
}

/** Returns the reply, or throws if it is an error. */
export function checked(reply: Reply): Exclude<Reply, { readonly error: string }> {
  if (isError(reply)) throw new Refusal(400, reply.error.split(' ', 1)[0] ?? '', reply.error);
  return reply;
}

export function isError(reply: Reply | undefined): reply is { readonly error: string } {
  return typeof reply === 'object' && reply !== null && 'error' in reply;
}

/** The items of an array reply; empty for any other reply. */
export function listOf(reply: Reply | undefined): readonly Reply[] {
  return Array.isArray(reply) ? (reply as readonly Reply[]) : [];
}

/** Converts a reply to the text that the user sees and edits. */
export function textOf(reply: Reply | undefined): string {
  if (reply === null || reply === undefined) return '';
  // Text that itself starts with `base64:` must be encoded too. Otherwise, the console would decode the text when saving, and store
  // different bytes.
  if (typeof reply !== 'object')
    return String(reply).startsWith('base64:') ? nameOf({ key: String(reply) }) : String(reply);
  return 'base64' in reply ? `base64:${reply.base64}` : JSON.stringify(reply);
}

/** Converts a reply of alternating names and values to an object. */
export function fieldsOf(reply: Reply | undefined): Readonly<Record<string, Reply>> {
  const items = listOf(reply);
  const fields: Record<string, Reply> = {};
  for (let at = 0; at < items.length; at += 2) fields[textOf(items[at])] = items[at + 1] ?? null;
  return fields;
}

/** Converts a name that the user typed to a command argument. */
export function wordOf(name: string): Word {
  if (!name.startsWith('base64:')) return name;
  return { base64: btoa(Array.from(bytesOf(name), (byte) => String.fromCharCode(byte)).join('')) };
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
