/**
 * The file format of a story (a scripted failure scenario, used as a golden test): prose, commands, and the recorded output of each
 * command.
 *
 *   # Why this happens.        prose; empty lines are kept too
 *   put n1 cart/1 apples       a command
 *       stored                 its output, indented by four spaces
 *
 * An argument that contains spaces is written as a JSON string: put n1 cart/1 "two apples".
 *
 * The format follows the test scripts of etcd's raft and of toydb. The whole file is the expected result: a test runs the story, renders it
 * again and compares the two texts.
 */

/** A line of prose or a command, as opposed to a line of output. */
export interface StoryLine {
  readonly kind: 'prose' | 'command';
  readonly text: string;
}

/** The seed with which the expected output of stories is recorded. */
export const storySeed = 7;

const indent = '    ';

/** A usage example for each command. Arguments in brackets are optional, and `…` allows any number of further arguments. */
const usages = [
  'cluster 3 [n=3] [r=2] [w=2] [strict] [sloppy]',
  'region us',
  'home session/ any',
  'join n4',
  'apply',
  'members',
  'owners cart/1',
  'put n1 cart/1 apples [w=1]',
  'begin-put n1 cart/1 apples',
  'delete n1 cart/1',
  'get n1 cart/1 [r=1]',
  'add n1 stock/apples -1 [least=0]',
  'cas n1 stock/apples 1 0',
  'lock n1 lock/apples ada',
  'transfer n1 alice bob 30',
  'both get n1 cart/1 | get n2 cart/1 …',
  'held cart/1',
  'hints',
  'count n1 reads.written-back',
  'health n1',
  'running',
  'kill n1 …',
  'power-loss lose',
  'start n1 …',
  'pause n1 …',
  'resume n1 …',
  'partition n1 | n2 …',
  'heal',
  'intercept',
  'deliver n1 n2',
  'drop n1 n2',
  'stabilize',
  'release',
  'sleep 2s',
  'clock n3 +1h',
  'disk n3 full',
  'snapshot-disk n1 …',
  'roll-back-disk n1 …',
  'replace-disk n1 …',
  'incarnation n1',
  'evidence n1',
];
const usageByCommand = new Map(usages.map((usage) => [usage.split(' ', 1)[0], usage]));

/** Parses a story into prose and command lines, and drops the recorded output. */
export function parseStory(text: string): StoryLine[] {
  return text
    .trimEnd()
    .split('\n')
    .filter((line) => !line.startsWith(indent))
    .map((line) => ({ kind: line === '' || line.startsWith('#') ? 'prose' : 'command', text: line }));
}

/** Renders a story's text, with each command followed by its output. */
export function renderStory(lines: readonly StoryLine[], outputs: readonly (readonly string[])[]): string {
  let outputIndex = 0;
  const rendered = lines.flatMap(({ kind, text }) =>
    kind === 'prose' ? [text] : [text, ...(outputs[outputIndex++] ?? []).map((line) => indent + line)],
  );
  return `${rendered.join('\n')}\n`;
}

/** Splits a command line into its name and arguments. */
export function splitArgs(command: string): string[] {
  return Array.from(command.matchAll(/"(?:[^"\\]|\\.)*"(?= |$)|\S+/g), ([arg]) => {
    if (!arg.startsWith('"')) return arg;
    try {
      return String(JSON.parse(arg));
    } catch {
      // Not a valid JSON string, so the quotation mark is taken literally.
      return arg;
    }
  });
}

/** Validates the arguments of a command. Returns an error message, or undefined if they are valid or the command is unknown. */
export function validateArgs([name, ...args]: readonly string[]): string | undefined {
  const usage = usageByCommand.get(name);
  if (usage === undefined) return undefined;
  const [, ...parts] = usage.split(' ');
  const requiredArgs = parts.filter((part) => !/^\[|^…$/.test(part));
  const hasBothOperands = !requiredArgs.includes('|') || (args.indexOf('|') > 0 && args.at(-1) !== '|');
  if (args.length < requiredArgs.length || !hasBothOperands)
    return `missing arguments; example: ${[name, ...requiredArgs].join(' ')}`;
  if (parts.includes('…')) return undefined;
  const optionalNames = new Set(
    parts.filter((part) => part.startsWith('[')).map((part) => optionName(part.slice(1, -1))),
  );
  // Each optional argument may occur at most once.
  const unknownArg = args.slice(requiredArgs.length).find((arg) => !optionalNames.delete(optionName(arg)));
  return unknownArg === undefined
    ? undefined
    : `${name} does not accept the argument ${unknownArg}; usage: ${usage}`;
}

/** Returns `w=` for an argument such as `w=2`. An argument without `=` is returned unchanged. */
function optionName(arg: string): string {
  return arg.slice(0, arg.indexOf('=') + 1 || undefined);
}

/** Joins a command name and its arguments into one line, quoting them where necessary. */
export function formatCommand(...args: readonly string[]): string {
  return args.map((arg) => (/^[^\s"\p{Cc}\p{Cs}]+$/u.test(arg) ? arg : quote(arg))).join(' ');
}

function quote(arg: string): string {
  return JSON.stringify(arg).replaceAll(
    /[\p{Cc}\u2028\u2029]/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}
