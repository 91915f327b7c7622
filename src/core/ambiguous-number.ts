/**
 * Numbers such as `2.000` and `1.500`, whose dot is a decimal point in some countries and separates thousands in others.
 *
 * Nobody writes `2.000` to mean 2 as a count, a number of milliseconds or a size, so such settings reject it. `1.500` is a plausible
 * fraction, so it is read as 1.5, with a warning.
 */

export interface AmbiguousNumber {
  /** The value if the dot is a decimal point. */
  readonly decimal: number;
  /** The value if the dot separates thousands. */
  readonly grouped: number;
}

/** Both readings of the number that `text` begins with; undefined if it has only one. */
export function ambiguousNumber(text: string): AmbiguousNumber | undefined {
  const [, digits] = /^\s*\+?([1-9]\d{0,2}\.\d{3})(?![\d.])/.exec(text) ?? [];
  if (digits === undefined) return undefined;
  return { decimal: Number(digits), grouped: Number(digits.replace('.', '')) };
}

/** The text that follows "must be" in the error message for an ambiguous number. */
export function unambiguousForm({ decimal, grouped }: AmbiguousNumber): string {
  return `unambiguous: the dot may separate thousands, so write ${grouped} or ${decimal}`;
}

/** A warning for a text that is read as a fraction; undefined if it can't be meant otherwise. */
export function fractionWarning(text: string, max = Number.POSITIVE_INFINITY): string | undefined {
  const number = ambiguousNumber(text);
  if (number === undefined || number.grouped > max) return undefined;
  return `the number in "${text}" is read as ${number.decimal}: write ${number.grouped} if the dot separates thousands`;
}
