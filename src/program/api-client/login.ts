/**
 * The credentials with which commands authenticate: `--user name:password`, or else `MINI_DYNAMO_USER`, which does not show in the
 * machine's process list.
 */

import type { Command } from 'commander';

import { UsageFailure } from '../command-failure.ts';

export const loginVariable = 'MINI_DYNAMO_USER';

/** The value of `--user`; undefined without it. */
let given: string | undefined;

/** Adds `--user` to a command that asks nodes. */
export function withLogin(command: Command): Command {
  return command
    .option('--user <name:password>', `credentials, if the cluster has users (default: ${loginVariable})`)
    .hook('preAction', async (_, action) => {
      const { user } = action.opts<{ readonly user?: string }>();
      if (user === undefined || user.includes(':')) given = user;
      else given = `${user}:${await passwordOf(user)}`;
    });
}

async function passwordOf(name: string): Promise<string> {
  if (process.stdin.isTTY) {
    const { askSecretly } = await import('../secret-input.ts');
    return await askSecretly(`Password of ${name}: `);
  }
  throw new UsageFailure(
    `Give the password too: --user ${name}:<password>, or the same in ${loginVariable}.`,
  );
}

/** The header `Authorization` for requests of this process; undefined without a user. */
export function ownAuthorization(): string | undefined {
  const login = ownLogin();
  return login && `Basic ${Buffer.from(`${login.name}:${login.password}`).toString('base64')}`;
}

/** The user of this process; undefined without one. */
export function ownLogin(): { readonly name: string; readonly password: string } | undefined {
  const login = given ?? process.env[loginVariable];
  if (login === undefined || login === '') return undefined;
  const [, name = '', password = ''] = /^([^:]*):?([^]*)$/.exec(login) ?? [];
  return { name, password };
}
