/**
 * Preserves the digits of JSON numbers through a read-modify-write.
 *
 * `JSON.parse` rounds 1234567890123456789, and turns 1.0 into 1. The application's update function receives ordinary numbers, and each
 * number that it leaves unchanged is written back with its original text. An unchanged number is recognised by its position: it is in the
 * same field of the same object, or at the same path in a copy. A high-precision number is also recognised by its value, even if it has
 * moved. If several stored numbers round to the same value and the position does not tell them apart, the write is rejected.
 *
 * The package `lossless-json` is used neither here nor for the nodes' limits on JSON, because it changes the type of numbers.
 */

import { StoreError } from './store-error.ts';

/** A stored JSON value, or a value nested in it, as it was read. */
interface Original {
  /** The parsed value. This is a separate copy, which the application cannot mutate. */
  readonly value: unknown;
  /** The same structure, with each number as its text. */
  readonly numberTexts: unknown;
  /** False if this position may now hold a different element, as in a reordered array. */
  readonly isPositionStable: boolean;
}

const stringOrNumberPattern = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** Remembers the original text of the numbers in all values that one client call has read. */
export class ExactNumbers {
  /** Maps each object or array that the application received to its `Original`. */
  readonly #originals = new WeakMap<object, Original>();
  /** Maps each stored value to the `Original` of its top-level JSON value. */
  readonly #roots = new Map<object, Original>();
  readonly #highPrecisionTexts = new Map<number, Set<string>>();
  /** Values that are not indexed yet. Indexing is deferred until a number is found that would not serialise back to its original text. */
  readonly #unindexed: { readonly stored: object; readonly text: string; readonly value: unknown }[] = [];
  #hasLossyNumbers = false;

  /** Registers a value before it is passed to the application. `text` is the content of `stored`, and `value` was parsed from `text`. */
  register(stored: object, text: string, value: unknown): void {
    this.#unindexed.push({ stored, text, value });
    this.#hasLossyNumbers ||= hasLossyNumber(text);
    if (!this.#hasLossyNumbers) return;
    for (const entry of this.#unindexed.splice(0)) {
      const quoted = entry.text.replace(stringOrNumberPattern, (token) =>
        isStringToken(token) ? token : `"${token}"`,
      );
      const root: Original = {
        value: JSON.parse(entry.text),
        numberTexts: JSON.parse(quoted),
        isPositionStable: true,
      };
      this.#roots.set(entry.stored, root);
      this.#indexValue(entry.value, root);
    }
  }

  /**
   * Serialises a new value, restoring the original text of unchanged numbers. `json` is `JSON.stringify(value)`, and `previousValue` is the
   * stored value that is being overwritten. Throws `VALUE_INVALID` if the original text of a number is ambiguous.
   */
  restore(value: unknown, json: string, previousValue: object | undefined): string {
    if (!this.#hasLossyNumbers) return json;
    // Some browsers lack `JSON.rawJSON`, so numbers are serialized as strings with a unique prefix, and unquoted afterwards.
    let marker = '~0~';
    for (let count = 1; json.includes(marker); count++) marker = `~${count}~`;
    const parentOriginals = new Map<unknown, Original | undefined>();
    const visit = (parent: unknown, name: string, member: unknown): unknown => {
      const positionalOriginal = parentOriginals.has(parent)
        ? getMember(parentOriginals.get(parent), name)
        : previousValue && this.#roots.get(previousValue);
      if (typeof member === 'number') {
        const text = this.#findOriginalText(member, positionalOriginal);
        return text === undefined ? member : marker + text;
      }
      if (isObject(member))
        parentOriginals.set(
          member,
          markIfReordered(member, this.#originals.get(member) ?? positionalOriginal),
        );
      return member;
    };
    const marked = JSON.stringify(value, function (this: unknown, name, member: unknown) {
      return visit(this, name, member);
    });
    return marked.replace(new RegExp(`"${marker}([\\d.eE+-]+)"`, 'g'), '$1');
  }

  #indexValue(member: unknown, original: Original | undefined): void {
    if (original === undefined) return;
    const { value, numberTexts } = original;
    if (typeof value === 'number' && isHighPrecision(value))
      this.#highPrecisionTexts.set(
        value,
        (this.#highPrecisionTexts.get(value) ?? new Set<string>()).add(String(numberTexts)),
      );
    if (!isObject(value)) return;
    if (isObject(member)) this.#originals.set(member, original);
    for (const name of Object.keys(value))
      this.#indexValue(isObject(member) ? member[name] : undefined, getMember(original, name));
  }

  /** The original text of a number; undefined for a number that the application computed. */
  #findOriginalText(number: number, positionalOriginal: Original | undefined): string | undefined {
    const candidates = this.#highPrecisionTexts.get(number);
    const isAmbiguous = candidates !== undefined && candidates.size > 1;
    if (positionalOriginal?.value === number && (positionalOriginal.isPositionStable || !isAmbiguous))
      return String(positionalOriginal.numberTexts);
    const [first, second] = candidates ?? [];
    if (!isAmbiguous) return first;
    const message =
      `${first} and ${second} are the same number in JavaScript, so their digits cannot be restored after the update moved one. ` +
      "Update the value with { as: 'text' }, or store such numbers as strings";
    throw new StoreError('VALUE_INVALID', message, { outcome: 'not-applied' });
  }
}

function hasLossyNumber(text: string): boolean {
  for (const [token] of text.matchAll(stringOrNumberPattern))
    if (!isStringToken(token) && String(Number(token)) !== token) return true;
  return false;
}

function isStringToken(token: string): boolean {
  return token.startsWith('"');
}

/**
 * Whether a number is high-precision. Parsing may have rounded such a number, and an application is unlikely to compute the same digits by
 * chance.
 */
function isHighPrecision(number: number): boolean {
  if (Number.isSafeInteger(number)) return false;
  return Math.abs(number) > Number.MAX_SAFE_INTEGER || Number(number.toPrecision(12)) !== number;
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null;
}

function getMember(original: Original | undefined, name: string): Original | undefined {
  if (original === undefined) return undefined;
  const { value, numberTexts, isPositionStable } = original;
  if (!isObject(value) || !isObject(numberTexts) || !Object.hasOwn(value, name)) return undefined;
  return { value: value[name], numberTexts: numberTexts[name], isPositionStable };
}

/**
 * Clears `isPositionStable` if an array may have been reordered. Positions are still trusted in two cases:
 * - the existing items are unchanged, although new ones may have been appended;
 * - only one item was edited, and its high-precision numbers are unchanged.
 */
function markIfReordered(member: object, original: Original | undefined): Original | undefined {
  if (original?.isPositionStable !== true || !Array.isArray(member) || !Array.isArray(original.value))
    return original;
  const changed = original.value
    .map((item, index) => [JSON.stringify(item), JSON.stringify(member[index] ?? null)] as const)
    .filter(([before, after]) => before !== after);
  const [edited, ...others] = changed;
  const isPositionStable =
    edited === undefined ||
    (others.length === 0 && joinHighPrecisionNumbers(edited[0]) === joinHighPrecisionNumbers(edited[1]));
  return { ...original, isPositionStable };
}

function joinHighPrecisionNumbers(text: string): string {
  return (text.match(stringOrNumberPattern) ?? [])
    .filter((token) => !isStringToken(token) && isHighPrecision(Number(token)))
    .join();
}
