/** Options and arguments that several commands share, with their parsers. */

import { Command, InvalidArgumentError, Option } from 'commander';

import { fractionWarning } from '../../core/text/ambiguous-number.ts';
import { printDiagnostic } from '../../program/terminal.ts';
import { parseAddress, type Address } from '../../program/address.ts';
import { defaultConfigPath, defaultDataRoot } from '../../config/default-nodes-file.ts';

/** A command for the local cluster, with `--config` and `--data-dir`. */
export function clusterCommand(name: string): Command {
  return withPrivateFiles(new Command(name))
    .option('-c, --config <file>', 'the nodes file', defaultConfigPath)
    .option('-d, --data-dir <folder>', 'where the nodes keep their data, one folder each', defaultDataRoot);
}

/**
 * Sets the umask so that the files of the command, and of the nodes that it starts, are readable only by the current system user. Anyone
 * who can read the data files can bypass the store's access control.
 */
export function withPrivateFiles(command: Command): Command {
  return command.hook('preAction', () => void process.umask(0o077));
}

/** Adds examples below the help of a command. */
export function withExamples(
  command: Command,
  examples: readonly (readonly [call: string, effect: string])[],
): Command {
  const width = Math.max(...examples.map(([usage]) => usage.length));
  const lines = examples.map(([usage, description]) =>
    `  $ mini-dynamo ${usage.padEnd(width)}   ${description}`.trimEnd(),
  );
  return command.addHelpText('after', `\nExamples:\n${lines.join('\n')}`);
}

export function waitOption(description: string, defaultMs: number): Option {
  return secondsOption('--wait', description, defaultMs);
}

/** Creates an option that is given in seconds and parsed to milliseconds. */
export function secondsOption(name: string, description: string, defaultMs: number): Option {
  return new Option(`${name} <seconds>`, description)
    .argParser(parseSeconds)
    .default(defaultMs, String(defaultMs / 1000));
}

/** Converts seconds, with or without a fraction, to milliseconds. */
function parseSeconds(text: string): number {
  const seconds = Number(text);
  if (!(seconds > 0 && seconds <= 86_400))
    throw new InvalidArgumentError('It must be a number of seconds above 0 and at most 86400.');
  warnIfAmbiguous(text, 86_400);
  return Math.round(seconds * 1000);
}

/** Creates a parser for whole numbers within bounds. */
export function parseInteger(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (/^[0-9]{1,15}$/.test(text) && value >= min && value <= max) return value;
    throw new InvalidArgumentError(
      `Give a whole number from ${min} to ${max}${/\d[.,' _]\d/.test(text) ? ', in digits only' : ''}.`,
    );
  };
}

/** Validates text that is sent in an HTTP header. */
export function parseHeaderText(text: string): string {
  if (/^[ -~]*$/.test(text)) return text;
  throw new InvalidArgumentError('It must be printable ASCII.');
}

export function parseWeight(text: string): number {
  const value = Number(text);
  if (!(value > 0 && value <= 1000))
    throw new InvalidArgumentError('It must be a number above 0 and at most 1000.');
  warnIfAmbiguous(text, 1000);
  return value;
}

/** Warns that `2.000` is read as 2, not 2000. Such input is still accepted, because scripts often print numbers with three decimals. */
function warnIfAmbiguous(text: string, max: number): void {
  const warning = fractionWarning(text, max);
  if (warning !== undefined) printDiagnostic(`Warning: ${warning}.`);
}

/** Parses the address of a running node. An `https://` or `rediss://` prefix selects TLS. */
export function parseNodeAddress(text: string): Address {
  const [, scheme = '', address = ''] = /^(?:(https?|rediss?):\/\/)?(.*?)\/?$/is.exec(text) ?? [];
  const parsed = parseAddress(address);
  if (!parsed.ok) throw new InvalidArgumentError(`It must be ${parsed.expected}.`);
  return /^(?:https|rediss)$/i.test(scheme) ? { ...parsed.address, tls: {} } : parsed.address;
}
