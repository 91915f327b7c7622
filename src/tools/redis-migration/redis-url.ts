/** Parses the URL of a Redis server. No error repeats any part of the URL, since a password that is not percent-encoded may be anywhere. */

import { parseAddress, type Address } from '../../program/address.ts';
import { stripFileMarks } from '../../program/api-client/credentials.ts';
import { UsageFailure } from '../../program/command-failure.ts';
import type { RedisServer } from './redis-client.ts';

/** The environment variable for the Redis password, as in `redis-cli`. */
export const passwordVariable = 'REDISCLI_AUTH';
const defaultPort = 6379;
const encodingHint = `In a password, write % as %25, / as %2F, ? as %3F and # as %23, or pass the password in ${passwordVariable}.`;

/** Parses `redis://[user[:password]@]host[:port]`, or `rediss://…` for TLS. Throws `UsageFailure`. */
export function parseRedisUrl(text: string, environment: NodeJS.ProcessEnv): RedisServer {
  const urlText = text.includes('://') ? text.trim() : `redis://${text.trim()}`;
  // The oldest supported Node version lacks `URL.parse`.
  const url = URL.canParse(urlText) ? new URL(urlText) : undefined;
  const isRedisUrl = url?.protocol === 'redis:' || url?.protocol === 'rediss:';
  const parsed =
    url === undefined || !isRedisUrl ? undefined : parseAddress(`${url.hostname}:${url.port || defaultPort}`);
  // An `@` after the host means that a delimiter in the password has ended the host early.
  if (url === undefined || parsed?.ok !== true || (url.pathname + url.search + url.hash).includes('@')) {
    throw new UsageFailure(
      `The server must be a URL such as redis://old:6379, or rediss://old:6379 for TLS.\n${encodingHint}`,
    );
  }
  if (!/^\/?$/.test(url.pathname))
    throw new UsageFailure(
      'The URL must not include a database number. To replicate only one database, use --db.',
    );
  const variable = environment[passwordVariable];
  const password = url.password === '' ? variable && stripFileMarks(variable) : percentDecode(url.password);
  const name = percentDecode(url.username);
  if (name !== '' && password === undefined) {
    throw new UsageFailure(
      `The URL has a user but no password. Set ${passwordVariable}, or write a password alone as redis://:<password>@host.`,
    );
  }
  const address: Address = url.protocol === 'rediss:' ? { ...parsed.address, tls: {} } : parsed.address;
  return { address, ...(password !== undefined && { login: { name, password } }) };
}

function percentDecode(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    throw new UsageFailure(`The credentials in the URL are not percent-encoded UTF-8.\n${encodingHint}`);
  }
}
