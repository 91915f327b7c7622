/**
 * Defines a command from a compact description:
 *
 *   defineCommand('hlen key', 'hash fast 2.0.0', 'Returns the number of fields.', (cell) => …)
 *
 * The first argument is the syntax as documented, from which the arity and the key positions are derived. The second lists the command
 * group, the flags, and the Redis version that the command follows. Remarks (further flags, command tips and ACL categories for `COMMAND`)
 * may follow the version: `'hash write fast 2.0.0 denyoom'`.
 *
 * A command with keys requires read or write access to them. Any other command must declare the permission that it needs; otherwise no user
 * may run it. For example, `needs:user` applies to the whole command, and `needs:admin=kill,pause` to two subcommands.
 */

import type { Permission } from '../../access/permission.ts';
import { keyName } from './argument-docs.ts';
import {
  keysOf,
  type Bodies,
  type Command,
  type CommandFlag,
  type CommandGroup,
  type CommandKeys,
  type CommandSpec,
  type KeyHandler,
} from './command.ts';
import { takeInOperation } from '../blocking/take-request.ts';

/** A version of Redis, such as `7.0.0`. */
export type Version = `${number}.${number}.${number}`;
type Flags =
  | ''
  | `${CommandFlag} `
  | `${CommandFlag} ${CommandFlag} `
  | `${CommandFlag} ${CommandFlag} ${CommandFlag} `;
/** The group, flags, version and remarks of a command. */
export type Traits = `${CommandGroup} ${Flags}${Version}${'' | ` ${string}`}`;

/**
 * Properties that can't be derived from the definition. `arity` and `keys` are given only if the values derived from the syntax would be
 * wrong.
 */
type Facts = Partial<Omit<Command, keyof Bodies | Exclude<keyof CommandSpec, 'arity' | 'keys'>>>;
/** Exactly one kind of handler. */
type Body = {
  [Kind in keyof Bodies]: Pick<Bodies, Kind> & { [Other in Exclude<keyof Bodies, Kind>]?: never };
}[keyof Bodies];

/** Builds a command from its definition. A function given as `behaviour` is the `onKey` handler. */
export function defineCommand(
  call: string,
  traits: Traits,
  summary: string,
  behaviour: (Facts & Body) | KeyHandler,
): Command {
  const given: Facts & Partial<Bodies> = typeof behaviour === 'function' ? { onKey: behaviour } : behaviour;
  const spec = specOf(call, traits, summary);
  const command = { ...spec, event: '', mayWake: mayWake(spec), ...given };
  const { name, flags, keys, wants, byKey, isAlone, isBlind } = command;
  if (wants !== undefined) {
    const onKey: KeyHandler = (cell, args) => takeInOperation(cell, wants(args, keysOf(command, args)));
    return { isAlone: always, ...command, onKey };
  }
  if (command.onKey === undefined) return command;
  const isWrite = flags.includes('write');
  const onKeys = { ...command, event: given.event ?? (isWrite ? name : '') };
  // A multi-key command may have a large reply or read undeclared keys, so it does not run concurrently with other pipelined commands.
  // Commands that only return a count are exempt.
  if (keys === undefined || !isOneKey(keys)) return byKey === 'sum' ? onKeys : { isAlone: always, ...onKeys };
  // Only updates are batched, because a batch of reads with large replies could exhaust memory.
  return { ...onKeys, keyAt: keys.first, followsTogether: isWrite && (isAlone ?? isBlind) === undefined };
}

function specOf(call: string, traits: Traits, summary: string): CommandSpec {
  const [name = ''] = call.split(' ', 1);
  const [group, ...others] = traits.split(' ');
  const versionAt = others.findIndex((word) => /^\d/.test(word));
  return {
    name,
    arity: arityOfCall(call),
    flags: others.slice(0, versionAt) as CommandFlag[],
    group: group as CommandGroup,
    summary,
    syntax: call.slice(name.length + 1),
    since: others.at(versionAt) ?? '',
    remarks: others.slice(versionAt + 1).filter((word) => !word.startsWith('needs:')),
    permissions: new Map(others.flatMap(permissionsIn)),
    isBlocking: others.includes('blocking'),
    keys: keysOfCall(call),
  };
}

function mayWake({ name, group, flags, remarks }: CommandSpec): boolean {
  if (!flags.includes('write')) return false;
  // Redis marks commands that add data with `denyoom`. `XGROUP SETID` can make old entries deliverable again.
  const adds = ['list', 'sorted-set', 'stream'].includes(group) && remarks.includes('denyoom');
  return adds || group === 'scripting' || name === 'xgroup';
}

function always(): true {
  return true;
}

function permissionsIn(remark: string): readonly (readonly [subcommand: string, Permission])[] {
  const [, permission, subcommands = ''] = /^needs:(\w+)(?:=(.+))?$/.exec(remark) ?? [];
  return permission === undefined
    ? []
    : subcommands.split(',').map((name) => [name, permission as Permission]);
}

/** Derives the arity from a syntax string; negative if there are optional arguments. Subcommands check their own arity. */
export function arityOfCall(call: string): number {
  if (/^\S+ [A-Z]/.test(call)) return -2;
  let needed = call;
  for (let before = ''; before !== needed;) [before, needed] = [needed, needed.replace(/ ?\[[^[\]]*\]/g, '')];
  // For a choice such as `<A | B>`, count only the first alternative, which is always the shortest.
  for (let before = ''; before !== needed;)
    [before, needed] = [needed, needed.replace(/<([^<>|]*) \|[^<>]*>/g, '$1')];
  const words = needed.split(' ').length;
  return call.includes('[') ? -words : words;
}

/** Derives the key positions from a syntax string. Undefined if it has no keys, or if subcommands or options precede the keys. */
function keysOfCall(call: string): CommandKeys | undefined {
  const words = call.replaceAll(/<[^<>]*>/g, 'choice').split(' ');
  const countedAt = words.indexOf('numkeys');
  if (countedAt > 0) return { first: countedAt + 1, last: countedAt + 1, step: 1, countedAt };
  const first = words.findIndex((word, at) => at > 0 && keyName.test(word));
  if (first < 0 || words.slice(0, first).some((word) => /[A-Z[]/.test(word))) return undefined;
  if (call.includes('[key value ...]')) return { first, last: -1, step: 2 };
  if (call.includes('key ...]')) return { first, last: call.endsWith(' timeout') ? -2 : -1, step: 1 };
  return { first, last: keyName.test(words[first + 1] ?? '') ? first + 1 : first, step: 1 };
}

/** Whether every call has exactly one key, at a fixed position. */
function isOneKey({ first, last, countedAt, among }: CommandKeys): boolean {
  return first === last && countedAt === undefined && among === undefined;
}
