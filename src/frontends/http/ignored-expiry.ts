/** Refuses an expiry in the query of a route that would ignore it, and so store keys that never expire. */

import { badRequest } from '../../core/errors.ts';

/** The expiries of `/kv`, and those of `/redis/set/…`. */
const expiryPattern = /^(?:ttl|expires_at|[ep]x(?:at)?)$/i;

const commandAdvice = 'put the expiry into the command, as in SET key value PX 60000';
const adviceByRoute: Readonly<Record<string, string>> = {
  'POST /keys/batch': 'add it to the path of each request, as in /kv/key?ttl=60000',
  'POST /keys': 'set "ttl" or "expires_at" in each change',
  'POST /commands': commandAdvice,
  'POST /redis': commandAdvice,
  'POST /redis/pipeline': commandAdvice,
  'POST /redis/multi-exec': commandAdvice,
};

/** Throws `BAD_REQUEST` if the raw query has an expiry. */
export function refuseIgnoredExpiry(routeName: string, query: string): void {
  // A GET stores nothing, except under `/redis/`, where the query is part of the command.
  if (routeName.startsWith('GET ') || routeName.endsWith(' /redis/*')) return;
  const name = [...new URLSearchParams(query).keys()].find((each) => expiryPattern.test(each));
  if (name === undefined) return;
  throw badRequest(
    `query parameter "${name}" is not valid for ${routeName}; ${adviceByRoute[routeName] ?? 'this route sets no expiry'}`,
  );
}
