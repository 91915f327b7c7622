/**
 * Every save of an editor. A save is one atomic write of the value and the key's expiry. It compares all that it replaces with what the user
 * saw, and on any difference it changes nothing.
 *
 * A string is compared by its version. A collection is compared element by element, so that a hot key can be edited.
 */

import type { KeyInfoPage } from '../src/api/console-schemas.ts';
import { ApiError, post, run, send, toList, toText } from './api-client.ts';
import type { Call, Check, Plan } from './element-changes.ts';
import { toKeyFields, toKeyPath } from './key-names.ts';

/** An edit of the key's expiry. */
export interface ExpiryEdit {
  /** The expiry that the user saw, in wall-clock milliseconds; undefined for none. */
  readonly seenAtMs: number | undefined;
  /** `Infinity` removes the expiry. */
  readonly ttlMs: number;
}

/** Another client has changed what a save would replace. */
export class ConflictError extends Error {
  /** The check that failed; undefined for a string. */
  readonly check: Check | undefined;
  /** What the check found; undefined for nothing. */
  readonly actual: string | undefined;

  constructor(check?: Check, actual?: string) {
    super('This key has changed, so nothing was saved.');
    this.check = check;
    this.actual = actual;
  }
}

/** Another client has changed the expiry that a save would replace. */
export class ExpiryConflictError extends Error {
  readonly actualAtMs: number | undefined;

  constructor(name: string, actualAtMs: number | undefined) {
    super(`${nameWriter(name)} has changed the expiry, so nothing was saved.`);
    this.actualAtMs = actualAtMs;
  }
}

/** The keys with a save whose outcome is unknown, and no successful save since. */
const unconfirmedKeys = new Set<string>();

/** Whether a change that a save has found may be the user's own. */
export function hasUnconfirmedSave(name: string): boolean {
  return unconfirmedKeys.has(name);
}

/** Who has made a change that a save has found, as the start of a sentence. */
export function nameWriter(name: string): string {
  return hasUnconfirmedSave(name) ? 'Your unconfirmed save, or another client,' : 'Another client';
}

/** Records how a save has ended. */
export function recordSave(name: string, outcome: 'saved' | 'unknown'): void {
  if (outcome === 'saved') unconfirmedKeys.delete(name);
  else unconfirmedKeys.add(name);
}

/**
 * A Lua script that atomically runs a list of checks and then a list of commands. Both lists are flattened into the script's arguments,
 * because JSON cannot hold arbitrary bytes. Each list and each command is preceded by its length. If a check fails, the script returns the
 * check's number and the actual value.
 */
const script = `
local at = 0
local function take() at = at + 1; return ARGV[at] end
local function call()
  local words = {}
  for word = 1, tonumber(take()) do words[word] = take() end
  return redis.call(words[1], KEYS[1], unpack(words, 2))
end
for check = 1, tonumber(take()) do
  local found = call()
  if type(found) == 'table' then found = found[1] end
  if type(found) == 'number' then found = string.format('%.0f', found) end
  local isThere, expected = take(), take()
  if (isThere == '1') ~= (found ~= false) or (found or '') ~= expected then return {check, found} end
end
for each = 1, tonumber(take()) do call() end
return 'OK'`;

/**
 * Runs the calls of a plan if all its checks hold. A script cannot undo a write, so no call but the first may be able to fail. `isNew` says
 * that the plan creates the key.
 */
export async function savePlan(
  name: string,
  plan: Plan,
  { expiry, isNew = false }: { readonly expiry?: ExpiryEdit | undefined; readonly isNew?: boolean } = {},
): Promise<void> {
  const [checks, calls] = [[...plan.checks], [...plan.calls]];
  if (expiry !== undefined) {
    checks.push({ edit: -1, call: ['PEXPIRETIME'], expected: String(isNew ? -2 : (expiry.seenAtMs ?? -1)) });
    calls.push(toExpiryCall(expiry));
  }
  const withLength = (call: Call): Call => [call.length, ...call];
  const args = [
    checks.length,
    ...checks.flatMap(({ call, expected }) => [
      ...withLength(call),
      expected === undefined ? 0 : 1,
      expected ?? '',
    ]),
    calls.length,
    ...calls.flatMap(withLength),
  ];
  const [position, found = null] = toList(await run('EVAL', script, 1, name, ...args));
  const failed = checks[Number(position) - 1];
  if (failed === undefined) return;
  if (failed.edit >= 0) throw new ConflictError(failed, found === null ? undefined : toText(found));
  throw toExpiryConflict(name, Number(found));
}

/** Saves only the expiry of a key. */
export async function saveExpiry(name: string, expiry: ExpiryEdit): Promise<void> {
  try {
    await savePlan(name, { checks: [], calls: [] }, { expiry });
  } catch (error) {
    if (!(error instanceof ApiError) || !['NO_HOME', 'ERR'].includes(error.code)) throw error;
    // Active-active keys refuse scripts, so they are compared just before the write.
    const actual = Number(await run('PEXPIRETIME', name));
    if (actual !== (expiry.seenAtMs ?? -1)) throw toExpiryConflict(name, actual);
    const [command = '', ...args] = toExpiryCall(expiry);
    await run(command, name, ...args);
  }
}

function toExpiryCall({ ttlMs }: ExpiryEdit): Call {
  return ttlMs === Infinity ? ['PERSIST'] : ['PEXPIRE', ttlMs];
}

/** The error for an unexpected reply to `PEXPIRETIME`. */
function toExpiryConflict(name: string, reply: number): Error {
  if (reply === -2) return new Error('This key does not exist, so nothing was saved.');
  return new ExpiryConflictError(name, reply > 0 ? reply : undefined);
}

/** The version of a string that a save replaces. */
export interface SeenVersion {
  readonly etag: string;
  /** The causal context; null unless the key is configured to keep siblings. */
  readonly context: string | null;
}

interface StringSave {
  readonly body: Uint8Array<ArrayBuffer>;
  readonly type: string | undefined;
  /** Undefined if the key must not exist. */
  readonly seen: SeenVersion | undefined;
  /** The expiry that the value keeps without an edit of it. */
  readonly expiresAtMs: number | undefined;
  readonly expiry: ExpiryEdit | undefined;
}

/** Replaces the version that was seen. If the key keeps siblings, a concurrent write becomes a sibling instead of a conflict. */
export async function saveString(name: string, save: StringSave): Promise<void> {
  const { body, type, seen, expiresAtMs, expiry } = save;
  let query = expiresAtMs === undefined ? '' : `?expires_at=${expiresAtMs}`;
  if (expiry !== undefined) query = expiry.ttlMs === Infinity ? '' : `?ttl=${expiry.ttlMs}`;
  else if (expiresAtMs !== undefined && expiresAtMs <= Date.now())
    throw new Error('This key has expired. To create it again, enter a new expiry, or “never”.');
  const put = async (condition: Readonly<Record<string, string>>): Promise<void> => {
    const headers = { ...(type === undefined ? {} : { 'Content-Type': type }), ...condition };
    await send(toKeyPath(name) + query, { method: 'PUT', headers, body });
  };
  if (typeof seen?.context === 'string') return await put({ 'X-Causal-Context': seen.context });
  try {
    await put(seen === undefined ? { 'If-None-Match': '*' } : { 'If-Match': seen.etag });
  } catch (error) {
    if (error instanceof ApiError && error.status === 412) throw new ConflictError();
    if (!(error instanceof ApiError) || error.status !== 400) throw error;
    // Active-active keys and keys with siblings reject conditional writes, so they are compared just before the write.
    const [key] = (await post<KeyInfoPage>('keys/about', { keys: [toKeyFields(name)] })).keys;
    if (key?.version !== seen?.etag.replaceAll('"', '')) throw new ConflictError();
    await put(seen === undefined ? {} : { 'X-Causal-Context': seen.etag });
  }
}
