/**
 * Preserves the digits of JSON numbers through a read-modify-write.
 *
 * `JSON.parse` rounds 1234567890123456789, and turns 1.0 into 1. The application's function gets ordinary numbers, and each
 * number that it leaves unchanged is written back with its original text. A number is recognized by its position: its field
 * in the same object, or in a copy at the same path. A high-precision number is also recognized by its value, wherever it was
 * moved. If several stored numbers round to that value and the position is ambiguous, the write is rejected.
 */

import { StoreError } from './store-error.ts';

/** A part of a value that was read. */
interface Original {
  /** The value as it was parsed, before the application could mutate it. */
  readonly value: unknown;
  /** The same structure, with each number as its text. */
  readonly texts: unknown;
  /** False if this position may now hold a different element, as in a reordered array. */
  readonly isCertain: boolean;
}

const stringOrNumber = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** The numbers of all values that one call has read. */
export class ExactNumbers {
  /** The original of each object that the application received. */
  readonly #originals = new WeakMap<object, Original>();
  /** The original of each whole stored value. */
  readonly #roots = new Map<object, Original>();
  readonly #textsOfLong = new Map<number, Set<string>>();
  /** Values that are not indexed yet. No index is needed while every number serializes back to its original text. */
  readonly #pending: { readonly stored: object; readonly text: string; readonly value: unknown }[] = [];
  #isNeeded = false;

  /** Notes that the application gets `value`, which was parsed from `text`, the content of `stored`. */
  note(stored: object, text: string, value: unknown): void {
    this.#pending.push({ stored, text, value });
    this.#isNeeded ||= hasRewrittenNumber(text);
    if (!this.#isNeeded) return;
    for (const read of this.#pending.splice(0)) {
      const quoted = read.text.replace(stringOrNumber, (token) => (isString(token) ? token : `"${token}"`));
      const root: Original = { value: JSON.parse(read.text), texts: JSON.parse(quoted), isCertain: true };
      this.#roots.set(read.stored, root);
      this.#index(read.value, root);
    }
  }

  /**
   * Serializes a new value with the original digits. `plain` is its ordinary JSON, and `replaced` the
   * stored value that it replaces. Throws `VALUE_INVALID` for an ambiguous number.
   */
  restore(value: unknown, plain: string, replaced: object | undefined): string {
    if (!this.#isNeeded) return plain;
    // Node 20 has no `JSON.rawJSON`, so numbers are serialized as strings with a unique prefix, and unquoted afterwards.
    let mark = '~0~';
    for (let count = 1; plain.includes(mark); count++) mark = `~${count}~`;
    const holders = new Map<unknown, Original | undefined>();
    const visit = (holder: unknown, name: string, part: unknown): unknown => {
      const atPlace = holders.has(holder)
        ? memberOf(holders.get(holder), name)
        : replaced && this.#roots.get(replaced);
      if (typeof part === 'number') {
        const text = this.#textOf(part, atPlace);
        return text === undefined ? part : mark + text;
      }
      if (isObject(part)) holders.set(part, checkedOrder(part, this.#originals.get(part) ?? atPlace));
      return part;
    };
    const marked = JSON.stringify(value, function (this: unknown, name, part: unknown) {
      return visit(this, name, part);
    });
    return marked.replace(new RegExp(`"${mark}([\\d.eE+-]+)"`, 'g'), '$1');
  }

  #index(part: unknown, original: Original | undefined): void {
    if (original === undefined) return;
    const { value, texts } = original;
    if (typeof value === 'number' && isLong(value))
      this.#textsOfLong.set(value, (this.#textsOfLong.get(value) ?? new Set<string>()).add(String(texts)));
    if (!isObject(value)) return;
    if (isObject(part)) this.#originals.set(part, original);
    for (const name of Object.keys(value))
      this.#index(isObject(part) ? part[name] : undefined, memberOf(original, name));
  }

  /** The original text of a number; undefined for a number that the application computed. */
  #textOf(number: number, atPlace: Original | undefined): string | undefined {
    const candidates = this.#textsOfLong.get(number);
    const isAmbiguous = candidates !== undefined && candidates.size > 1;
    if (atPlace?.value === number && (atPlace.isCertain || !isAmbiguous)) return String(atPlace.texts);
    const [first, second] = candidates ?? [];
    if (!isAmbiguous) return first;
    const message =
      `${first} and ${second} are the same number in JavaScript, and the update moves one of them: ` +
      "update the value with { as: 'text' }, or store such numbers as strings";
    throw new StoreError('VALUE_INVALID', message, { outcome: 'not-applied' });
  }
}

function hasRewrittenNumber(text: string): boolean {
  for (const [token] of text.matchAll(stringOrNumber))
    if (!isString(token) && String(Number(token)) !== token) return true;
  return false;
}

function isString(token: string): boolean {
  return token.startsWith('"');
}

/** Whether a number may have been rounded, and has so many digits that no application computes it by chance. */
function isLong(number: number): boolean {
  if (Number.isSafeInteger(number)) return false;
  return Math.abs(number) > Number.MAX_SAFE_INTEGER || Number(number.toPrecision(12)) !== number;
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null;
}

function memberOf(original: Original | undefined, name: string): Original | undefined {
  if (original === undefined) return undefined;
  const { value, texts, isCertain } = original;
  if (!isObject(value) || !isObject(texts) || !Object.hasOwn(value, name)) return undefined;
  return { value: value[name], texts: texts[name], isCertain };
}

/**
 * Array positions are trusted only if the existing items are unchanged (appending is allowed), or if a single item was edited and kept its
 * high-precision numbers.
 */
function checkedOrder(part: object, original: Original | undefined): Original | undefined {
  if (original?.isCertain !== true || !Array.isArray(part) || !Array.isArray(original.value)) return original;
  const changed = original.value
    .map((item, at) => [JSON.stringify(item), JSON.stringify(part[at] ?? null)] as const)
    .filter(([before, after]) => before !== after);
  const [edited, ...others] = changed;
  const isCertain =
    edited === undefined || (others.length === 0 && longNumbersIn(edited[0]) === longNumbersIn(edited[1]));
  return { ...original, isCertain };
}

function longNumbersIn(text: string): string {
  return (text.match(stringOrNumber) ?? [])
    .filter((token) => !isString(token) && isLong(Number(token)))
    .join();
}
