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
import {
  countedFrom,
  isOneKey,
  keysToEnd,
  oneKey,
  type Bodies,
  type Command,
  type CommandFlag,
  type CommandGroup,
  type CommandKeys,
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
type Facts = Partial<
  Omit<
    Command,
    | keyof Bodies
    | 'name'
    | 'syntax'
    | 'flags'
    | 'group'
    | 'summary'
    | 'since'
    | 'remarks'
    | 'isBlocking'
    | 'permissions'
  >
>;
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
  const [name = ''] = call.split(' ', 1);
  const [group, ...others] = traits.split(' ');
  const versionAt = others.findIndex((word) => /^\d/.test(word));
  const keys = keysOfCall(call);
  const description = {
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
    ...(keys === undefined ? {} : { keys }),
  };
  const given: Facts & Partial<Bodies> = typeof behaviour === 'function' ? { onKey: behaviour } : behaviour;
  const { wants, isAlone, isBlind, keys: places = keys ?? oneKey } = given;
  if (wants !== undefined) {
    const onKey: KeyHandler = (cell, words) => takeInStep(cell, wants(words));
    return { ...description, event: '', isAlone: () => true, ...given, onKey };
  }
  if (given.onKey === undefined) return { ...description, event: '', ...given };
  const isWrite = description.flags.includes('write');
  const command = { ...description, event: isWrite ? name : '', ...given, keys: places };
  if (!isOneKey(places)) return command;
  // Only changes follow together: the long answers of reads would fill the memory.
  const followsTogether = isWrite && isAlone === undefined && isBlind === undefined;
  return { ...command, keyAt: places.first, followsTogether };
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

function keysOfCall(call: string): CommandKeys | undefined {
  const countedAt = call.split(' ').indexOf('numkeys');
  if (countedAt > 0) return countedFrom(countedAt);
  if (!/^\S+ key\b/.test(call)) return undefined;
  if (call.includes('[key ...]')) return keysToEnd;
  return call.includes('[key value ...]') ? { first: 1, last: -1, step: 2 } : oneKey;
}
