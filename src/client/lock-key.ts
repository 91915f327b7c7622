/** The requests with which a lock (`lock.ts`) reads and writes its key. */

import type { ClientResponse, ClientSession } from './failover.ts';
import { sendKeyRequest, type KeyRequest } from './key-request.ts';
import type { LockKeyAccess } from './lock.ts';
import { isMissing, parseVersion, type Key } from './read-result.ts';
import { namingKey } from './store-error.ts';

export function createLockKeyAccess(session: ClientSession, key: Key): LockKeyAccess {
  // Behind a burst of other calls, a renewal or a release would come too late.
  const send = (request: KeyRequest): Promise<ClientResponse> =>
    sendKeyRequest(session, { ...request, skipsQueue: true });
  return {
    key,
    read: async (options) => {
      const response = await send({ method: 'GET', key, options, query: {} });
      if (namingKey(key, () => isMissing(response))) return undefined;
      return { holderId: new TextDecoder().decode(response.body), version: parseVersion(response).version };
    },
    write: async (holderId, { ifVersion, ttlMs, ...options }) => {
      const condition = ifVersion === undefined ? { 'If-None-Match': '*' } : { 'If-Match': `"${ifVersion}"` };
      const headers = { 'Content-Type': 'text/plain; charset=utf-8', ...condition };
      const request = {
        key,
        options,
        headers,
        body: holderId,
        query: { ttl: Math.ceil(ttlMs) },
        isIdempotent: true,
      };
      return parseVersion(await send({ method: 'PUT', ...request })).version;
    },
    remove: (version, options) =>
      send({
        method: 'DELETE',
        key,
        options,
        headers: { 'If-Match': `"${version}"` },
        query: {},
      }),
  };
}
