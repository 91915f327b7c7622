/**
 * `ACL`: describes the users in Redis' format. The command is read-only, since users are defined in nodes.json
 * (`docs/operations/security.md#users`).
 */

import { randomBytes } from 'node:crypto';
import { isAllowed } from '../../../serving/access/access.ts';
import { defaultUser, User, type UserEntry } from '../../../serving/access/users.ts';
import type { Command } from '../../engine/call.ts';
import { categories, listCategories } from '../table/command-description.ts';
import { toKeyword, formatForError, type Args } from '../../command/command-args.ts';
import { parseInteger } from '../../protocol/numbers.ts';
import {
  arrayReply,
  CommandError,
  mapReply,
  nullReply,
  textReply,
  type Reply,
} from '../../protocol/reply.ts';
import type { Session } from '../session.ts';
import { createDispatcher } from '../../command/subcommands.ts';
import { defineServerCommand } from '../../engine/define-server-command.ts';

const syntax = 'WHOAMI | LIST | USERS | GETUSER username | CAT [category] | GENPASS [bits]';
const passwordBits = { default: 256, max: 4_096 } as const;
/** The default user, with all permissions. It is shown if no users are configured. */
const unrestrictedUser: UserEntry = {
  name: defaultUser,
  read: [],
  write: [''],
  isMonitor: true,
  isAdmin: true,
};

/** Defines the `ACL` command. `getCommands` returns the full command table. */
export function aclCommands(getCommands: () => readonly Command[]): readonly Command[] {
  const run = createDispatcher<Session, Reply>(`acl ${syntax}`, {
    whoami: ({ user }) => textReply(user?.name ?? defaultUser),
    list: (session) =>
      arrayReply(listUsers(session).map((entry) => textReply(formatUser(entry, getCommands())))),
    users: (session) => arrayReply(listUsers(session).map(({ name }) => textReply(name))),
    getuser: (session, args) => {
      const entry = listUsers(session).find(({ name }) => name === args[2]?.toString());
      return entry === undefined ? nullReply : userReply(entry, getCommands());
    },
    cat: (_session, args) => arrayReply(runAclCat(getCommands(), args[2]).map(textReply)),
    genpass: (_session, args) => textReply(generatePassword(args[2])),
    ...Object.fromEntries(
      'deluser dryrun load log save setuser'.split(' ').map((name) => [name, rejectUnsupported]),
    ),
  });
  return [
    defineServerCommand(
      `acl ${syntax}`,
      'connection loading stale 6.0.0 needs:user needs:admin=list,users,getuser secret',
      'Lists users and their permissions as Redis ACL rules, lists command categories, or generates a password.',
      { run, checkSubcommand: run.check },
    ),
  ];
}

function rejectUnsupported(_session: Session, args: Args): never {
  const name = toKeyword(args[1]).toUpperCase();
  throw new CommandError(
    `ERR ACL ${name} is not supported: users are defined in the nodes file. Change them with \`mini-dynamo user\``,
  );
}

function listUsers({ server }: Session): readonly UserEntry[] {
  return server.access.users?.entries ?? [unrestrictedUser];
}

interface Rules {
  readonly flags: readonly string[];
  readonly passwords: readonly string[];
  readonly commands: string;
  readonly keys: string;
  readonly channels: string;
  /** The rule of Valkey for a user who is confined to databases; otherwise empty. */
  readonly databases: string;
}

function buildRules(entry: UserEntry, allCommands: readonly Command[]): Rules {
  const { token, confinement, channels = [], isAdmin } = entry;
  const { read, write } = confinement ?? entry;
  const user = new User(entry);
  const toPatterns = (sigil: string, prefixes: readonly string[]): string[] =>
    prefixes.map((prefix) => `${sigil}${prefix.replaceAll(/[\\*?[\]]/g, String.raw`\$&`)}*`);
  return {
    flags: ['on', ...(user.isAnonymous ? ['nopass'] : [])],
    // Redis lists the SHA-256 hash of each password. This server uses SHA-256 only for access tokens. Passwords use a slower hash, so they
    // are not listed.
    passwords: token === undefined ? [] : [Buffer.from(token.slice(8), 'base64').toString('hex')],
    commands: ['+@all', ...listCommandRules(user, allCommands)].join(' '),
    keys: [...toPatterns('~', isAdmin ? [''] : write), ...toPatterns('%R~', isAdmin ? [] : read)].join(' '),
    channels: toPatterns('&', isAdmin ? [''] : channels).join(' '),
    databases: confinement ? `db=${confinement.databases.join()}` : '',
  };
}

/**
 * Returns a `-name` ACL rule for each command that the user may not run, whatever the key. A subcommand whose permission differs from its
 * command's gets a separate rule, `+name|subcommand` or `-name|subcommand`.
 */
function listCommandRules(user: User, commands: readonly Command[]): readonly string[] {
  return commands.flatMap(({ name, permissions, keys }) => {
    // Skip commands that need only key permissions, since the key patterns cover them.
    if (keys !== undefined && !permissions.has('')) return [];
    const isAllowedByDefault =
      name === 'flushall' ? user.mayFlush('all') : isAllowed(user, permissions.get(''), []);
    const exceptions = [...permissions].filter(
      ([subcommand, permission]) =>
        subcommand !== '' && isAllowed(user, permission, []) !== isAllowedByDefault,
    );
    return [
      ...(isAllowedByDefault ? [] : [`-${name}`]),
      ...exceptions.map(([subcommand]) => `${isAllowedByDefault ? '-' : '+'}${name}|${subcommand}`),
    ];
  });
}

function formatUser(entry: UserEntry, allCommands: readonly Command[]): string {
  const { flags, passwords, commands, keys, channels, databases } = buildRules(entry, allCommands);
  const hashRules = passwords.map((hash) => `#${hash}`);
  const rules = [
    ...flags,
    ...hashRules,
    keys,
    entry.isAdmin ? '' : 'resetchannels',
    channels,
    databases,
    commands,
  ];
  return ['user', entry.name, ...rules].filter((rule) => rule !== '').join(' ');
}

function userReply(entry: UserEntry, allCommands: readonly Command[]): Reply {
  const { flags, passwords, commands, keys, channels, databases } = buildRules(entry, allCommands);
  return mapReply({
    flags: { kind: 'set', items: flags.map(textReply) },
    passwords: arrayReply(passwords.map(textReply)),
    commands: textReply(commands),
    keys: textReply(keys),
    channels: textReply(channels),
    ...(databases !== '' && { databases: textReply(databases) }),
    selectors: arrayReply([]),
  });
}

/** Lists all ACL categories, or the commands in `category` if it is given. */
function runAclCat(commands: readonly Command[], category: Buffer | undefined): readonly string[] {
  if (category === undefined) return categories;
  const name = toKeyword(category);
  if (!categories.includes(name)) {
    throw new CommandError(`ERR Unknown category '${formatForError(category, 128)}'`, 'latin1');
  }
  return commands.filter((command) => listCategories(command).includes(name)).map((command) => command.name);
}

function generatePassword(arg: Buffer | undefined): string {
  const bits = arg === undefined ? passwordBits.default : parseInteger(arg);
  if (bits <= 0 || bits > passwordBits.max) {
    throw new CommandError(
      `ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to ${passwordBits.max}`,
    );
  }
  // One hexadecimal digit per four bits.
  return randomBytes(Math.ceil(bits / 8))
    .toString('hex')
    .slice(0, Math.ceil(bits / 4));
}
