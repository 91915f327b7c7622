/**
 * A digest of a node's users, by which `status` finds a node that has missed a change. It ignores the order of users and prefixes. Nodes
 * of different releases are compared too, so the digest of the same users must never change.
 *
 * It must not help to guess a secret offline. So no secret enters the digest that a monitor sees. An admin's digest also covers the stored
 * hashes, all at once: testing a guess would need every password's random salt and every generated token, which nodes never send.
 */

import { createHash } from 'node:crypto';

import type { User, Users } from './users.ts';

/** Only digests for the same `viewer` are comparable. */
export function digestUsers({ entries }: Users, viewer: Pick<User, 'isAdmin'> | undefined): string {
  const lines = entries.map(
    ({
      name,
      read,
      write,
      confinement,
      channels = [],
      mayFlush = false,
      isMonitor,
      isAdmin,
      password,
      token,
    }) =>
      JSON.stringify([
        name,
        [read, write, channels].map(normalize),
        [mayFlush, isMonitor, isAdmin],
        [password?.text, token].map((hash) => (viewer?.isAdmin === true ? hash : hash !== undefined)),
        ...(confinement ? [confinement.databases.map(String), confinement.read, confinement.write] : []).map(
          normalize,
        ),
      ]),
  );
  return createHash('sha256').update(lines.toSorted().join('\n')).digest('hex').slice(0, 16);
}

function normalize(list: readonly string[]): readonly string[] {
  return [...new Set(list)].toSorted();
}
