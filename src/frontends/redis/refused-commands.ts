/**
 * Redis commands that this store cannot honour, each with an alternative.
 *
 * They are refused by name, so that a client's developer learns the reason. A name that is neither here
 * nor in the command table is unknown, and gets the message of Redis.
 */

const administrative = 'is about the inside of Redis. See INFO, and the HTTP routes under /debug';

const reasons: readonly (readonly [string, string])[] = [
  ['is not supported. Send GET and look at the value in the client', 'digest'],
  ['would have to rename all keys of two databases, one after the other', 'swapdb'],
  [
    administrative,
    'save bgsave bgrewriteaof shutdown replicaof slaveof ' +
      'sync psync failover lolwut migrate replconf pfdebug pfselftest restore-asking',
  ],
];

const byName: ReadonlyMap<string, string> = new Map(
  reasons.flatMap(([reason, names]) => names.split(' ').map((name) => [name, reason] as const)),
);

/** The reason for refusing a command, with the alternative; undefined for a name that Redis does not have. */
export function whyRefused(name: string): string | undefined {
  const reason = byName.get(name);
  return reason === undefined ? undefined : `ERR ${name.toUpperCase()} ${reason}`;
}
