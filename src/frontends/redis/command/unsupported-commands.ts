/**
 * Redis commands that this store does not support, each with a reason or an alternative.
 *
 * Each is listed by name, so that its error message can say why it is unsupported. A name that is neither here nor in the command table
 * gets Redis' "unknown command" error.
 */

const internalsReason =
  'is specific to Redis internals, and is not supported. See INFO, and the HTTP routes under /debug';

const reasons: readonly (readonly [string, string])[] = [
  ['is not supported. Use GET, and compute the digest in the client', 'digest'],
  ['is not supported, because it would have to rename every key of both databases', 'swapdb'],
  [
    internalsReason,
    'save bgsave bgrewriteaof shutdown replicaof slaveof ' +
      'sync psync failover lolwut migrate replconf pfdebug pfselftest restore-asking',
  ],
];

const reasonsByName: ReadonlyMap<string, string> = new Map(
  reasons.flatMap(([reason, names]) => names.split(' ').map((name) => [name, reason] as const)),
);

/** The error message for an unsupported command; undefined for any other name. */
export function findUnsupportedMessage(name: string): string | undefined {
  const reason = reasonsByName.get(name);
  return reason === undefined ? undefined : `ERR ${name.toUpperCase()} ${reason}`;
}
