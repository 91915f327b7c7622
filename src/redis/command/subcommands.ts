/**
 * Commands with subcommands, such as `CLIENT` and `XGROUP`. The command's syntax string determines the arity of each subcommand, and is the
 * reply to `HELP`.
 */

import { toKeyword, formatForError, arityError, type Args } from './command-args.ts';
import type { DataCommand, KeyHandler } from './command.ts';
import { parseArity, defineCommand, type Traits } from './define-command.ts';
import { arrayReply, CommandError, simpleReply, type Reply, type ErrorReason } from '../protocol/reply.ts';

/** The handlers of subcommands, by lower-case name. A subcommand that is not in the syntax string accepts any number of arguments. */
export type Subcommands<Context, Result> = Readonly<Record<string, (context: Context, args: Args) => Result>>;

/** The handler of a command with subcommands. */
export interface SubcommandDispatcher<Context, Result> {
  (context: Context, args: Args): Result | Reply;
  /**
   * Validates the subcommand and its arity, for `Command.checkSubcommand`. As in Redis, an invalid subcommand inside `MULTI` is rejected
   * instead of queued, and the transaction is aborted.
   */
  readonly check: (args: Args) => void;
}

/** Builds a handler that dispatches to a subcommand. `syntax` is the command's syntax string. */
export function createDispatcher<Context, Result>(
  syntax: string,
  subcommands: Subcommands<Context, Result>,
): SubcommandDispatcher<Context, Result> {
  const [command = ''] = syntax.split(' ', 1);
  const arities = parseArities(syntax);
  const check = (args: Args): void => {
    // `COMMAND` is also valid without a subcommand.
    if (args.length < 2) return;
    const name = toKeyword(args[1]);
    if (name !== 'help' && !Object.hasOwn(subcommands, name)) throw unknownSubcommandError(args);
    const { min = 2, max = Infinity } = arities.get(name) ?? {};
    if (args.length < min || (args.length > max && min === max)) throw arityError(`${command}|${name}`);
  };
  const run = (context: Context, args: Args): Result | Reply => {
    check(args);
    const name = toKeyword(args[1]);
    if (args.length > (arities.get(name)?.max ?? Infinity)) throw subcommandArityError(args);
    const handler = subcommands[name];
    if (handler !== undefined) return handler(context, args);
    return arrayReply([simpleReply(command.toUpperCase() + syntax.slice(command.length))]);
  };
  return Object.assign(run, { check });
}

/** Defines a command whose subcommand precedes its key, such as `OBJECT` or `XGROUP`. */
export function defineKeySubcommands(
  syntax: string,
  traits: Traits,
  summary: string,
  subcommands: Readonly<Record<string, KeyHandler>>,
): DataCommand {
  const keys = { first: 2, last: 2, step: 1 };
  const onKey = createDispatcher(syntax, subcommands);
  return defineCommand(syntax, traits, summary, { keys, onKey, checkSubcommand: onKey.check });
}

/** The lower-case names of the subcommands in a syntax string, and `help`. */
export function listSubcommands(syntax: string): readonly string[] {
  return [...parseArities(syntax).keys()];
}

/**
 * The minimum and maximum number of arguments of each subcommand, counting the command and subcommand names. If a subcommand has optional
 * arguments, its maximum is `Infinity`, unless only its last argument is optional.
 */
function parseArities(syntax: string): ReadonlyMap<string, { readonly min: number; readonly max: number }> {
  const arities = new Map([['help', { min: 2, max: 2 }]]);
  for (const choice of splitChoices(syntax.replace(/^\S+ (?:\[(.*)\]$)?/, '$1'))) {
    const name = choice.replace(/ .*/, '').toLowerCase();
    const arity = parseArity(`command ${choice.toLowerCase()}`);
    const hasOneOptional = /^[^[]*\[[\w-]+(?: \| [\w-]+)*\]$/.test(choice);
    const max = arity > 0 ? arity : hasOneOptional ? 1 - arity : Infinity;
    const existing = arities.get(name) ?? { min: Infinity, max };
    arities.set(name, { min: Math.min(existing.min, Math.abs(arity)), max: Math.max(existing.max, max) });
  }
  return arities;
}

/** Splits a syntax string at each top-level `|`. A `|` within brackets belongs to an argument. */
function splitChoices(syntax: string): readonly string[] {
  const bracketDepth = (text: string): number => text.split(/[[<]/).length - text.split(/[\]>]/).length;
  return syntax
    .replaceAll(' | ', (bar, offset: number) => (bracketDepth(syntax.slice(0, offset)) === 0 ? '\n' : bar))
    .split('\n');
}

function unknownSubcommandError(args: Args): CommandError {
  return subcommandError('unknown subcommand', args, 'unknown command');
}

/** Redis' error for a subcommand with invalid arguments. */
export function subcommandArityError(args: Args): CommandError {
  return subcommandError('unknown subcommand or wrong number of arguments for', args, 'arity');
}

function subcommandError(text: string, [command, name]: Args, reason: ErrorReason): CommandError {
  return new CommandError(
    `ERR ${text} '${formatForError(name, 128)}'. Try ${toKeyword(command).toUpperCase()} HELP.`,
    'latin1',
    reason,
  );
}
