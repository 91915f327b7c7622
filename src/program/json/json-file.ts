/** Reads hand-written JSON files: `nodes.json` and scenarios. Mistakes are reported, never ignored. */

import { readFile, stat } from 'node:fs/promises';

import { errorMessageOf, StoreError } from '../../core/errors.ts';
import { toStrictJson } from './commented-json.ts';
import { programLimits } from '../program-limits.ts';
import { decodeTextFile } from '../../platform/text-file.ts';
import { formatPath } from './schema-problems.ts';
import { describeCause } from '../system-error.ts';

/** Reads a text file. On failure, throws `CONFIG_INVALID` with `hint` as the second line of the message. */
export async function readJsonText(
  path: string,
  hint: string,
  bytesMax: number = programLimits.nodesFileBytesMax,
): Promise<string> {
  try {
    const { size } = await stat(path);
    if (size > bytesMax) {
      throw new Error(`it has ${size} bytes, and at most ${bytesMax} are allowed`);
    }
    return decodeTextFile(await readFile(path));
  } catch (error) {
    throw new StoreError('CONFIG_INVALID', `${path} cannot be read: ${describeCause(error)}\n${hint}`, {
      cause: error,
    });
  }
}

/**
 * Parses JSON that may have comments and trailing commas. Throws `CONFIG_INVALID` for syntax errors and duplicate fields. `path` is used
 * only in error messages.
 */
export function parseJson(source: string, path: string): unknown {
  const text = toStrictJson(source);
  try {
    JSON.parse(text);
  } catch (error) {
    throw new StoreError('CONFIG_INVALID', `${path} is not valid JSON: ${describeSyntaxError(error, text)}`);
  }
  const duplicates = findDuplicateFields(text);
  if (duplicates.length === 0) return JSON.parse(quoteAmbiguousNumbers(text));
  const problems = duplicates.map((field) => `${path}: ${field} is given twice; keep one of them`);
  throw new StoreError('CONFIG_INVALID', problems.join('\n'));
}

/** `JSON.parse` quotes the text around an unexpected token. That text may be a password, so give its line instead. */
function describeSyntaxError(error: unknown, text: string): string {
  const message = errorMessageOf(error);
  const [, ellipsis, excerpt] =
    /(\.{3})?"(.*)"(?:\.{3})? is not valid JSON$/s.exec(message.replace(/^Unexpected token '.', /s, '')) ??
    [];
  if (excerpt === undefined) return message;
  // An excerpt that does not start the text has ten characters before the token.
  const offset = Math.max(0, text.indexOf(excerpt)) + (ellipsis === undefined ? 0 : 10);
  return `Unexpected token near line ${text.slice(0, offset).split('\n').length}`;
}

/**
 * Turns numbers such as `2.000` in valid JSON into strings. `JSON.parse` would read `2.000` as 2, and schema validation could then no
 * longer detect that the dot may be a thousands separator.
 */
export function quoteAmbiguousNumbers(json: string): string {
  return json.replaceAll(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g, (token) =>
    /^[1-9]\d{0,2}\.000$/.test(token) ? `"${token}"` : token,
  );
}

interface Container {
  /** The field names seen so far in this object; undefined for an array. */
  readonly fields: Set<string> | undefined;
  /** The current field name or array index. */
  pathSegment: string | number;
  expectsName: boolean;
}

/** Returns the paths of duplicate fields in valid JSON. `JSON.parse` would silently keep the last value. */
function findDuplicateFields(json: string): string[] {
  const duplicates: string[] = [];
  const stack: Container[] = [];
  for (const [token] of json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],]/g)) {
    const container = stack.at(-1);
    if (token === '{') stack.push({ fields: new Set(), pathSegment: '', expectsName: true });
    else if (token === '[') stack.push({ fields: undefined, pathSegment: 0, expectsName: false });
    else if (token === '}' || token === ']') stack.pop();
    else if (container === undefined) continue;
    else if (token === ',') {
      if (typeof container.pathSegment === 'number') container.pathSegment += 1;
      container.expectsName = container.fields !== undefined;
    } else if (container.expectsName) {
      container.pathSegment = String(JSON.parse(token));
      container.expectsName = false;
      if (container.fields?.has(container.pathSegment) === true)
        duplicates.push(formatPath(stack.map(({ pathSegment }) => pathSegment)));
      container.fields?.add(container.pathSegment);
    }
  }
  return duplicates;
}
