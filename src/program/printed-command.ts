/** Formats the commands that messages suggest. Pasted into the same terminal, such a command runs as is, on the same cluster. */

import { basename, delimiter, dirname, relative } from 'node:path';

/** A command line for this program, which starts the program the same way as the user did. */
export function printedCommand(...words: readonly string[]): string {
  return [programName(process.argv[1] ?? '', process.env), ...words.map((word) => quoted(word))].join(' ');
}

/** A word of a command line, quoted for the shell if necessary. */
export function quoted(word: string, platform = process.platform): string {
  if (platform === 'win32') return /^[\w./:\\-]+$/.test(word) ? word : `"${word}"`;
  return /^[\w./:@%+,-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`;
}

/** The name to call the program by. `script` is the path that Node runs, which may be a link. */
export function programName(script: string, environment: NodeJS.ProcessEnv): string {
  const name = 'mini-dynamo';
  // Under npm (even through make) the project's programs are on the PATH, but in the user's shell they may not be.
  if (environment['npm_command'] !== undefined) return `npx ${name}`;
  const isOnPath = (environment['PATH'] ?? '').split(delimiter).includes(dirname(script));
  if (basename(script) === name && isOnPath) return name;
  if (script.includes('node_modules')) return `npx ${name}`;
  const path = relative('', script);
  return `node ${quoted(path.startsWith('..') ? script : path)}`;
}
