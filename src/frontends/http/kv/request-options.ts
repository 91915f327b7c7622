/**
 * Parses the query of a `/kv` request: `?r=`, `?w=`, `?mode=`, `?timeout=`, for a GET also `?read=home`, for a write `?regions=`, for
 * a PUT `?ttl=` or `?expires_at=`, and for a POST `?add=`, `?least=`, `?ttl=` and `?timeout=`.
 *
 * An unknown or repeated parameter is refused instead of ignored: a misspelt `?W=3` that silently wrote
 * with the default quorum would give a weaker guarantee than the client asked for.
 */

import type { NodeConfig } from '../../../core/config.ts';
import { badRequest, StoreError } from '../../../core/errors.ts';
import { wallMsMax } from '../../../core/hybrid-logical-clock.ts';
import { clientLimits } from '../../client-limits.ts';
import { integerIn, type WholeNumber } from '../../values/whole-number.ts';

export interface KeyRequestOptions {
  readonly r?: number;
  readonly w?: number;
  readonly quorumMode?: NodeConfig['quorumMode'];
  readonly timeoutMs?: number;
  /** Wall milliseconds from which the value counts as deleted. */
  readonly expiresAtMs?: number;
  /** The requested TTL. `expiresAtMs` was computed from it with this node's clock. An atomic update recomputes the expiry. */
  readonly ttlMs?: number;
  /** The number that a POST adds to the value. */
  readonly add?: WholeNumber;
  /** The minimum allowed sum. */
  readonly least?: WholeNumber;
}

/** A parameter whose value is a number. */
interface Parameter {
  readonly field: Exclude<keyof KeyRequestOptions, 'quorumMode' | 'ttlMs' | 'add' | 'least'>;
  readonly max: number;
  readonly unit: string;
  /** For error messages: the mutually exclusive parameters, including this one. */
  readonly names?: string;
}

const none: KeyRequestOptions = {};
const ofPlainRequests = ['r', 'w', 'mode', 'timeout'];
const ofReads = [...ofPlainRequests, 'read'];
const ofDeletes = [...ofPlainRequests, 'regions'];
const ofPuts = [...ofPlainRequests, 'ttl', 'expires_at', 'regions'];
const ofPosts = ['add', 'least', 'ttl', 'timeout', 'regions'];
const allNames = new Set([...ofReads, ...ofPuts, ...ofPosts]);

export interface RequestRules {
  /** N. */
  readonly replicas: number;
  readonly method: string | undefined;
  /** Wall milliseconds. */
  readonly wallNow: () => number;
}

/**
 * Reads the raw query of a request. Throws `BAD_REQUEST` naming the parameter, or `CONDITION_FAILED` for a value that
 * has expired.
 */
export function parseRequestOptions(query: string, rules: RequestRules): KeyRequestOptions {
  const { replicas, method, wallNow } = rules;
  if (query === '') return none;
  const options: { -readonly [Field in keyof KeyRequestOptions]: KeyRequestOptions[Field] } = {};
  const allowed = allowedFor(method);
  for (const [name, value] of new URLSearchParams(query)) {
    if (!allowed.includes(name)) {
      const text = JSON.stringify(name.slice(0, 64));
      const what = allNames.has(name)
        ? `query parameter ${text} is not for ${method}`
        : `unknown query parameter ${text}`;
      throw badRequest(`${what}; allowed are ${allowed.join(', ')}`);
    }
    if (name === 'add' || name === 'least') {
      if (options[name] !== undefined) throw doubled(name);
      options[name] = parseWholeNumber(name, value);
      continue;
    }
    if (name === 'read') {
      // The request has already been forwarded to the home region (home-exchange.ts).
      if (value !== 'home') throw badRequest('query parameter "read" can only be home');
      continue;
    }
    if (name === 'regions') {
      // cross-region-exchange.ts makes the reply wait for the other region.
      if (value !== '1' && value !== '2') throw badRequest('query parameter "regions" can only be 1 or 2');
      continue;
    }
    if (name === 'mode') {
      if (options.quorumMode !== undefined) throw doubled(name);
      options.quorumMode = parseMode(value);
      continue;
    }
    const parameter = parameterOf(name, replicas);
    if (options[parameter.field] !== undefined) throw doubled(parameter.names ?? name);
    const number = parseInteger(name, value, parameter);
    if (parameter.field !== 'expiresAtMs') options[parameter.field] = number;
    else options.expiresAtMs = name === 'ttl' ? wallNow() + number : checkedExpiry(number, wallNow());
    if (name === 'ttl') options.ttlMs = number;
  }
  return options;
}

function allowedFor(method: string | undefined): readonly string[] {
  switch (method) {
    case 'PUT':
      return ofPuts;
    case 'POST':
      return ofPosts;
    case 'DELETE':
      return ofDeletes;
    default:
      return ofReads;
  }
}

const names = 'ttl" or "expires_at';

function parameterOf(name: string, replicas: number): Parameter {
  switch (name) {
    case 'r':
      return { field: 'r', max: replicas, unit: 'replicas' };
    case 'w':
      return { field: 'w', max: replicas, unit: 'replicas' };
    case 'timeout':
      return { field: 'timeoutMs', max: clientLimits.requestTimeoutMsMax, unit: 'milliseconds' };
    case 'ttl':
      return { field: 'expiresAtMs', max: clientLimits.ttlMsMax, unit: 'milliseconds', names };
    default:
      return { field: 'expiresAtMs', max: wallMsMax, unit: 'milliseconds since 1970', names };
  }
}

/** Throws `CONDITION_FAILED` for a time that has passed. */
export function checkedExpiry(expiresAtMs: number, nowMs: number): number {
  if (expiresAtMs > nowMs) return expiresAtMs;
  throw new StoreError(
    'CONDITION_FAILED',
    `the value has expired: "expires_at" is ${expiresAtMs}, and the time is now ${nowMs}`,
  );
}

function parseMode(text: string): NodeConfig['quorumMode'] {
  if (text === 'strict' || text === 'sloppy') return text;
  throw badRequest(
    `query parameter "mode" is ${JSON.stringify(text.slice(0, 64))}; allowed are strict and sloppy`,
  );
}

function parseWholeNumber(name: string, text: string): WholeNumber {
  const value = integerIn(Buffer.from(text));
  if (value !== undefined) return value;
  throw badRequest(
    `query parameter "${name}" is ${JSON.stringify(text.slice(0, 64))}; ` +
      'allowed are whole numbers of 64 bits, such as 5 or -5',
  );
}

function doubled(name: string): StoreError {
  return badRequest(`query parameter "${name}" is given twice`);
}

function parseInteger(name: string, text: string, parameter: Parameter): number {
  const value = /^\d{1,15}$/.test(text) ? Number(text) : 0;
  if (value < 1 || value > parameter.max) {
    throw badRequest(
      `query parameter "${name}" is ${JSON.stringify(text.slice(0, 64))}; ` +
        `allowed are 1 to ${parameter.max} ${parameter.unit}`,
    );
  }
  return value;
}
