/**
 * The credentials with which commands authenticate. They come from `--user name:password` or, failing that, from `MINI_DYNAMO_USER`. The
 * environment variable keeps the password out of the process list.
 */

import type { Command } from 'commander';

import { UsageFailure } from '../command-failure.ts';

export const loginVariable = 'MINI_DYNAMO_USER';

/** The value of `--user`; undefined if the option was not given. */
let given: string | undefined;

/** Adds the `--user` option to a command that sends requests to nodes. */
export function withLogin(command: Command): Command {
  return command
    .option('--user <name:password>', `credentials, if authentication is enabled (default: ${loginVariable})`)
    .hook('preAction', async (_, action) => {
      const { user } = action.opts<{ readonly user?: string }>();
      if (user === undefined || user.includes(':')) given = user;
      else given = `${user}:${await passwordOf(user)}`;
    });
}

async function passwordOf(name: string): Promise<string> {
  if (process.stdin.isTTY) {
    const { askSecretly } = await import('../secret-input.ts');
    return await askSecretly(`Password for ${name}: `);
  }
  throw new UsageFailure(
    `A password is required. Pass --user ${name}:<password>, or set ${loginVariable} to ${name}:<password>.`,
  );
}

/** The `Authorization` header for this process's requests; undefined if no credentials were given. */
export function ownAuthorization(): string | undefined {
  const login = ownLogin();
  return login && `Basic ${Buffer.from(`${login.name}:${login.password}`).toString('base64')}`;
}

/** The user name and password that this process uses; undefined if none were given. */
export function ownLogin(): { readonly name: string; readonly password: string } | undefined {
  const login = given ?? process.env[loginVariable];
  if (login === undefined || login === '') return undefined;
  const [, name = '', password = ''] = /^([^:]*):?([^]*)$/.exec(login) ?? [];
  return { name, password };
}
