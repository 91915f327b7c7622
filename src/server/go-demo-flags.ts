/**
 * Translates command lines written for the Go demo that mini-dynamo replaces, such as `--id=n1 --config=nodes.json`. Such command lines
 * have no subcommand. Their flags start with one or two dashes, and have underscores between words. An unsupported flag is rejected with a
 * message that names its replacement, instead of being silently ignored.
 */

import { UsageFailure } from '../program/command-failure.ts';

/** Supported Go flags, each with the equivalent flag of `serve`. */
const supportedFlags: ReadonlyMap<string, string> = new Map([
  ['id', '--id'],
  ['config', '--config'],
  ['listen', '--listen'],
  ['data_dir', '--data-dir'],
]);

/** Unsupported flags, each with a description of its replacement. */
export const removedFlags: ReadonlyMap<string, string> = new Map([
  ['hintwal', "hints are stored in the node's own log, under --data-dir"],
  ['kvwal', 'all data is stored in the log, under --data-dir'],
  ['kvsnap', 'index checkpoints are stored beside the log, under --data-dir'],
  [
    'snap_interval',
    'checkpoints are written as the log grows, without stopping writes, and when the node stops',
  ],
  ['ae', 'to disable anti-entropy, pass --no-anti-entropy or set "antiEntropy": false in the nodes file'],
  ['ae_interval', 'set timing.antiEntropyMs in the nodes file'],
  ['ae_max', 'anti-entropy fetches differences in batches, and adapts its rate to the client load'],
]);

/** Returns the command line for `serve`; throws `UsageFailure` for an unsupported flag. */
export function translateGoFlags(commandLine: readonly string[]): string[] {
  const [firstArg = ''] = commandLine;
  if (firstArg !== 'serve' && parseGoFlag(firstArg) === undefined) return [...commandLine];
  const translated = commandLine.map(translateFlag);
  return firstArg === 'serve' ? translated : ['serve', ...translated];
}

function translateFlag(arg: string): string {
  const flag = parseGoFlag(arg);
  if (flag === undefined) return arg;
  const replacement = removedFlags.get(flag.name);
  if (replacement !== undefined)
    throw new UsageFailure(`--${flag.name} is no longer supported: ${replacement}.`);
  return `${supportedFlags.get(flag.name) ?? ''}${flag.rest}`;
}

/** Parses an argument of the form `--name`, `-name` or `--name=value`. Returns undefined unless it is a flag of the Go demo. */
function parseGoFlag(arg: string): { readonly name: string; readonly rest: string } | undefined {
  const match = /^--?([a-z_]+)(=.*)?$/s.exec(arg);
  const name = match?.[1] ?? '';
  if (!supportedFlags.has(name) && !removedFlags.has(name)) return undefined;
  return { name, rest: match?.[2] ?? '' };
}
