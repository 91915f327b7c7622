/**
 * `mini-dynamo user`: adds, removes and lists the users of a cluster. They are stored in the nodes file, or in a users file that it names.
 */

import { fstatSync } from 'node:fs';
import { buffer } from 'node:stream/consumers';

import { Command } from 'commander';

import { errorMessageOf } from '../../core/errors.ts';
import { databasePrefixes } from '../../core/keys/database-prefixes.ts';
import { hashPassword, generateToken, hashToken } from '../../serving/access/password-hash.ts';
import { defaultUser } from '../../serving/access/users.ts';
import { decodeTextFile } from '../../platform/text-file.ts';
import { defaultConfigPath } from '../../config/default-nodes-file.ts';
import {
  updateUsers,
  readUsers,
  type StoredUser,
  type StoredUsers,
  type UsersEdit,
} from '../../config/users-edit.ts';
import { overlapsDatabasePrefix, resolvePermissions } from '../../config/users-schema.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import { formatCommandLine } from '../../program/command-line.ts';
import { promptSecret } from '../../program/secret-input.ts';
import { updateUserSecrets } from '../init/kubernetes-files.ts';
import { updateMachineUsers } from '../init/machine-users.ts';
import { jsonOption, printJson, printText, type JsonOptions } from '../options/json-option.ts';
import { formatTable, printDiagnostic, printLine } from '../../program/terminal.ts';
import { withExamples } from '../options/command-options.ts';

interface AddOptions {
  readonly into: string;
  readonly db: readonly string[];
  readonly read: readonly string[];
  readonly write: readonly string[];
  readonly channels: readonly string[];
  readonly flush?: boolean;
  readonly monitor?: boolean;
  readonly admin?: boolean;
  readonly token?: boolean;
  readonly password: boolean;
  readonly replace?: boolean;
}

const collect = (value: string, previous: readonly string[]): readonly string[] => [...previous, value];

export const userCommand = withExamples(
  new Command('user')
    .description('add, remove or list users; without users, authentication is off')
    .addCommand(
      new Command('add')
        .description('add a user; prompts for the password, or reads it from standard input')
        .argument('<name>', `the user; "${defaultUser}" is the user for Redis AUTH without a user name`)
        .option('--read <prefix>', 'may read keys with this prefix; can be repeated', collect, [])
        .option('--write <prefix>', 'may read and write keys with this prefix; can be repeated', collect, [])
        .option(
          '--db <number>',
          'confine --read, --write and --flush to this Redis database; can be repeated',
          collect,
          [],
        )
        .option(
          '--channels <prefix>',
          'may use pub/sub channels with this prefix; can be repeated',
          collect,
          [],
        )
        .option(
          '--flush',
          'may run FLUSHDB, and without --db FLUSHALL; needs --write "", and "redisFlush" in the nodes file',
        )
        .option('--monitor', 'may read the metrics of the nodes: /metrics, status')
        .option('--admin', 'may do everything')
        .option('--token', 'generate a token instead of setting a password; intended for programs')
        .option('--no-password', `only for "${defaultUser}": grant these rights to unauthenticated clients`)
        .option('--replace', 'replace an existing user with the same name')
        .option('-c, --into <file>', 'the nodes file', defaultConfigPath)
        .action(addUser),
    )
    .addCommand(
      new Command('remove')
        .description('remove a user; takes effect within seconds')
        .argument('<name>')
        .option('-c, --from <file>', 'the nodes file', defaultConfigPath)
        .action(removeUser),
    )
    .addCommand(
      new Command('list')
        .description('list the users and what they may do')
        .option('-c, --from <file>', 'the nodes file', defaultConfigPath)
        .addOption(jsonOption())
        .action(listUsers),
    ),
  [
    ['user add alice --write cart/ --into nodes.json', ''],
    ['user add shop --db 3 --write "" --channels "" --token', 'an application in database 3'],
    ['user add ops --admin < password.txt', ''],
    ['user add reports --read "" --token', 'a program that may read all keys'],
    ['user add prometheus --monitor --token', 'a program that may read metrics, but no keys'],
    ['user remove alice', ''],
  ],
);

async function addUser(rawName: string, options: AddOptions): Promise<void> {
  const name = rawName.normalize('NFC');
  const { read, write, channels, flush = false, monitor = false, admin = false, into: nodesFile } = options;
  if (flush && !admin && !write.includes(''))
    throw new UsageFailure('--flush needs --write "", because a flush deletes all keys of a database.');
  const databases = parseDatabases(options);
  if (read.length + write.length + channels.length === 0 && !monitor && !admin) {
    throw new UsageFailure(
      `Specify the permissions of ${name} with --read, --write, --channels, --monitor or --admin.`,
    );
  }
  const rejectDuplicate = ({ users, path }: StoredUsers): void => {
    if (!users.has(name) || options.replace === true) return;
    throw new CommandFailure(`${path} already has a user ${name}: pass --replace, or choose another name.`);
  };
  const usersFile = await readUsers(nodesFile);
  rejectDuplicate(usersFile);
  const token = options.token === true ? generateToken() : undefined;
  const secret = await createSecret(name, options, token);
  const user: StoredUser = {
    ...secret,
    ...(databases.length > 0 && { databases }),
    ...(read.length > 0 && { read }),
    ...(write.length > 0 && { write }),
    ...(channels.length > 0 && { channels }),
    ...(flush && { flush }),
    ...(monitor && { monitor }),
    ...(admin && { admin }),
  };
  const users = await updateUsers(nodesFile, (current) => {
    rejectDuplicate(current);
    return new Map(current.users).set(name, user);
  });
  if (token !== undefined) printLine(token);
  const podSteps = (await updateUserSecrets(usersFile.path, { name, token }))?.join('\n');
  printDiagnostic(
    `${name} was saved to ${usersFile.path}. ${podSteps ?? 'Copy the file to the other machines. Nodes reload it within seconds.'}`,
  );
  const notes = await updateMachineUsers(usersFile.path, (copy) => new Map(copy.users).set(name, user));
  notes.forEach(printDiagnostic);
  if (![...users.values()].some((other) => other.admin === true)) {
    const fileArgs = nodesFile === defaultConfigPath ? [] : ['--into', nodesFile];
    const command = formatCommandLine('user', 'add', 'ops', '--admin', ...fileArgs);
    printDiagnostic(
      `There is no admin user yet, but maintenance commands require one. To add one: ${command}`,
    );
  }
}

/** The numbers of `--db`. Throws `UsageFailure` if one is invalid, or does not fit the other options. */
function parseDatabases({ db, read, write, admin }: AddOptions): readonly number[] {
  if (db.length === 0) return [];
  const invalid = db.find((text) => !/^\d+$/.test(text) || Number(text) >= databasePrefixes.length);
  if (invalid !== undefined) {
    throw new UsageFailure(
      `--db takes a database of the cluster, from 0 to ${databasePrefixes.length - 1}, but got ${JSON.stringify(invalid)}. For the scope 0:3, that is 3.`,
    );
  }
  if (admin === true) throw new UsageFailure('--db cannot confine --admin, who may do everything.');
  const prefixes = [...read, ...write];
  if (prefixes.length === 0)
    throw new UsageFailure(
      '--db only confines --read and --write. For all keys of the database, add --write "".',
    );
  const ambiguous = prefixes.find(overlapsDatabasePrefix);
  if (ambiguous !== undefined) {
    throw new UsageFailure(
      `With --db, a prefix applies within the database, and must not overlap "@db", as ${JSON.stringify(ambiguous)} does. For all keys of the database, use "".`,
    );
  }
  return [...new Set(db.map(Number))].toSorted((left, right) => left - right);
}

async function createSecret(
  name: string,
  { password }: AddOptions,
  token: string | undefined,
): Promise<Pick<StoredUser, 'password' | 'token'>> {
  if (token !== undefined) return { token: hashToken(token) };
  if (password) return { password: (await hashPassword(await readPassword(name))).text };
  if (name === defaultUser) return {};
  throw new UsageFailure(
    `--no-password is allowed only for "${defaultUser}", the user of unauthenticated clients.`,
  );
}

async function readPassword(name: string): Promise<string> {
  const password = process.stdin.isTTY ? await promptPasswordTwice(name) : await readPipedPassword();
  if (password === '') throw new UsageFailure('The password is empty.');
  if (/\p{Cc}/u.test(password)) {
    throw new UsageFailure('The password has several lines or control characters; give one line of text.');
  }
  if (password !== password.trim())
    printDiagnostic('Warning: the password starts or ends with white space, which clients must send too.');
  return password;
}

async function promptPasswordTwice(name: string): Promise<string> {
  const password = await promptSecret(`Password for ${name}: `);
  if ((await promptSecret('Retype password: ')) === password) return password;
  throw new CommandFailure('The passwords do not match; nothing was changed.');
}

async function readPipedPassword(): Promise<string> {
  if (fstatSync(process.stdin.fd).isDirectory())
    throw new UsageFailure('Cannot read the password: standard input is a directory.');
  const bytes = await buffer(process.stdin);
  try {
    return decodeTextFile(bytes).replace(/\r?\n$|\r$/, '');
  } catch (error) {
    throw new UsageFailure(`The password cannot be read: ${errorMessageOf(error)}`);
  }
}

async function removeUser(rawName: string, { from: nodesFile }: { readonly from: string }): Promise<void> {
  const name = rawName.normalize('NFC');
  const { path } = await readUsers(nodesFile);
  const withoutUser: UsersEdit = ({ users }) => new Map([...users].filter(([other]) => other !== name));
  await updateUsers(nodesFile, (stored) => {
    if (!stored.users.has(name)) throw new CommandFailure(`${path} has no user ${name}.`);
    const others = withoutUser(stored);
    if (others.size > 0) return others;
    throw new CommandFailure(
      `${name} is the last user, and removing it would disable authentication. ` +
        `If that is intended, delete "users" from ${nodesFile} and restart the nodes.`,
    );
  });
  const podSteps = (await updateUserSecrets(path, { name }))?.join('\n');
  printDiagnostic(
    `${name} was removed. ${podSteps ?? 'Copy the changed file to the other machines. Nodes reload it within seconds.'}`,
  );
  (await updateMachineUsers(path, withoutUser)).forEach(printDiagnostic);
}

async function listUsers(options: JsonOptions & { readonly from: string }): Promise<void> {
  const { users, path } = await readUsers(options.from);
  printJson(options, { users: [...users].map(([name, user]) => toUserJson(name, user)) });
  if (users.size === 0) {
    printDiagnostic(`${path} has no users: anyone who can connect to a node has full access.`);
    return;
  }
  const rows = [...users].map(([name, { password, token, databases, ...permissions }]) => {
    const { read, write, channels, flush, monitor, admin } = resolvePermissions(permissions);
    return [
      name,
      [...(password === undefined ? [] : ['password']), ...(token === undefined ? [] : ['token'])].join(
        ', ',
      ) || 'none',
      formatPrefixes(admin ? [''] : [...read, ...write]),
      formatPrefixes(admin ? [''] : write),
      formatPrefixes(admin ? [''] : channels),
      monitor || admin ? 'yes' : 'no',
      admin ? 'yes' : 'no',
      flush || admin ? 'yes' : 'no',
      databases?.join(' ') ?? 'all',
    ];
  });
  printText(
    options,
    formatTable([
      ['USER', 'LOGIN', 'READS', 'WRITES', 'CHANNELS', 'METRICS', 'ADMIN', 'FLUSH', 'DATABASES'],
      ...rows,
    ]),
  );
}

/** The permissions as they are stored. Of the secrets, it tells only whether they are set. */
function toUserJson(name: string, { password, token, databases, ...permissions }: StoredUser): object {
  return {
    name,
    has_password: password !== undefined,
    has_token: token !== undefined,
    ...resolvePermissions(permissions),
    ...(databases && { databases }),
  };
}

function formatPrefixes(prefixes: readonly string[]): string {
  if (prefixes.includes('')) return 'all';
  return prefixes.length === 0 ? '-' : prefixes.map((prefix) => `${prefix}*`).join(' ');
}
