/** Turns the runs of a load into the rows of a table: each variant's figures, and the ratios of the first variant to the others. */

import { computeSpread } from '../../test/support/figures/spread.ts';

/** What one run has measured, by title. A figure that only some runs have, such as a count of failures, is 0 in the others. */
export type Figures = Readonly<Record<string, number>>;

/** The column titles for the rows of `tabulate`. */
export function listColumns(title: string, variantNames: readonly string[]): string[] {
  const [first, ...others] = variantNames;
  return [title, 'figure', ...variantNames, ...others.map((other) => `${first} ÷ ${other}`)];
}

/** Returns one row per figure. `runs` is indexed by variant, and then by round. */
export function tabulate(loadName: string, runs: readonly (readonly Figures[])[]): string[][] {
  return Array.from(new Set(runs.flat().flatMap((figures) => Object.keys(figures))), (title, index) => {
    const [own = [], ...others] = runs.map((rounds) => rounds.map((figures) => figures[title] ?? 0));
    const ratios = others.map((other) => own.map((value, round) => value / (other[round] ?? NaN)));
    return [index === 0 ? loadName : '', title, ...[own, ...others, ...ratios].map(formatSpread)];
  });
}

/** Returns each load's row for its first figure, sorted by the median ratio of the first variant to the last, the highest first. */
export function rank(
  loads: readonly { readonly name: string; readonly runs: readonly (readonly Figures[])[] }[],
): string[][] {
  const firstFigure = (figures: Figures | undefined): number => Object.values(figures ?? {})[0] ?? NaN;
  return loads
    .filter(({ runs }) => runs.some((rounds) => rounds.length > 0))
    .map(({ name, runs }) => {
      const ratios = runs[0]?.map((own, round) => firstFigure(own) / firstFigure(runs.at(-1)?.[round]));
      return { ratio: computeSpread(ratios ?? [])?.median ?? 0, cells: tabulate(name, runs)[0] ?? [] };
    })
    .toSorted((left, right) => right.ratio - left.ratio)
    .map(({ cells }) => cells);
}

function formatSpread(values: readonly number[]): string {
  const spread = computeSpread(values.filter((value) => Number.isFinite(value)));
  if (spread === undefined) return '–';
  const format = (value: number): string =>
    value.toLocaleString('en', value < 100 ? { maximumSignificantDigits: 3 } : { maximumFractionDigits: 0 });
  const { median, min, max } = spread;
  return min === max ? format(median) : `${format(median)} (${format(min)} to ${format(max)})`;
}
