/**
 * Formats the command lines that messages suggest to the user. Such a command line can be pasted unchanged into the same terminal, and then
 * acts on the same cluster.
 */

import { basename, delimiter, dirname, relative } from 'node:path';

/** Builds a command line that invokes this program the same way as the user did. */
export function formatCommandLine(...args: readonly string[]): string {
  return [programName(process.argv[1] ?? '', process.env), ...args.map((arg) => shellQuote(arg))].join(' ');
}

/** Quotes an argument for the shell, if necessary. A backslash goes outside the quotes, because fish reads it as an escape inside them. */
export function shellQuote(arg: string, platform = process.platform): string {
  if (platform === 'win32') return /^[\w./:\\-]+$/.test(arg) ? arg : `"${arg}"`;
  return /^[\w./:@%+,-]+$/.test(arg) ? arg : `'${arg.replaceAll(/['\\]/g, String.raw`'\$&'`)}'`;
}

/** The command that invokes this program. `script` is the path of the running script, which may be a symlink. */
export function programName(script: string, environment: NodeJS.ProcessEnv): string {
  const name = 'mini-dynamo';
  // npm adds the project's executables to the PATH, also when make runs npm. The user's shell may not find them, so suggest `npx`.
  if (environment['npm_command'] !== undefined) return `npx ${name}`;
  const isOnPath = (environment['PATH'] ?? '').split(delimiter).includes(dirname(script));
  if (basename(script) === name && isOnPath) return name;
  if (script.includes('node_modules')) return `npx ${name}`;
  const path = relative('', script);
  return `node ${shellQuote(path.startsWith('..') ? script : path)}`;
}
