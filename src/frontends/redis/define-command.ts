/**
 * Describes a command in one line, from which the rest follows:
 *
 *   defineCommand('hlen key', 'hash readonly fast 2.0.0', 'How many fields there are.', (cell) => …)
 *
 * First comes the call as documentation shows it, then the group, the flags and the version of Redis that the command
 * follows. The call tells the number of words and where the keys are. Remarks may follow the version:
 * `'hash write fast 2.0.0 denyoom'`.
 *
 * A command on keys needs the right to read or write them. Any other names its permission, or is refused to every user:
 * `needs:user`, and for single subcommands `needs:admin=kill,pause`.
 */

import type { Permission } from '../access/permission.ts';
import { keyName } from './call-arguments.ts';
import {
  keysOf,
  type Bodies,
  type Command,
  type CommandFlag,
  type CommandGroup,
  type CommandKeys,
  type CommandLine,
  type KeyHandler,
} from './command.ts';
import { takeInStep } from './waiting/want.ts';

/** A version of Redis, such as `7.0.0`. */
export type Version = `${number}.${number}.${number}`;
type Flags =
  | ''
  | `${CommandFlag} `
  | `${CommandFlag} ${CommandFlag} `
  | `${CommandFlag} ${CommandFlag} ${CommandFlag} `;
/** The group, flags, version and remarks of a command. */
export type Traits = `${CommandGroup} ${Flags}${Version}${'' | ` ${string}`}`;

/** Facts that the line can't tell. `arity` and `keys` are for calls whose syntax line would mislead. */
type Facts = Partial<Omit<Command, keyof Bodies | Exclude<keyof CommandLine, 'arity' | 'keys'>>>;
/** One body, and none of another kind. */
type Body = {
  [Kind in keyof Bodies]: Pick<Bodies, Kind> & { [Other in Exclude<keyof Bodies, Kind>]?: never };
}[keyof Bodies];

/** The command of a line. A function given as `behaviour` is taken as `onKey`. */
export function defineCommand(
  call: string,
  traits: Traits,
  summary: string,
  behaviour: (Facts & Body) | KeyHandler,
): Command {
  const given: Facts & Partial<Bodies> = typeof behaviour === 'function' ? { onKey: behaviour } : behaviour;
  const line = lineOf(call, traits, summary);
  const command = { ...line, event: '', mayWake: mayWake(line), ...given };
  const { name, flags, keys, wants, byKey, isAlone, isBlind } = command;
  if (wants !== undefined) {
    const onKey: KeyHandler = (cell, words) => takeInStep(cell, wants(words, keysOf(command, words)));
    return { isAlone: always, ...command, onKey };
  }
  if (command.onKey === undefined) return command;
  const isWrite = flags.includes('write');
  const onKeys = { ...command, event: given.event ?? (isWrite ? name : '') };
  // Commands on several keys may have long answers, or look at further keys, unless they only count them.
  if (keys === undefined || !isOneKey(keys)) return byKey === 'sum' ? onKeys : { isAlone: always, ...onKeys };
  // Only changes follow together: the long answers of reads would fill the memory.
  return { ...onKeys, keyAt: keys.first, followsTogether: isWrite && (isAlone ?? isBlind) === undefined };
}

function lineOf(call: string, traits: Traits, summary: string): CommandLine {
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

function mayWake({ name, group, flags, remarks }: CommandLine): boolean {
  if (!flags.includes('write')) return false;
  // Redis marks the commands that add something with `denyoom`. `XGROUP SETID` makes old entries new.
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

/** The number of words of a call; negative if further ones may follow. A subcommand knows how many it takes. */
export function arityOfCall(call: string): number {
  if (/^\S+ [A-Z]/.test(call)) return -2;
  let needed = call;
  for (let before = ''; before !== needed;) [before, needed] = [needed, needed.replace(/ ?\[[^[\]]*\]/g, '')];
  // The first alternative of a choice is always among the shortest.
  for (let before = ''; before !== needed;)
    [before, needed] = [needed, needed.replace(/<([^<>|]*) \|[^<>]*>/g, '$1')];
  const words = needed.split(' ').length;
  return call.includes('[') ? -words : words;
}

/** Undefined for a call without keys, and where subcommands or options stand before them. */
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

/** Whether each call has one key, at the same place. */
function isOneKey({ first, last, countedAt, among }: CommandKeys): boolean {
  return first === last && countedAt === undefined && among === undefined;
}
