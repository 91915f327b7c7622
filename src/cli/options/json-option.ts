/**
 * The `--json` option of the commands that list or report. With it, standard output holds only JSON. Diagnostics and exit codes stay the
 * same, and a command that fails before it has a result prints no JSON.
 */

import { Option } from 'commander';

import { printLine } from '../../program/terminal.ts';

export interface JsonOptions {
  readonly json?: boolean;
}

export function jsonOption(description = 'print one JSON object, for scripts'): Option {
  return new Option('--json', description);
}

/** Prints a line of the result, unless `--json` is given. */
export function printText({ json }: JsonOptions, line: string): void {
  if (json !== true) printLine(line);
}

/** Prints the whole result, if `--json` is given. */
export function printJson({ json }: JsonOptions, result: object): void {
  if (json === true) printLine(JSON.stringify(result, undefined, 2));
}
