/**
 * The permissions that requests need if the cluster has users. Each route (`http/route.ts`) and each Redis command
 * (`redis/define-command.ts`) declares one.
 *
 * A request without a key still uses the node's CPU, reveals information or affects other clients, so its effect decides its
 * permission.
 */

export type Permission =
  /** Open to every client: the call authenticates, or reveals nothing of the store. */
  | 'none'
  /** Open to every user. The answer covers only keys that the user may read. */
  | 'user'
  /** To read every key that the request names. */
  | 'read'
  /** To write every key that the request names. If it names none, to write at least one prefix. */
  | 'write'
  /**
   * To read every key that the request names, and to run code on the node. A script can block the only thread for a quarter of a
   * second at a time, so anonymous clients may run scripts only if they may write some keys.
   */
  | 'script'
  /** To see the nodes' statistics, which reveal no key. */
  | 'monitor'
  /** To do everything: see the whole store, and change or delete the state that all users share. */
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
