/** Validates the Redis commands in a JSON body, and converts their arguments to bytes. Yields to the event loop on long lists. */

import { clientLimits } from '../../client-limits.ts';
import { TimeSlices } from '../../operations/time-slices.ts';

/** The arguments of a command, or an error message if the command is invalid. */
export type ParsedCommand = readonly Buffer[] | string;

/** The argument types that a route accepts. */
export interface ArgumentForm {
  /** Describes the accepted types. In error messages it follows "it must be". */
  readonly allowed: string;
  /** Converts a value that is neither a string nor a number to bytes; undefined if its type is not accepted. */
  readonly otherBytes: (value: unknown) => Buffer | undefined;
}

/** Parses each command independently. An invalid command produces an error string, and costs no more to process than a valid one. */
export async function parseCommands(
  commands: readonly unknown[],
  form: ArgumentForm,
): Promise<readonly ParsedCommand[]> {
  const slices = new TimeSlices();
  const parsed: ParsedCommand[] = [];
  for (const command of commands) {
    if (!Array.isArray(command) || command.length === 0)
      parsed.push('a command must be an array with its name and arguments');
    else if (command.length > clientLimits.redisArgumentsMax) parsed.push(tooMany);
    else parsed.push(await parseArguments(command, form, slices));
    if (slices.isExpired) await slices.next();
  }
  return parsed;
}

const tooMany = `a command may have at most ${clientLimits.redisArgumentsMax} arguments`;

async function parseArguments(
  command: readonly unknown[],
  form: ArgumentForm,
  slices: TimeSlices,
): Promise<ParsedCommand> {
  const words: Buffer[] = [];
  for (const value of command) {
    const word =
      typeof value === 'string' || typeof value === 'number'
        ? Buffer.from(String(value))
        : form.otherBytes(value);
    if (word === undefined) return `argument ${words.length} is ${kindOf(value)}; it must be ${form.allowed}`;
    if (words.push(word) % 1_024 === 0 && slices.isExpired) await slices.next();
  }
  return words;
}

function kindOf(value: unknown): string {
  if (Array.isArray(value)) return 'an array';
  return typeof value === 'object' && value !== null ? 'an object' : JSON.stringify(value);
}
