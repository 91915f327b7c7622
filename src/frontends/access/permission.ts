/**
 * The permissions that calls need once there are users. Each route and each command has one: a route names its
 * permission (`http/route.ts`), and so does the line of a command (`redis/define-command.ts`).
 *
 * A call without a key still takes time of the node, tells something, or changes something for others, so its effect
 * decides its permission.
 */

export type Permission =
  /** Open to every client: the call logs in, or reveals nothing of the store. */
  | 'none'
  /** Open to every user. The answer covers only keys that the user may read. */
  | 'user'
  /** To read every key that the request names. */
  | 'read'
  /** To write every key that it names. Without any, to write some keys. */
  | 'write'
  /**
   * To read every key that it names, and to let the node work for it. A script can take a quarter of a second of the
   * only thread at a time, so strangers may run scripts only if they may write some keys.
   */
  | 'script'
  /** To see the figures of the nodes, which tell of no key. */
  | 'monitor'
  /** To do everything: see the whole store, and change or delete the state that all users share. */
  | 'admin';

/** The permission for a request to `/kv`; undefined for a method that has no use there. */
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
