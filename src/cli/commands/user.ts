/**
 * `mini-dynamo user`: adds, removes and lists the users of a cluster. They are stored in the nodes file, or in a users file that it names.
 */

import { fstatSync } from 'node:fs';
import { buffer } from 'node:stream/consumers';

import { Command } from 'commander';

import { errorMessageOf } from '../../core/errors.ts';
import { hashPassword, generateToken, hashToken } from '../../frontends/access/password-hash.ts';
import { defaultUser } from '../../frontends/access/users.ts';
import { decodeTextFile } from '../../platform/text-file.ts';
import { defaultConfigPath } from '../../config/nodes-file-choice.ts';
import { changeUsers, readUsers, type StoredUser, type StoredUsers } from '../../config/users-edit.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import { printedCommand } from '../../program/printed-command.ts';
import { askSecretly } from '../../program/secret-input.ts';
import { formatTable, remark, say } from '../../program/terminal.ts';
import { withExamples } from '../options/command-options.ts';

interface AddOptions {
  readonly into: string;
  readonly read: readonly string[];
  readonly write: readonly string[];
  readonly channels: readonly string[];
  readonly monitor?: boolean;
  readonly admin?: boolean;
  readonly token?: boolean;
  readonly password: boolean;
  readonly replace?: boolean;
}

const several = (value: string, before: readonly string[]): readonly string[] => [...before, value];

export const userCommand = withExamples(
  new Command('user')
    .description('add, remove or list users; without users, authentication is off')
    .addCommand(
      new Command('add')
        .description('add a user; prompts for the password, or reads it from standard input')
        .argument('<name>', `the user; "${defaultUser}" is the user for Redis AUTH without a user name`)
        .option('--read <prefix>', 'may read keys with this prefix; can be repeated', several, [])
        .option('--write <prefix>', 'may read and write keys with this prefix; can be repeated', several, [])
        .option(
          '--channels <prefix>',
          'may use pub/sub channels with this prefix; can be repeated',
          several,
          [],
        )
        .option('--monitor', 'may read the metrics of the nodes: /metrics, status')
        .option('--admin', 'may do everything')
        .option('--token', 'generate a token instead of setting a password; intended for programs')
        .option('--no-password', `only for "${defaultUser}": grant these rights to unauthenticated clients`)
        .option('--replace', 'replace an existing user with the same name')
        .option('-c, --into <file>', 'the nodes file', defaultConfigPath)
        .action(add),
    )
    .addCommand(
      new Command('remove')
        .description('remove a user; takes effect within seconds')
        .argument('<name>')
        .option('-c, --from <file>', 'the nodes file', defaultConfigPath)
        .action(remove),
    )
    .addCommand(
      new Command('list')
        .description('list the users and what they may do')
        .option('-c, --from <file>', 'the nodes file', defaultConfigPath)
        .action(list),
    ),
  [
    ['user add alice --write cart/ --into nodes.json', ''],
    ['user add ops --admin < password.txt', ''],
    ['user add reports --read "" --token', 'a program that may read all keys'],
    ['user add prometheus --monitor --token', 'a program that may read metrics, but no keys'],
    ['user remove alice', ''],
  ],
);

async function add(given: string, options: AddOptions): Promise<void> {
  const name = given.normalize('NFC');
  const { read, write, channels, monitor = false, admin = false, into } = options;
  if (read.length + write.length + channels.length === 0 && !monitor && !admin) {
    throw new UsageFailure(
      `Specify the permissions of ${name} with --read, --write, --channels, --monitor or --admin.`,
    );
  }
  const refuseTwice = ({ users, path }: StoredUsers): void => {
    if (!users.has(name) || options.replace === true) return;
    throw new CommandFailure(`${path} already has a user ${name}: pass --replace, or choose another name.`);
  };
  const stored = await readUsers(into);
  refuseTwice(stored);
  const token = options.token === true ? generateToken() : undefined;
  const secret = await secretOf(name, options, token);
  const user: StoredUser = {
    ...secret,
    ...(read.length > 0 && { read }),
    ...(write.length > 0 && { write }),
    ...(channels.length > 0 && { channels }),
    ...(monitor && { monitor }),
    ...(admin && { admin }),
  };
  const users = await changeUsers(into, (present) => {
    refuseTwice(present);
    return new Map(present.users).set(name, user);
  });
  if (token !== undefined) say(token);
  remark(
    `${name} was saved to ${stored.path}. Copy the file to the other machines. Nodes reload it within seconds.`,
  );
  if (![...users.values()].some((other) => other.admin === true)) {
    const place = into === defaultConfigPath ? [] : ['--into', into];
    const command = printedCommand('user', 'add', 'ops', '--admin', ...place);
    remark(
      `There is no admin user yet, but maintenance commands and the console require one. To add one: ${command}`,
    );
  }
}

async function secretOf(
  name: string,
  { password }: AddOptions,
  token: string | undefined,
): Promise<Pick<StoredUser, 'password' | 'token'>> {
  if (token !== undefined) return { token: hashToken(token) };
  if (password) return { password: (await hashPassword(await passwordFor(name))).text };
  if (name === defaultUser) return {};
  throw new UsageFailure(
    `--no-password is allowed only for "${defaultUser}", the user of unauthenticated clients.`,
  );
}

async function passwordFor(name: string): Promise<string> {
  const password = process.stdin.isTTY ? await typedTwice(name) : await pipedPassword();
  if (password === '') throw new UsageFailure('The password is empty.');
  if (/\p{Cc}/u.test(password)) {
    throw new UsageFailure('The password has several lines or control characters; give one line of text.');
  }
  return password;
}

async function typedTwice(name: string): Promise<string> {
  const password = await askSecretly(`Password for ${name}: `);
  if ((await askSecretly('Retype password: ')) === password) return password;
  throw new CommandFailure('The passwords do not match; nothing was changed.');
}

async function pipedPassword(): Promise<string> {
  if (fstatSync(process.stdin.fd).isDirectory())
    throw new UsageFailure('Cannot read the password: standard input is a directory.');
  const bytes = await buffer(process.stdin);
  try {
    return decodeTextFile(bytes).replace(/\r?\n$/, '');
  } catch (error) {
    throw new UsageFailure(`The password cannot be read: ${errorMessageOf(error)}`);
  }
}

async function remove(given: string, { from }: { readonly from: string }): Promise<void> {
  const name = given.normalize('NFC');
  await changeUsers(from, ({ users, path }) => {
    const others = new Map(users);
    if (!others.delete(name)) throw new CommandFailure(`${path} has no user ${name}.`);
    if (others.size > 0) return others;
    throw new CommandFailure(
      `${name} is the last user, and removing it would disable authentication. ` +
        `If that is intended, delete "users" from ${from} and restart the nodes.`,
    );
  });
  remark(`${name} was removed. Copy the changed file to the other machines. Nodes reload it within seconds.`);
}

async function list({ from }: { readonly from: string }): Promise<void> {
  const { users, path } = await readUsers(from);
  if (users.size === 0) {
    remark(`${path} has no users: anyone who can connect to a node has full access.`);
    return;
  }
  const rows = [...users].map(
    ([name, { password, token, read = [], write = [], channels = [], monitor = false, admin = false }]) => [
      name,
      [...(password === undefined ? [] : ['password']), ...(token === undefined ? [] : ['token'])].join(
        ', ',
      ) || 'none',
      prefixesCell(admin ? [''] : [...read, ...write]),
      prefixesCell(admin ? [''] : write),
      prefixesCell(admin ? [''] : channels),
      monitor || admin ? 'yes' : 'no',
      admin ? 'yes' : 'no',
    ],
  );
  say(formatTable([['USER', 'LOGIN', 'READS', 'WRITES', 'CHANNELS', 'METRICS', 'ADMIN'], ...rows]));
}

function prefixesCell(prefixes: readonly string[]): string {
  if (prefixes.includes('')) return 'all';
  return prefixes.length === 0 ? '-' : prefixes.map((prefix) => `${prefix}*`).join(' ');
}
