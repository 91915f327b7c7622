/** Users for the tests of the HTTP and Redis frontends. They authenticate with tokens, which are fast to verify. */

import { Access } from '../../../src/serving/access/access.ts';
import { hashToken } from '../../../src/serving/access/password-hash.ts';
import { Users, type Confinement, type UserEntry } from '../../../src/serving/access/users.ts';

export type Rights = Partial<
  Pick<UserEntry, 'read' | 'write' | 'channels' | 'mayFlush' | 'isMonitor' | 'isAdmin'> &
    Pick<Confinement, 'databases'>
>;

/** Creates users with the given rights. Each user's token is its name followed by `-token`; the `default` user has no token. */
export function createUsers(rights: Readonly<Record<string, Rights>>): Users {
  return new Users(
    Object.entries(rights).map(
      ([
        name,
        {
          databases,
          read = [],
          write = [],
          channels = [],
          mayFlush = false,
          isMonitor = false,
          isAdmin = false,
        },
      ]) => ({
        name,
        ...(databases ? { read: [], write: [], confinement: { databases, read, write } } : { read, write }),
        channels,
        mayFlush,
        isMonitor,
        isAdmin,
        token: name === 'default' ? undefined : hashToken(`${name}-token`),
      }),
    ),
  );
}

/** Creates an `Access` for the users that `createUsers` builds, and captures its log lines. */
export function createAccess(rights: Readonly<Record<string, Rights>>): {
  readonly access: Access;
  readonly logged: readonly string[];
} {
  const logged: string[] = [];
  const observer = {
    log: (_level: string, event: string, message: string, fields: object = {}) =>
      void logged.push(`${event} ${message} ${JSON.stringify(fields)}`),
    count: () => {},
  };
  return {
    access: new Access({
      users: createUsers(rights),
      observer,
      now: () => 0,
      wallNow: () => 1_800_000_000_000,
    }),
    logged,
  };
}
