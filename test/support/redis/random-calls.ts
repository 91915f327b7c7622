/** Random calls of Redis commands, made from their syntax lines. Some have an argument too many, too few, or a wrong one. */

import type { Command } from '../../../src/frontends/redis/command.ts';

/** Words for the arguments of a syntax line, by a pattern of their names. The first pattern that matches counts. */
export type Vocabulary = readonly (readonly [name: RegExp, words: string])[];

export interface CallOptions {
  readonly random: () => number;
  readonly vocabulary: Vocabulary;
  /** A key for a command, mostly of its type. */
  readonly keyFor: (command: Command) => string;
}

const wrongWords = ['x', '-1', 'NX', 'COUNT', '1.5'];
const mistakeShare = 0.15;

export function oneOf<Item>(items: readonly Item[], random: () => number): Item {
  return items[Math.floor(random() * items.length)] as Item;
}

export function randomCall(command: Command, options: CallOptions): string[] {
  const { random, vocabulary, keyFor } = options;
  const tokens = command.syntax.match(/[[\]<>|]|[^\s[\]<>|]+/g) ?? [];
  const names = expand(tokens.values(), random);
  const words = names.map((name, at) => {
    if (!/[a-z]/.test(name)) return name;
    if (/^(?:(?!num)\w*key\d?|source|destination|src|dst)$/.test(name)) return keyFor(command);
    // A count of keys, fields or ids matches the arguments that follow it.
    const counted = /^num(key|field|id)s$/.exec(name)?.[1];
    if (counted !== undefined) return String(names.slice(at).filter((other) => other === counted).length);
    const [, choices] = vocabulary.find(([pattern]) => pattern.test(`${command.name} ${name}`)) ?? [];
    if (choices === undefined) throw new Error(`no words for "${name}" of ${command.name}`);
    return oneOf(choices.split(' '), random);
  });
  if (random() < mistakeShare) {
    const [removed, added] = oneOf(
      [
        [1, 0],
        [0, 1],
        [1, 1],
      ] as const,
      random,
    );
    const wrong = added === 0 ? [] : [oneOf(wrongWords, random)];
    words.splice(Math.floor(random() * (words.length + 1)), removed, ...wrong);
  }
  return [command.name, ...words];
}

/** Reads up to a closing bracket, and chooses one of the alternatives. */
function expand(tokens: Iterator<string>, random: () => number): string[] {
  const choices: string[][] = [[]];
  for (let next = tokens.next(); next.done !== true && !/^[\]>]$/.test(next.value); next = tokens.next()) {
    const { value } = next;
    const inner = value === '<' || value === '[' ? expand(tokens, random) : [value];
    if (value === '|') choices.push([]);
    else if (value !== '...' && (value !== '[' || random() < 0.4)) choices.at(-1)?.push(...inner);
  }
  return oneOf(choices, random);
}
