/** The median, minimum and maximum of a few measurements, which is how the report summarises runs. */

export interface Spread {
  readonly min: number;
  readonly median: number;
  readonly max: number;
  readonly count: number;
}

export function computeSpread(figures: readonly (number | null | undefined)[]): Spread | undefined {
  const sorted = figures
    .filter((figure) => figure !== null && figure !== undefined)
    .toSorted((left, right) => left - right);
  const min = sorted[0];
  const max = sorted.at(-1);
  if (min === undefined || max === undefined) return undefined;
  const middle = (sorted[(sorted.length - 1) >>> 1] ?? 0) + (sorted[sorted.length >>> 1] ?? 0);
  return { min, median: middle / 2, max, count: sorted.length };
}

export function round(value: number, digits: number): number {
  return Number(value.toFixed(digits));
}
