/** The table of all commands by name, and `COMMAND`, which describes them to clients. */

import { aclCommands } from '../connection/acl-commands.ts';
import { clientCommands } from '../connection/client-commands.ts';
import { extractKeyArguments } from '../../command/command.ts';
import type { Command } from '../../engine/call.ts';
import { listCategories, commandDocsReply, commandInfoReply } from './command-description.ts';
import { toKeyword, toName, formatForError, syntaxError, arityError } from '../../command/command-args.ts';
import { fieldExpiryCommands } from '../../data-types/collections/field-expiry-commands.ts';
import { hashCommands } from '../../data-types/collections/hash-commands.ts';
import { sortedSetCommands } from '../../data-types/collections/sorted-set-commands.ts';
import { listCommands } from '../../data-types/collections/list-commands.ts';
import { setCommands } from '../../data-types/collections/set-commands.ts';
import { clusterCommands } from '../cluster/cluster-commands.ts';
import { connectionCommands } from '../connection/connection-commands.ts';
import { loginCommands } from '../connection/login-commands.ts';
import { dumpCommands } from '../../data-types/dump/dump-commands.ts';
import { expiryCommands } from '../../data-types/keys/expiry-commands.ts';
import { flushCommands } from '../keyspace/flush-commands.ts';
import { matchesGlob } from '../../../core/keys/glob.ts';
import { functionCommands } from '../../lua/functions/function-commands.ts';
import { keyCommands } from '../../data-types/keys/key-commands.ts';
import { geoCommands } from '../../data-types/geo/geo-commands.ts';
import { describeModuleAlternative, findUnsupportedMessage } from './unsupported-commands.ts';
import {
  arrayReply,
  CommandError,
  integerReply,
  mapReply,
  nullReply,
  textReply,
  type Reply,
} from '../../protocol/reply.ts';
import { scanCommands } from '../keyspace/scan-commands.ts';
import { pubsubCommands } from '../pubsub/pubsub-commands.ts';
import { claimCommands } from '../../data-types/streams/claim-commands.ts';
import { groupCommands } from '../../data-types/streams/group-commands.ts';
import { streamReadCommands } from '../../data-types/streams/read-commands.ts';
import { streamCommands } from '../../data-types/streams/stream-commands.ts';
import { scriptCommands } from '../../lua/scripts/script-commands.ts';
import { createSourceClassifier } from '../../lua/scripts/trial-reads.ts';
import { ScriptRunner } from '../../lua/scripts/script-runner.ts';
import { sentinelCommands } from '../sentinel/sentinel-commands.ts';
import { serverCommands } from '../admin/server-commands.ts';
import { bitCommands } from '../../data-types/strings/bit-commands.ts';
import { bitFieldCommands } from '../../data-types/strings/bit-field-commands.ts';
import { hyperLogLogCommands } from '../../data-types/strings/hyperloglog-commands.ts';
import { stringEditCommands } from '../../data-types/strings/string-edit-commands.ts';
import { stringCommands } from '../../data-types/strings/string-commands.ts';
import { moveCommands } from '../../data-types/multi-key/move-commands.ts';
import { setAlgebraCommands } from '../../data-types/multi-key/set-algebra-commands.ts';
import { sortCommands } from '../../data-types/multi-key/sort-commands.ts';
import { sortedSetAlgebraCommands } from '../../data-types/multi-key/sorted-set-algebra-commands.ts';
import { stringAlgebraCommands } from '../../data-types/multi-key/string-algebra-commands.ts';
import { transactionCommands } from '../../engine/transactions/transaction-commands.ts';
import { popCommands } from '../../data-types/collections/pop-commands.ts';
import type { Session } from '../session.ts';
import { keysAndFlagsReply } from './key-specs.ts';
import { createDispatcher, listSubcommands } from '../../command/subcommands.ts';
import { defineServerCommand } from '../../engine/define-server-command.ts';

const commandSyntax =
  'command [COUNT | LIST [FILTERBY <MODULE module | ACLCAT category | PATTERN pattern>] | INFO [name ...] | DOCS [name ...] | ' +
  'GETKEYS command [argument ...] | GETKEYSANDFLAGS command [argument ...]]';
const commandSubcommands = createDispatcher<Session, Reply>(commandSyntax, {
  count: () => integerReply(commands.length),
  list: (_session, args) => arrayReply(listCommandNames(args).map(textReply)),
  info: (_session, args) =>
    arrayReply(lookupNamedCommands(args).map((command) => (command ? commandInfoReply(command) : nullReply))),
  docs: (_session, args) =>
    mapReply(
      Object.fromEntries(
        lookupNamedCommands(args).flatMap((command) =>
          command ? [[command.name, commandDocsReply(command)]] : [],
        ),
      ),
    ),
  getkeys: (_session, args) =>
    arrayReply(
      extractKeyArguments(lookupGetKeysTarget(args), args.slice(2)).map((value) => ({ kind: 'bulk', value })),
    ),
  getkeysandflags: (_session, args) => keysAndFlagsReply(lookupGetKeysTarget(args), args.slice(2)),
});
const introspectionCommand: Command = defineServerCommand(
  commandSyntax,
  'server loading stale 2.8.13 @connection nondeterministic_output_order needs:user',
  'Describes the supported commands.',
  {
    checkSubcommand: commandSubcommands.check,
    run: (session, args) =>
      args.length === 1 ? arrayReply(commands.map(commandInfoReply)) : commandSubcommands(session, args),
  },
);

const scriptRunner = new ScriptRunner((args) => lookupCommand(args));
const namesOnlyReads = createSourceClassifier((name) => commandsByName.get(name));

/** Preloads the Lua engine, so that the first script does not wait a few hundred milliseconds for it to load. */
export function preloadLua(): void {
  scriptRunner.warmUp();
}

/** All commands, in the order in which the documentation lists them. */
export const commands: readonly Command[] = [
  ...stringCommands,
  ...stringEditCommands,
  ...bitCommands,
  ...bitFieldCommands,
  ...hyperLogLogCommands,
  ...hashCommands,
  ...fieldExpiryCommands,
  ...setCommands,
  ...sortedSetCommands,
  ...listCommands,
  ...popCommands,
  ...streamCommands,
  ...streamReadCommands,
  ...groupCommands,
  ...claimCommands,
  ...geoCommands,
  ...keyCommands,
  ...moveCommands,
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
  ...scriptCommands(scriptRunner, namesOnlyReads),
  ...functionCommands(scriptRunner, namesOnlyReads),
  introspectionCommand,
];

const commandsByName: ReadonlyMap<string, Command> = new Map(
  // Index both spellings to avoid a case conversion: client libraries send names in upper case, and people type them in lower case.
  commands.flatMap((command) => [
    [command.name, command],
    [command.name.toUpperCase(), command],
  ]),
);

/** Whether the command's arity allows `count` arguments, including the command name. */
export function matchesArity(command: Command, count: number): boolean {
  return command.arity >= 0 ? count === command.arity : count >= -command.arity;
}

/**
 * Looks up the command of a request. Throws `CommandError` if the command is unknown or unsupported, or has the wrong number of arguments.
 */
export function lookupCommand(args: readonly Buffer[]): Command {
  const name = toName(args[0]);
  const command = commandsByName.get(name) ?? commandsByName.get(name.toLowerCase());
  if (command === undefined) {
    const errorMessage = findUnsupportedMessage(name.toLowerCase());
    throw errorMessage === undefined ? unknownCommandError(args) : new CommandError(errorMessage);
  }
  if (!matchesArity(command, args.length)) throw arityError(command.name);
  command.checkSubcommand?.(args);
  return command.selectVariant?.(args) ?? command;
}

/** Whether `name` is a Redis command, including commands that this store does not support. Case-insensitive. */
export function isCommandName(name: string): boolean {
  return commandsByName.has(name.toLowerCase()) || findUnsupportedMessage(name.toLowerCase()) !== undefined;
}

/** Redis' "unknown command" error, which quotes up to 128 bytes of the name and about 128 bytes of the arguments. */
function unknownCommandError(args: readonly Buffer[]): CommandError {
  let argsPreview = '';
  for (const arg of args.slice(1)) {
    if (argsPreview.length >= 128) break;
    argsPreview += `'${formatForError(arg, 128 - argsPreview.length)}' `;
  }
  const text = `ERR unknown command '${formatForError(args[0], 128)}', with args beginning with: ${argsPreview}`;
  return new CommandError(
    text + describeModuleAlternative(formatForError(args[0], 128).toLowerCase()),
    'latin1',
    'unknown command',
  );
}

/** Looks up the command names that follow `COMMAND INFO` or `COMMAND DOCS`. Returns all commands if no name is given. */
function lookupNamedCommands(args: readonly Buffer[]): readonly (Command | undefined)[] {
  return args.length === 2 ? commands : args.slice(2).map((name) => commandsByName.get(toKeyword(name)));
}

/** The names that `COMMAND LIST` returns. A subcommand is listed as `client|kill`. */
function listCommandNames(args: readonly Buffer[]): readonly string[] {
  const namesWithSubcommands = ({ name, syntax, checkSubcommand }: Command): readonly string[] => [
    name,
    ...(checkSubcommand === undefined
      ? []
      : listSubcommands(`${name} ${syntax}`).map((subcommand) => `${name}|${subcommand}`)),
  ];
  if (args.length === 2) return commands.flatMap(namesWithSubcommands);
  const [filter, value] = [toKeyword(args[3]), args[4]];
  if (args.length !== 5 || value === undefined || toKeyword(args[2]) !== 'filterby') throw syntaxError();
  switch (filter) {
    case 'module':
      return [];
    case 'aclcat':
      return commands
        .filter((command) => listCategories(command).includes(toKeyword(value)))
        .flatMap(namesWithSubcommands);
    case 'pattern':
      return commands
        .flatMap(namesWithSubcommands)
        .filter((name) => matchesGlob(Buffer.from(toKeyword(value)), Buffer.from(name)));
    default:
      throw syntaxError();
  }
}

/** Looks up the full command that follows `COMMAND GETKEYS` or `COMMAND GETKEYSANDFLAGS`. */
function lookupGetKeysTarget(args: readonly Buffer[]): Command {
  const targetArgs = args.slice(2);
  const command = commandsByName.get(toKeyword(targetArgs[0]));
  if (command === undefined) throw new CommandError('ERR Invalid command specified');
  if (command.keys === undefined) throw new CommandError('ERR The command has no key arguments');
  if (!matchesArity(command, targetArgs.length)) {
    throw new CommandError('ERR Invalid number of arguments specified for command');
  }
  return command.selectVariant?.(targetArgs) ?? command;
}
