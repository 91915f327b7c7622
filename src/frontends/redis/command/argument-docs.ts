/**
 * The arguments of a command as `COMMAND DOCS` lists them, parsed from its documented syntax. `redis-cli` shows them while the user types.
 *
 *   key         an argument              [ … ]       optional
 *   NX          a literal token          < a | b >   alternatives; `|` also works within [ … ]
 *   x [x ...]   repeatable
 */

import { arrayReply, mapReply, simpleReply, textReply, type Reply } from '../protocol/reply.ts';

interface Argument {
  readonly name: string;
  readonly type: 'string' | 'key' | 'pure-token' | 'block' | 'oneof';
  readonly isOptional?: boolean;
  readonly isMultiple?: boolean;
  readonly parts?: readonly Argument[];
}

/** Argument names that denote a key in a syntax string. */
export const keyName = /^(?:\w*key\d?|source|destination|src|dst)$/;

/** Converts a syntax string to the `arguments` reply: an array with one map per argument. */
export function argumentsOf(syntax: string): Reply {
  const words = syntax.match(/[[\]<>|]|[^\s[\]<>|]+/g) ?? [];
  const whole = choiceIn(words.values());
  const isSequence = whole.type === 'block' && whole.isOptional !== true;
  return arrayReply((isSequence ? (whole.parts ?? []) : [whole]).map(replyOf));
}

/** Parses tokens up to a closing bracket, or to the end. */
function choiceIn(words: Iterator<string>): Argument {
  const choices: Argument[][] = [[]];
  let isMultiple = false;
  for (let next = words.next(); next.done !== true && !/^[\]>]$/.test(next.value); next = words.next()) {
    const word = next.value;
    const sequence = choices.at(-1) ?? [];
    if (word === '|') choices.push([]);
    else if (word === '...') isMultiple = true;
    else if (word === '<') sequence.push(choiceIn(words));
    else if (word === '[') addOptional(sequence, choiceIn(words));
    else if (/[a-z]/.test(word)) sequence.push({ name: word, type: keyName.test(word) ? 'key' : 'string' });
    else sequence.push({ name: word, type: 'pure-token' });
  }
  const parts = choices.map(together);
  const [only] = parts;
  const one =
    parts.length === 1 && only !== undefined ? only : { name: 'choice', type: 'oneof' as const, parts };
  return isMultiple ? { ...one, isMultiple } : one;
}

function together(sequence: readonly Argument[]): Argument {
  const [only] = sequence;
  return sequence.length === 1 && only !== undefined
    ? only
    : { name: 'words', type: 'block', parts: sequence };
}

/** Appends an optional argument to `sequence`. The pattern `x [x ...]` is merged into one repeatable argument. */
function addOptional(sequence: Argument[], argument: Argument): void {
  const { isMultiple: _, ...once } = argument;
  const length = once.type === 'block' ? (once.parts?.length ?? 1) : 1;
  const before = together(sequence.slice(-length));
  const isRepeated = argument.isMultiple === true && JSON.stringify(before) === JSON.stringify(once);
  if (isRepeated) sequence.splice(-length, length, argument);
  else sequence.push({ ...argument, isOptional: true });
}

function replyOf({ name, type, isOptional, isMultiple, parts }: Argument): Reply {
  const flags = [...(isOptional ? ['optional'] : []), ...(isMultiple ? ['multiple'] : [])];
  return mapReply({
    name: textReply(name.toLowerCase()),
    type: textReply(type),
    ...(type === 'pure-token' ? { token: textReply(name) } : { display_text: textReply(name) }),
    ...(flags.length === 0 ? {} : { flags: { kind: 'set', items: flags.map(simpleReply) } }),
    ...(parts === undefined ? {} : { arguments: arrayReply(parts.map(replyOf)) }),
  });
}
