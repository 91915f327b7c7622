/**
 * Defines a command from a compact description. Unlike Valkey's JSON table, it keeps the metadata beside the implementation:
 *
 *   defineCommand('hlen key', 'hash fast 2.0.0', 'Returns the number of fields.', (handle) => …)
 *
 * The first argument is the syntax as documented, from which the arity and the key positions are derived. The second lists the command
 * group, the flags, and the Redis version that the command follows. Further flags, command tips and ACL categories for `COMMAND`
 * may follow the version: `'hash write fast 2.0.0 denyoom'`.
 *
 * A command with keys requires read or write access to them. Any other command must declare the permission that it needs; otherwise no user
 * may run it. For example, `needs:user` applies to the whole command, and `needs:admin=kill,pause` to two subcommands.
 */

import type { Permission } from '../../serving/access/permission.ts';
import { keyNamePattern } from './argument-docs.ts';
import {
  extractKeys,
  type CommandFlag,
  type CommandGroup,
  type KeySpec,
  type CommandSpec,
  type KeyHandler,
  type BaseCommand,
  type BlockingParser,
  type DataCommand,
} from './command.ts';
import { takeInOperation } from './take-request.ts';

/** A version of Redis, such as `7.0.0`. */
export type RedisVersion = `${number}.${number}.${number}`;
type Flags =
  | ''
  | `${CommandFlag} `
  | `${CommandFlag} ${CommandFlag} `
  | `${CommandFlag} ${CommandFlag} ${CommandFlag} `;
/** The group, flags, version and remarks of a command. */
export type Traits = `${CommandGroup} ${Flags}${RedisVersion}${'' | ` ${string}`}`;

/**
 * Properties that can't be derived from the definition. `arity` and `keys` are given only if the values derived from the syntax would be
 * wrong.
 */
export type Definition<Kind> = Omit<Kind, keyof CommandSpec | 'event'> &
  Partial<Pick<BaseCommand, 'arity' | 'keys' | 'event'>>;
type DataDefinition = Omit<Definition<DataCommand>, 'onKey' | 'blocking'> &
  (
    | { readonly onKey: KeyHandler; readonly blocking?: never }
    | { readonly blocking: BlockingParser; readonly onKey?: never }
  );

/**
 * The optional properties of all kinds of command. Every command has them, in this order, so that V8 gives all commands one hidden class. With dozens of
 * classes, each read of a property would be a hash lookup, and a call reads about twenty.
 */
const absentOptions = {
  onKey: undefined,
  blocking: undefined,
  script: undefined,
  keyless: undefined,
  run: undefined,
  keyIndex: undefined,
  elements: undefined,
  prepare: undefined,
  withSource: undefined,
  checkSubcommand: undefined,
  scriptVariant: undefined,
  isBlind: undefined,
  deletesKeys: undefined,
  mergeMode: undefined,
  plainArgCount: undefined,
  batchesByKey: undefined,
  batchesByGroup: undefined,
  selectVariant: undefined,
  isPipelineBarrier: undefined,
  isIdempotent: undefined,
  isReadOnly: undefined,
  seemsReadOnly: undefined,
  changesOnlyExpiry: undefined,
  mayWake: undefined,
  publishes: undefined,
  changesClusterState: undefined,
  needsConnection: undefined,
  slowHint: undefined,
  changesSubscriptions: undefined,
  bypassesMulti: undefined,
};

/**
 * Builds a data command, which sees only the values of its keys, and never the client's session. A function given as `definition` is the
 * `onKey` handler. To set other properties, pass an object, such as `{ event: 'set', onKey }`. A blocking command has `blocking` instead.
 *
 * The handler runs as one atomic update, and the same handler runs in transactions, scripts and plain writes. It may be retried, so it must
 * depend only on the value and the command's arguments. If its work grows with a collection, make it a generator that yields every few
 * milliseconds (`core/async/time-slicing.ts`). It reaches further keys through `handle.forKey`.
 *
 * Tests expect Redis to have every command with a version up to 7.4.0.
 */
export function defineCommand(
  syntax: string,
  traits: Traits,
  summary: string,
  definition: DataDefinition | KeyHandler,
): DataCommand {
  const base = createBaseCommand(syntax, traits, summary);
  return Object.assign(
    base,
    deriveCommand(base, typeof definition === 'function' ? { onKey: definition } : definition),
  );
}

/** Parses the description of a command. Its handler and hooks must be assigned to the returned object, so that it keeps its hidden class. */
export function createBaseCommand(syntax: string, traits: Traits, summary: string): BaseCommand {
  const spec = parseSpec(syntax, traits, summary);
  const properties: object = absentOptions;
  return { ...properties, ...spec, event: '', mayWake: mayWake(spec) };
}

/** Completes the definition with the defaults that follow from the command's flags and keys. */
function deriveCommand(base: BaseCommand, options: DataDefinition): DataCommand {
  const command = { ...base, ...options };
  const { name, flags, keys, mergeMode, isPipelineBarrier, isBlind } = command;
  if (command.blocking !== undefined) {
    const { blocking } = command;
    const onKey: KeyHandler = (handle, args) =>
      takeInOperation(handle, blocking(args, extractKeys(command, args)));
    return { ...command, isPipelineBarrier: isPipelineBarrier ?? alwaysTrue, onKey };
  }
  const isWrite = flags.includes('write');
  const keyCommand = { ...command, event: options.event ?? (isWrite ? name : '') };
  // A multi-key command may have a large reply or read undeclared keys, so it counts as multi-key even in a call with one key.
  // Commands that only return a count are exempt.
  if (keys === undefined || !hasSingleKey(keys))
    return mergeMode === 'sum'
      ? keyCommand
      : { ...keyCommand, isPipelineBarrier: isPipelineBarrier ?? alwaysTrue };
  // Only updates are batched, because a batch of reads with large replies could exhaust memory.
  return {
    ...keyCommand,
    keyIndex: keys.first,
    batchesByKey: isWrite && (isPipelineBarrier ?? isBlind) === undefined,
  };
}

function parseSpec(syntax: string, traits: Traits, summary: string): CommandSpec {
  const [name = ''] = syntax.split(' ', 1);
  const [group, ...traitTokens] = traits.split(' ');
  const versionIndex = traitTokens.findIndex((token) => /^\d/.test(token));
  return {
    name,
    arity: parseArity(syntax),
    flags: traitTokens.slice(0, versionIndex) as CommandFlag[],
    group: group as CommandGroup,
    summary,
    syntax: syntax.slice(name.length + 1),
    since: traitTokens.at(versionIndex) ?? '',
    extraFlags: traitTokens.slice(versionIndex + 1).filter((token) => !token.startsWith('needs:')),
    permissions: new Map(traitTokens.flatMap(parsePermissions)),
    isBlocking: traitTokens.includes('blocking'),
    keys: parseKeyPositions(syntax),
  };
}

function mayWake({ name, group, flags, extraFlags }: CommandSpec): boolean {
  if (!flags.includes('write')) return false;
  // Redis marks commands that add data with `denyoom`. `XGROUP SETID` can make old entries deliverable again.
  const addsData = ['list', 'sorted-set', 'stream'].includes(group) && extraFlags.includes('denyoom');
  return addsData || group === 'scripting' || name === 'xgroup';
}

function alwaysTrue(): true {
  return true;
}

function parsePermissions(trait: string): readonly (readonly [subcommand: string, Permission])[] {
  const [, permission, subcommands = ''] = /^needs:(\w+)(?:=(.+))?$/.exec(trait) ?? [];
  return permission === undefined
    ? []
    : subcommands.split(',').map((name) => [name, permission as Permission]);
}

/** Derives the arity from a syntax string; negative if there are optional arguments. Subcommands check their own arity. */
export function parseArity(syntax: string): number {
  if (/^\S+ [A-Z]/.test(syntax)) return -2;
  let requiredSyntax = syntax;
  for (let previous = ''; previous !== requiredSyntax;)
    [previous, requiredSyntax] = [requiredSyntax, requiredSyntax.replace(/ ?\[[^[\]]*\]/g, '')];
  // For a choice such as `<A | B>`, count only the first alternative, which is always the shortest.
  for (let previous = ''; previous !== requiredSyntax;)
    [previous, requiredSyntax] = [requiredSyntax, requiredSyntax.replace(/<([^<>|]*) \|[^<>]*>/g, '$1')];
  const count = requiredSyntax.split(' ').length;
  return syntax.includes('[') ? -count : count;
}

/** Derives the key positions from a syntax string. Undefined if it has no keys, or if subcommands or options precede the keys. */
function parseKeyPositions(syntax: string): KeySpec | undefined {
  const tokens = syntax.replaceAll(/<[^<>]*>/g, 'choice').split(' ');
  const numKeysIndex = tokens.indexOf('numkeys');
  if (numKeysIndex > 0) return { first: numKeysIndex + 1, last: numKeysIndex + 1, step: 1, numKeysIndex };
  const first = tokens.findIndex((token, index) => index > 0 && keyNamePattern.test(token));
  if (first < 0 || tokens.slice(0, first).some((token) => /[A-Z[]/.test(token))) return undefined;
  if (syntax.includes('[key value ...]')) return { first, last: -1, step: 2 };
  if (syntax.includes('key ...]')) return { first, last: syntax.endsWith(' timeout') ? -2 : -1, step: 1 };
  return { first, last: keyNamePattern.test(tokens[first + 1] ?? '') ? first + 1 : first, step: 1 };
}

/** Whether every call has exactly one key, at a fixed position. */
function hasSingleKey({ first, last, numKeysIndex, extract }: KeySpec): boolean {
  return first === last && numKeysIndex === undefined && extract === undefined;
}
