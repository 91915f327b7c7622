/**
 * The permissions that requests need when authentication is enabled. Each HTTP route (`http/route.ts`) and each Redis command
 * (`redis/command/define-command.ts`) declares the permission that it needs.
 *
 * A request that accesses no key may still need a permission, because it can use the node's CPU, reveal information or affect other
 * clients.
 */

export type Permission =
  /** Allowed for every client, because the request is a login or reveals nothing about the store. */
  | 'none'
  /** Allowed for every user. The reply includes only keys that the user may read. */
  | 'user'
  /** Requires read access to every key in the request. */
  | 'read'
  /** Requires write access to every key in the request. A request without keys requires write access to at least one prefix. */
  | 'write'
  /**
   * Requires read access to every key in the request, and allows running code on the node. A script can block the event loop for a quarter
   * of a second at a time, so anonymous clients may run scripts only if they have write access to some keys.
   */
  | 'script'
  /** Allows `FLUSHDB` and `FLUSHALL`. Requires write access to all keys that they delete too (`User.mayFlush`). */
  | 'flush'
  /** Allows viewing node statistics, which reveal no keys. */
  | 'monitor'
  /** Allows everything, including viewing the whole store and changing or deleting state that all users share. */
  | 'admin';

/** The permission for a request to `/kv`; undefined for a method that neither reads nor writes. */
export function permissionForKey(method: string | undefined): Permission | undefined {
  switch (method) {
    case 'GET':
    case 'HEAD':
      return 'read';
    case 'PUT':
    case 'POST':
    case 'DELETE':
      return 'write';
    default:
      return undefined;
  }
}
