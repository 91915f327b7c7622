/** Parses `FIELDS numfields field [field ...]` and the options around it, with the same errors as Redis. */

import type { BinaryText } from '../../values/text-codec.ts';
import { integerIn } from '../../values/whole-number.ts';
import { isExpiryOption, optionOf, quotedOf, type Args } from '../command/command-args.ts';
import { CommandError } from '../protocol/reply.ts';
import { textOf } from './elements.ts';

export interface FieldSyntax {
  /** The position of the first option, or of `FIELDS`. */
  readonly from?: number;
  /** Groups of mutually exclusive options, in lower case. */
  readonly choices?: readonly (readonly string[])[];
  /** Whether each field is followed by its value. */
  readonly hasValues?: boolean;
  /** Whether the command is one of the `HEXPIRE` family, for which Redis 7.4 words its errors differently. */
  readonly isExpire?: boolean;
}

export interface FieldArguments {
  readonly names: readonly BinaryText[];
  readonly values: readonly BinaryText[];
  /** The given options, each mapped to its argument if it takes one. */
  readonly options: ReadonlyMap<string, Buffer | undefined>;
}

/** Parses the fields and options, or throws `CommandError`. As in Redis 8.4, options may come before or after the fields. */
export function fieldArgumentsOf(
  args: Args,
  { from = 2, choices = [], hasValues = false, isExpire = false }: FieldSyntax = {},
): FieldArguments {
  const options = new Map<string, Buffer | undefined>();
  const step = hasValues ? 2 : 1;
  let listed: Args | undefined;
  for (let at = from; at < args.length; at++) {
    const option = optionOf(args[at]);
    const choice = choices.find((names) => names.includes(option));
    if (option === 'fields' && listed === undefined) {
      const count = Number(integerIn(args[++at]) ?? 0);
      if (count < 1 && isExpire) throw new CommandError('ERR Parameter `numFields` should be greater than 0');
      if (count < 1) throw new CommandError('ERR Number of fields must be a positive integer');
      listed = args.slice(at + 1, (at += count * step) + 1);
      if (listed.length < count * step) throw wrongCount();
    } else if (choice !== undefined && !(isExpire && options.size > 0)) {
      if (choice.some((name) => options.has(name)))
        throw new CommandError(`ERR Only one of ${choice.join(', ').toUpperCase()} can be specified`);
      options.set(option, isExpiryOption(option) ? args[++at] : undefined);
    } else if (choices.length > 0 && !isExpire)
      throw new CommandError(`ERR unknown argument: ${quotedOf(args[at], 128)}`, 'latin1');
    else throw listed === undefined ? missingFields() : wrongCount();
  }
  if (listed === undefined) throw missingFields();
  const every = (offset: number): readonly BinaryText[] =>
    listed.filter((_, at) => at % step === offset).map(textOf);
  return { names: every(0), values: hasValues ? every(1) : [], options };
}

function missingFields(): CommandError {
  return new CommandError('ERR Mandatory argument FIELDS is missing or not at the right position');
}

function wrongCount(): CommandError {
  return new CommandError('ERR The `numfields` parameter must match the number of arguments');
}
