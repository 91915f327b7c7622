/**
 * The credentials with which commands authenticate. They come from `--user name:password` or, failing that, from `MINI_DYNAMO_USER`. The
 * environment variable keeps the password out of the process list.
 *
 * The line of `admin.env` is not read with `util.parseEnv`, which cuts a password at `#`.
 */

import type { Command } from 'commander';

import { UsageFailure } from '../command-failure.ts';

export const credentialsVariable = 'MINI_DYNAMO_USER';

/** The value of `--user`; undefined if the option was not given. */
let userOption: string | undefined;

/** Adds the `--user` option to a command that sends requests to nodes. */
export function addUserOption(command: Command): Command {
  return command
    .option(
      '--user <name:password>',
      `credentials, if authentication is enabled (default: ${credentialsVariable})`,
    )
    .hook('preAction', async (_, action) => {
      const { user } = action.opts<{ readonly user?: string }>();
      if (user === undefined || user.includes(':')) userOption = user;
      else userOption = `${user}:${await promptForPassword(user)}`;
    });
}

async function promptForPassword(name: string): Promise<string> {
  if (process.stdin.isTTY) {
    const { promptSecret } = await import('../secret-input.ts');
    return await promptSecret(`Password for ${name}: `);
  }
  // The name is not repeated, because it may be a password that was given without a name.
  throw new UsageFailure(
    `A password is required. Pass --user <name>:<password>, or set ${credentialsVariable} to <name>:<password>.`,
  );
}

/** The `Authorization` header for this process's requests; undefined if no credentials were given. */
export function getAuthorizationHeader(): string | undefined {
  const credentials = getCredentials();
  return (
    credentials && `Basic ${Buffer.from(`${credentials.name}:${credentials.password}`).toString('base64')}`
  );
}

/** The user name and password that this process uses; undefined if none were given. */
export function getCredentials(): { readonly name: string; readonly password: string } | undefined {
  const text = stripFileMarks(userOption ?? process.env[credentialsVariable] ?? '').trimStart();
  // Exporting the line of `admin.env` keeps its quotes. No user name starts with a quote or a space.
  const credentials = stripQuotes(text);
  if (credentials === '') return undefined;
  const [, name = '', password = ''] = /^([^:]*):?([^]*)$/.exec(credentials) ?? [];
  return { name, password };
}

/** What to do about credentials that a node has refused. It never repeats them. */
export function formatCredentialsHint(): string {
  const password = getCredentials()?.password;
  if (password === '')
    return 'The credentials have no password. Write them as <name>:<password>, or <name>:<token>.';
  if (password !== undefined && password !== password.trim())
    return 'The password starts or ends with white space, which counts as part of it.';
  return `Give credentials with --user <name:password>, or in ${credentialsVariable}.`;
}

/** Removes what an editor adds to a secret in a file: a byte-order mark, and line ends. */
export function stripFileMarks(secret: string): string {
  return secret.replace(/^\uFEFF/, '').replace(/[\r\n]+$/, '');
}

/** Removes the quotes around a value in an environment file. */
export function stripQuotes(value: string): string {
  return /^(["'])(.*)\1\s*$/s.exec(value)?.[2] ?? value;
}
