/** Reads hand-written JSON files: `nodes.json` and scenarios. Mistakes are reported, never ignored. */

import { readFile, stat } from 'node:fs/promises';

import { errorMessageOf, StoreError } from '../../core/errors.ts';
import { plainJson } from './commented-json.ts';
import { programLimits } from '../program-limits.ts';
import { decodeTextFile } from '../../platform/text-file.ts';
import { formatPath } from './schema-problems.ts';
import { reasonOf } from '../system-error.ts';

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
    throw new StoreError('CONFIG_INVALID', `${path} cannot be read: ${reasonOf(error)}\n${hint}`, {
      cause: error,
    });
  }
}

/**
 * Parses JSON that may have comments and trailing commas. Throws `CONFIG_INVALID` for syntax errors and duplicate fields. `path` is used
 * only in error messages.
 */
export function parseJson(written: string, path: string): unknown {
  const text = plainJson(written);
  try {
    JSON.parse(text);
  } catch (error) {
    throw new StoreError('CONFIG_INVALID', `${path} is not valid JSON: ${errorMessageOf(error)}`, {
      cause: error,
    });
  }
  const repeated = repeatedFields(text);
  if (repeated.length === 0) return JSON.parse(withAmbiguousNumbersQuoted(text));
  const problems = repeated.map((field) => `${path}: ${field} is given twice; keep one of them`);
  throw new StoreError('CONFIG_INVALID', problems.join('\n'));
}

/**
 * Turns numbers such as `2.000` in valid JSON into strings. `JSON.parse` would read `2.000` as 2, and schema validation could then no
 * longer detect that the dot may be a thousands separator.
 */
export function withAmbiguousNumbersQuoted(json: string): string {
  return json.replaceAll(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g, (token) =>
    /^[1-9]\d{0,2}\.000$/.test(token) ? `"${token}"` : token,
  );
}

interface OpenValue {
  /** The field names seen so far in this object; undefined for an array. */
  readonly fields: Set<string> | undefined;
  /** The current field name or array index. */
  step: string | number;
  isNameNext: boolean;
}

/** Returns the paths of duplicate fields in valid JSON. `JSON.parse` would silently keep the last value. */
function repeatedFields(json: string): string[] {
  const repeated: string[] = [];
  const open: OpenValue[] = [];
  for (const [token] of json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],]/g)) {
    const inner = open.at(-1);
    if (token === '{') open.push({ fields: new Set(), step: '', isNameNext: true });
    else if (token === '[') open.push({ fields: undefined, step: 0, isNameNext: false });
    else if (token === '}' || token === ']') open.pop();
    else if (inner === undefined) continue;
    else if (token === ',') {
      if (typeof inner.step === 'number') inner.step += 1;
      inner.isNameNext = inner.fields !== undefined;
    } else if (inner.isNameNext) {
      inner.step = String(JSON.parse(token));
      inner.isNameNext = false;
      if (inner.fields?.has(inner.step) === true) repeated.push(formatPath(open.map(({ step }) => step)));
      inner.fields?.add(inner.step);
    }
  }
  return repeated;
}
