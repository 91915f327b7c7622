/**
 * Detects numbers such as `2.000` and `1.500`, whose dot is a decimal point in some countries and a thousands separator in others.
 *
 * Such a number is rejected as a count, a number of milliseconds or a number of bytes, because nobody writes `2.000` to mean 2 of those
 * units. Where a fraction is plausible, `1.500` is read as 1.5, with a warning.
 */

export interface AmbiguousNumber {
  /** The value if the dot is a decimal point. */
  readonly decimal: number;
  /** The value if the dot separates thousands. */
  readonly grouped: number;
}

/** Returns both interpretations of the number at the start of `text`, or undefined if the number is unambiguous. */
export function parseAmbiguousNumber(text: string): AmbiguousNumber | undefined {
  const [, digits] = /^\s*\+?([1-9]\d{0,2}\.\d{3})(?![\d.])/.exec(text) ?? [];
  if (digits === undefined) return undefined;
  return { decimal: Number(digits), grouped: Number(digits.replace('.', '')) };
}

/** The text that follows "must be" in the error message for an ambiguous number. */
export function describeAmbiguity({ decimal, grouped }: AmbiguousNumber): string {
  return `unambiguous: the dot could be a thousands separator, so write ${grouped} or ${decimal}`;
}

/**
 * Returns a warning if `text` is read as a decimal fraction, but its dot could be a thousands separator. There is no warning if the second
 * interpretation would exceed `max`.
 */
export function fractionWarning(text: string, max = Number.POSITIVE_INFINITY): string | undefined {
  const number = parseAmbiguousNumber(text);
  if (number === undefined || number.grouped > max) return undefined;
  return `the number in "${text}" is read as ${number.decimal}: write ${number.grouped} if the dot separates thousands`;
}
