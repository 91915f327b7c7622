/** Defines the commands that can reach a session (call.ts), from the same descriptions as data commands (command/define-command.ts). */

import { createBaseCommand, type Definition, type Traits } from '../command/define-command.ts';
import { createDispatcher } from '../command/subcommands.ts';
import type {
  Command,
  CommandHandler,
  Exclusive,
  KeylessCommand,
  ScriptCommand,
  ServerCommand,
} from './call.ts';

/**
 * Builds a command with exactly one handler: `script` (`EVAL`), `keyless` (`ECHO`, which scripts may call too), or `run` for a command on
 * the connection or the node (`INFO`).
 */
export function defineServerCommand(
  syntax: string,
  traits: Traits,
  summary: string,
  definition: Exclusive<Definition<ScriptCommand> | Definition<KeylessCommand> | Definition<ServerCommand>>,
): Command {
  return Object.assign(createBaseCommand(syntax, traits, summary), definition);
}

/** Defines a command whose subcommands act on the connection or the node. */
export function defineSubcommands(
  syntax: string,
  traits: Traits,
  summary: string,
  subcommands: Readonly<Record<string, CommandHandler>>,
): Command {
  const run = createDispatcher(syntax, subcommands);
  return defineServerCommand(syntax, traits, summary, { run, checkSubcommand: run.check });
}
