/** Turns the command line of main.ts into the tables to measure. */

import { parseArgs } from 'node:util';

import { comparisons, type Effort } from './comparisons.ts';
import type { Load } from './loads.ts';
import { shapes, type Shape } from './shapes.ts';
import type { Setting } from './variants.ts';

/** One table: the chosen loads of a comparison, on one shape. */
export interface Plan {
  readonly title: string;
  readonly shape: Shape;
  readonly loads: readonly (readonly [name: string, Load])[];
  readonly settings: readonly Setting[];
  readonly effort: Effort;
  readonly isRanked: boolean;
}

const usualEffort: Effort = { starts: 1, rounds: 7, warmUpRounds: 3, seconds: 1, keysMax: Infinity };
const quickEffort: Effort = { starts: 1, rounds: 1, warmUpRounds: 0, seconds: 0.2, keysMax: 200 };

export const usage = `npm run bench:beside -- [VERSION]... [OPTION]...

A version is a commit, a folder with an installed checkout, "redis", "kvrocks" or "bare".

  --setting JSON    adds this checkout with these cluster settings; repeatable
  --only NAME       the load of that name, or else those that contain it; repeatable
  --shape NAME      other shapes than the comparison's own; repeatable: ${Object.keys(shapes).join('; ')}
  --starts N, --rounds N, --warm-up ROUNDS, --seconds OF-A-RUN
  --quick           one short run on few keys, to see that a row works
  --all             every comparison

Comparisons, of which --plain is the default, and their loads:
${Object.entries(comparisons)
  .map(([name, { loads }]) => `\n  --${name}\n    ${Object.keys(loads).join('\n    ')}`)
  .join('')}`;

/** Throws if an option is invalid, or if the options select no row. */
export function parsePlans(args: string[]): {
  readonly plans: readonly Plan[];
  readonly versions: readonly string[];
} {
  const [flag, text, list] = [
    { type: 'boolean' },
    { type: 'string' },
    { type: 'string', multiple: true },
  ] as const;
  const { values, positionals: versions } = parseArgs({
    args,
    allowPositionals: true,
    options: {
      ...Object.fromEntries(Object.keys(comparisons).map((name) => [name, flag])),
      all: flag,
      quick: flag,
      setting: list,
      only: list,
      shape: list,
      starts: text,
      rounds: text,
      'warm-up': text,
      seconds: text,
    },
  });
  const parseNumber = (
    option: 'starts' | 'rounds' | 'warm-up' | 'seconds',
    min: number,
  ): number | undefined => {
    if (values[option] === undefined) return undefined;
    const [value, isCount] = [Number(values[option]), option !== 'seconds'];
    if (value >= min && (!isCount || Number.isInteger(value))) return value;
    throw new Error(`--${option} takes a ${isCount ? 'whole ' : ''}number of at least ${min}`);
  };
  const names = Object.keys(comparisons).filter((name) => values.all === true || name in values);
  if (names.length === 0) names.push(versions.includes('kvrocks') ? 'overview' : 'plain');
  const plans = select(comparisons, names).flatMap(([name, comparison]) => {
    const defaults = values.quick === true ? quickEffort : { ...usualEffort, ...comparison.effort };
    const effort = {
      starts: parseNumber('starts', 1) ?? defaults.starts,
      rounds: parseNumber('rounds', 1) ?? defaults.rounds,
      warmUpRounds: parseNumber('warm-up', 0) ?? defaults.warmUpRounds,
      seconds: parseNumber('seconds', 0.01) ?? defaults.seconds,
      keysMax: defaults.keysMax,
    };
    const loads = select(comparison.loads, values.only ?? ['']).filter(([, { alsoOn }]) =>
      versions.every((version) => version === alsoOn || !['bare', 'kvrocks', 'redis'].includes(version)),
    );
    const settings = [...(comparison.settings ?? []), ...(values.setting ?? []).map(parseSetting)];
    const runsOn = (shapeName: string, { shape }: Load): boolean =>
      select(shapes, values.shape ?? (shape === undefined ? comparison.shapes : [shape])).some(
        ([selected]) => selected === shapeName,
      );
    return Object.entries(shapes)
      .map(([shapeName, shape]) => ({
        title: `${name}: ${shapeName}`,
        shape: values.quick === true ? withLongTimeout(shape) : shape,
        loads: loads.filter(([, load]) => runsOn(shapeName, load)),
        settings,
        effort,
        isRanked: comparison.isRanked === true,
      }))
      .filter((plan) => plan.loads.length > 0);
  });
  if (plans.length === 0) throw new Error('these options select no row; --help lists the loads and shapes');
  return { plans, versions };
}

/**
 * A quick run meets cold nodes, perhaps on a busy machine, where healthy requests can outlast the default timeout. A still longer one would
 * delay a new region, which is in sync no sooner than two timeouts after its start.
 */
function withLongTimeout(shape: Shape): Shape {
  return (variant) =>
    shape({ ...variant, cluster: { timing: { requestTimeoutMs: 15_000 }, ...variant.cluster } });
}

function parseSetting(json: string): Setting {
  try {
    return { name: json, cluster: JSON.parse(json) as object };
  } catch (cause) {
    throw new Error(`--setting takes JSON, such as '{"w": 3}'`, { cause });
  }
}

function select<Item>(items: Readonly<Record<string, Item>>, parts: readonly string[]): [string, Item][] {
  return Object.entries(items).filter(([name]) =>
    parts.some((part) => (part in items ? name === part : name.includes(part))),
  );
}
