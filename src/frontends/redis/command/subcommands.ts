/**
 * Commands with subcommands, such as `CLIENT` and `XGROUP`. The command's syntax string determines the arity of each subcommand, and is the
 * reply to `HELP`.
 */

import { optionOf, quotedOf, wrongArguments, type Args } from './command-args.ts';
import type { Command, CommandHandler, KeyHandler } from './command.ts';
import { arityOfCall, defineCommand, type Traits } from './define-command.ts';
import { arrayReply, CommandError, simpleReply, type Reply } from '../protocol/reply.ts';

/** The handlers of subcommands, by lower-case name. A subcommand that is not in the syntax string accepts any number of arguments. */
export type Subcommands<Context, Result> = Readonly<Record<string, (context: Context, args: Args) => Result>>;

/** The handler of a command with subcommands. */
export interface SubcommandsBody<Context, Result> {
  (context: Context, args: Args): Result | Reply;
  /**
   * Validates the subcommand and its arity, for `Command.checkSubcommand`. As in Redis, an invalid subcommand inside `MULTI` is rejected
   * instead of queued, and the transaction is aborted.
   */
  readonly check: (args: Args) => void;
}

/** Builds a handler that dispatches to a subcommand. `call` is the command's syntax string. */
export function bySubcommand<Context, Result>(
  call: string,
  subcommands: Subcommands<Context, Result>,
): SubcommandsBody<Context, Result> {
  const [command = ''] = call.split(' ', 1);
  const counts = countsOf(call);
  const check = (args: Args): void => {
    // `COMMAND` is also valid without a subcommand.
    if (args.length < 2) return;
    const name = optionOf(args[1]);
    if (name !== 'help' && !Object.hasOwn(subcommands, name)) throw unknownSubcommand(args);
    const { least = 2, most = Infinity } = counts.get(name) ?? {};
    if (args.length < least || (args.length > most && least === most))
      throw wrongArguments(`${command}|${name}`);
  };
  const run = (context: Context, args: Args): Result | Reply => {
    check(args);
    const name = optionOf(args[1]);
    if (args.length > (counts.get(name)?.most ?? Infinity)) throw wrongSubcommand(args);
    const body = subcommands[name];
    if (body !== undefined) return body(context, args);
    return arrayReply([simpleReply(command.toUpperCase() + call.slice(command.length))]);
  };
  return Object.assign(run, { check });
}

/** Defines a command whose subcommands act on the connection or the node. */
export function defineSubcommands(
  call: string,
  traits: Traits,
  summary: string,
  subcommands: Readonly<Record<string, CommandHandler>>,
): Command {
  const run = bySubcommand(call, subcommands);
  return defineCommand(call, traits, summary, { run, checkSubcommand: run.check });
}

/** Defines a command whose subcommand precedes its key, such as `OBJECT` or `XGROUP`. */
export function defineSubcommandsOnKey(
  call: string,
  traits: Traits,
  summary: string,
  subcommands: Readonly<Record<string, KeyHandler>>,
): Command {
  const keys = { first: 2, last: 2, step: 1 };
  const onKey = bySubcommand(call, subcommands);
  return defineCommand(call, traits, summary, { keys, onKey, checkSubcommand: onKey.check });
}

/** The lower-case names of the subcommands in a syntax string, and `help`. */
export function subcommandsIn(call: string): readonly string[] {
  return [...countsOf(call).keys()];
}

/**
 * The minimum and maximum number of arguments of each subcommand, counting the command and subcommand names. If a subcommand has optional
 * arguments, its maximum is `Infinity`, unless only its last argument is optional.
 */
function countsOf(call: string): ReadonlyMap<string, { readonly least: number; readonly most: number }> {
  const counts = new Map([['help', { least: 2, most: 2 }]]);
  for (const choice of choicesOf(call.replace(/^\S+ (?:\[(.*)\]$)?/, '$1'))) {
    const name = choice.replace(/ .*/, '').toLowerCase();
    const arity = arityOfCall(`command ${choice.toLowerCase()}`);
    const hasOneMore = /^[^[]*\[[\w-]+(?: \| [\w-]+)*\]$/.test(choice);
    const most = arity > 0 ? arity : hasOneMore ? 1 - arity : Infinity;
    const known = counts.get(name) ?? { least: Infinity, most };
    counts.set(name, { least: Math.min(known.least, Math.abs(arity)), most: Math.max(known.most, most) });
  }
  return counts;
}

/** Splits a syntax string at each top-level `|`. A `|` within brackets belongs to an argument. */
function choicesOf(syntax: string): readonly string[] {
  const depthOf = (text: string): number => text.split(/[[<]/).length - text.split(/[\]>]/).length;
  return syntax
    .replaceAll(' | ', (bar, at: number) => (depthOf(syntax.slice(0, at)) === 0 ? '\n' : bar))
    .split('\n');
}

function unknownSubcommand(args: Args): CommandError {
  return subcommandError('unknown subcommand', args);
}

/** Redis' error for a subcommand with invalid arguments. */
export function wrongSubcommand(args: Args): CommandError {
  return subcommandError('unknown subcommand or wrong number of arguments for', args);
}

function subcommandError(text: string, [command, name]: Args): CommandError {
  return new CommandError(
    `ERR ${text} '${quotedOf(name, 128)}'. Try ${optionOf(command).toUpperCase()} HELP.`,
    'latin1',
  );
}
