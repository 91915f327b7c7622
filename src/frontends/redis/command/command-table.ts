/** The table of all commands by name, and `COMMAND`, which describes them to clients. */

import { aclCommands } from '../connection/acl-commands.ts';
import { clientCommands } from '../connection/client-commands.ts';
import { type Command, keysOf } from './command.ts';
import { categoriesOf, docsOf, infoOf } from './command-description.ts';
import { optionOf, quotedOf, syntaxError, wrongArguments } from './command-args.ts';
import { defineCommand } from './define-command.ts';
import { fieldExpiryCommands } from '../collections/field-expiry-commands.ts';
import { hashCommands } from '../collections/hash-commands.ts';
import { sortedSetCommands } from '../collections/sorted-set-commands.ts';
import { listCommands } from '../collections/list-commands.ts';
import { setCommands } from '../collections/set-commands.ts';
import { clusterCommands } from '../cluster/cluster-commands.ts';
import { connectionCommands } from '../connection/connection-commands.ts';
import { loginCommands } from '../connection/login-commands.ts';
import { dumpCommands } from '../keys/dump-commands.ts';
import { expiryCommands } from '../keys/expiry-commands.ts';
import { flushCommands } from '../keys/flush-commands.ts';
import { matchesGlob } from '../../../core/keys/glob.ts';
import { functionCommands } from '../functions/function-commands.ts';
import { keyCommands } from '../keys/key-commands.ts';
import { geoCommands } from '../geo/geo-commands.ts';
import { whyRefused } from './unsupported-commands.ts';
import {
  arrayReply,
  CommandError,
  integerReply,
  mapReply,
  nullReply,
  textReply,
  type Reply,
} from '../protocol/reply.ts';
import { scanCommands } from '../keys/scan-commands.ts';
import { pubsubCommands } from '../pubsub/pubsub-commands.ts';
import { claimCommands } from '../streams/claim-commands.ts';
import { groupCommands } from '../streams/group-commands.ts';
import { readingCommands } from '../streams/reading-commands.ts';
import { streamCommands } from '../streams/stream-commands.ts';
import { scriptCommands } from '../scripts/script-commands.ts';
import { ScriptRunner } from '../scripts/script-runner.ts';
import { sentinelCommands } from '../sentinel/sentinel-commands.ts';
import { serverCommands } from '../admin/server-commands.ts';
import { bitCommands } from '../strings/bit-commands.ts';
import { bitFieldCommands } from '../strings/bit-field-commands.ts';
import { countingCommands } from '../strings/counting-commands.ts';
import { editingCommands } from '../strings/editing-commands.ts';
import { stringCommands } from '../strings/string-commands.ts';
import { movingCommands } from '../multi-key/moving-commands.ts';
import { setAlgebraCommands } from '../multi-key/set-algebra-commands.ts';
import { sortCommands } from '../multi-key/sort-commands.ts';
import { sortedSetAlgebraCommands } from '../multi-key/sorted-set-algebra-commands.ts';
import { stringAlgebraCommands } from '../multi-key/string-algebra-commands.ts';
import { transactionCommands } from '../transactions/transaction-commands.ts';
import { takingCommands } from '../blocking/taking-commands.ts';
import type { Session } from '../session.ts';
import { keysWithFlags } from './key-specs.ts';
import { bySubcommand, subcommandsIn } from './subcommands.ts';

const describingCall =
  'command [COUNT | LIST [FILTERBY <MODULE module | ACLCAT category | PATTERN pattern>] | INFO [name ...] | DOCS [name ...] | ' +
  'GETKEYS command [argument ...] | GETKEYSANDFLAGS command [argument ...]]';
const describeSome = bySubcommand<Session, Reply>(describingCall, {
  count: () => integerReply(commands.length),
  list: (_session, args) => arrayReply(listed(args).map(textReply)),
  info: (_session, args) => arrayReply(named(args).map((command) => (command ? infoOf(command) : nullReply))),
  docs: (_session, args) =>
    mapReply(
      Object.fromEntries(
        named(args).flatMap((command) => (command ? [[command.name, docsOf(command)]] : [])),
      ),
    ),
  getkeys: (_session, args) =>
    arrayReply(keysOf(describedBy(args), args.slice(2)).map((value) => ({ kind: 'bulk', value }))),
  getkeysandflags: (_session, args) => keysWithFlags(describedBy(args), args.slice(2)),
});
const describing: Command = defineCommand(
  describingCall,
  'server loading stale 2.8.13 @connection nondeterministic_output_order needs:user',
  'Describes the supported commands.',
  {
    checkSubcommand: describeSome.check,
    run: (session, args) =>
      args.length === 1 ? arrayReply(commands.map(infoOf)) : describeSome(session, args),
  },
);

const scripts = new ScriptRunner((args) => commandOf(args));

/** Preloads the Lua engine, so that the first script does not wait a few hundred milliseconds for it to load. */
export function prepareScripts(): void {
  scripts.prepare();
}

/** All commands, in the order in which the documentation lists them. */
export const commands: readonly Command[] = [
  ...stringCommands,
  ...editingCommands,
  ...bitCommands,
  ...bitFieldCommands,
  ...countingCommands,
  ...hashCommands,
  ...fieldExpiryCommands,
  ...setCommands,
  ...sortedSetCommands,
  ...listCommands,
  ...takingCommands,
  ...streamCommands,
  ...readingCommands,
  ...groupCommands,
  ...claimCommands,
  ...geoCommands,
  ...keyCommands,
  ...movingCommands,
  ...setAlgebraCommands,
  ...sortedSetAlgebraCommands,
  ...stringAlgebraCommands,
  ...sortCommands,
  ...expiryCommands,
  ...dumpCommands,
  ...scanCommands,
  ...flushCommands,
  ...connectionCommands,
  ...loginCommands,
  ...aclCommands(() => commands),
  ...clientCommands,
  ...transactionCommands,
  ...pubsubCommands,
  ...serverCommands,
  ...clusterCommands,
  ...sentinelCommands,
  ...scriptCommands(scripts),
  ...functionCommands(scripts),
  describing,
];

const byName: ReadonlyMap<string, Command> = new Map(
  // Index both spellings to avoid a case conversion: client libraries send names in upper case, and people type them in lower case.
  commands.flatMap((command) => [
    [command.name, command],
    [command.name.toUpperCase(), command],
  ]),
);

/** Whether the command's arity allows `count` arguments, including the command name. */
export function takesWords(command: Command, count: number): boolean {
  return command.arity >= 0 ? count === command.arity : count >= -command.arity;
}

/**
 * Looks up the command of a request. Throws `CommandError` if the command is unknown or unsupported, or has the wrong number of arguments.
 */
export function commandOf(args: readonly Buffer[]): Command {
  const name = args[0]?.toString('latin1', 0, 64) ?? '';
  const command = byName.get(name) ?? byName.get(name.toLowerCase());
  if (command === undefined) {
    const refusal = whyRefused(name.toLowerCase());
    throw refusal === undefined ? unknownCommand(args) : new CommandError(refusal);
  }
  if (!takesWords(command, args.length)) throw wrongArguments(command.name);
  command.checkSubcommand?.(args);
  return command.otherFor?.(args) ?? command;
}

/** Whether `name` is a Redis command, including commands that this store does not support. Case-insensitive. */
export function isCommandName(name: string): boolean {
  return byName.has(name.toLowerCase()) || whyRefused(name.toLowerCase()) !== undefined;
}

/** Redis' "unknown command" error, which quotes up to 128 bytes of the name and about 128 bytes of the arguments. */
function unknownCommand(args: readonly Buffer[]): CommandError {
  let beginning = '';
  for (const arg of args.slice(1)) {
    if (beginning.length >= 128) break;
    beginning += `'${quotedOf(arg, 128 - beginning.length)}' `;
  }
  const text = `ERR unknown command '${quotedOf(args[0], 128)}', with args beginning with: ${beginning}`;
  return new CommandError(text, 'latin1');
}

/** Looks up the command names that follow `COMMAND INFO` or `COMMAND DOCS`. Returns all commands if no name is given. */
function named(args: readonly Buffer[]): readonly (Command | undefined)[] {
  return args.length === 2 ? commands : args.slice(2).map((name) => byName.get(optionOf(name)));
}

/** The names that `COMMAND LIST` returns. A subcommand is listed as `client|kill`. */
function listed(args: readonly Buffer[]): readonly string[] {
  const namesOf = ({ name, syntax, checkSubcommand }: Command): readonly string[] => [
    name,
    ...(checkSubcommand === undefined
      ? []
      : subcommandsIn(`${name} ${syntax}`).map((each) => `${name}|${each}`)),
  ];
  if (args.length === 2) return commands.flatMap(namesOf);
  const [filter, value] = [optionOf(args[3]), args[4]];
  if (args.length !== 5 || value === undefined || optionOf(args[2]) !== 'filterby') throw syntaxError();
  switch (filter) {
    case 'module':
      return [];
    case 'aclcat':
      return commands.filter((command) => categoriesOf(command).includes(optionOf(value))).flatMap(namesOf);
    case 'pattern':
      return commands
        .flatMap(namesOf)
        .filter((name) => matchesGlob(Buffer.from(optionOf(value)), Buffer.from(name)));
    default:
      throw syntaxError();
  }
}

/** Looks up the full command that follows `COMMAND GETKEYS` or `COMMAND GETKEYSANDFLAGS`. */
function describedBy(args: readonly Buffer[]): Command {
  const call = args.slice(2);
  const command = byName.get(optionOf(call[0]));
  if (command === undefined) throw new CommandError('ERR Invalid command specified');
  if (command.keys === undefined) throw new CommandError('ERR The command has no key arguments');
  if (!takesWords(command, call.length)) {
    throw new CommandError('ERR Invalid number of arguments specified for command');
  }
  return command.otherFor?.(call) ?? command;
}
