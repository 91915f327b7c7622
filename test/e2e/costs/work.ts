/** The work of a request, by function or by folder, and its comparison with the recorded work. */

export interface Cost {
  readonly calls: number;
  /** Bytes allocated on the JavaScript heap. */
  readonly bytes: number;
}

/** The cost of each function, by its file and name, or of each folder. */
export type Work = Record<string, Cost>;

const noCost: Cost = { calls: 0, bytes: 0 };
const listedNamesMax = 15;

export function addWork(work: Work, name: string, cost: Cost): void {
  work[name] = addCosts(work[name] ?? noCost, cost);
}

export function totalCost(work: Work): Cost {
  return Object.values(work).reduce(addCosts, noCost);
}

/** Adds up the functions of each folder directly below `src`, so that a move within a layer changes nothing. */
export function sumByFolder(work: Work): Work {
  const folders: Work = {};
  for (const [name, cost] of Object.entries(work)) addWork(folders, name.replace(/[/ ].*/, ''), cost);
  return folders;
}

/**
 * Describes each total that differs from the recorded one by more than the fraction `margin`, with the names that contribute most.
 * A drop is reported too, because a record that is too high would hide later growth.
 */
export function describeChanges(options: {
  readonly recorded: Work;
  readonly counted: Work;
  readonly margin: number;
}): string[] {
  const { recorded, counted, margin } = options;
  return (['calls', 'bytes'] as const).flatMap((unit) => {
    const [before, after] = [totalCost(recorded)[unit], totalCost(counted)[unit]];
    if (Math.abs(after - before) <= before * margin) return [];
    const names = Object.keys({ ...recorded, ...counted })
      .map((name) => {
        const [from, to] = [recorded[name]?.[unit] ?? 0, counted[name]?.[unit] ?? 0];
        return {
          line: `  ${name}: ${round(from)} → ${round(to)}`,
          share: (round(to) - round(from)) / (after - before),
        };
      })
      .filter(({ share }) => share > 0)
      .toSorted((a, b) => b.share - a.share)
      .slice(0, listedNamesMax);
    const heading = `${unit} ${after > before ? 'grew' : 'fell'} from ${Math.round(before)} to ${Math.round(after)}:`;
    return [heading, ...names.map(({ line }) => line)];
  });
}

/** One section for each load, with a line of calls, bytes and name for each of its parts. */
export function formatWorkFile(loads: ReadonlyMap<string, Work>): string {
  const sections = [...loads].map(([load, work]) => {
    const lines = Object.entries(work)
      .toSorted(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, { calls, bytes }]) => `${round(calls)}\t${round(bytes)}\t${name}\n`);
    return `# ${load}: ${formatTotal(work)}\n${lines.join('')}`;
  });
  return sections.join('\n');
}

export function parseWorkFile(text: string): Map<string, Work> {
  const loads = new Map<string, Work>();
  for (const section of text.split(/^# /m).slice(1)) {
    const work: Work = {};
    for (const [, calls, bytes, name = ''] of section.matchAll(/^(.+)\t(.+)\t(.+)$/gm))
      work[name] = { calls: Number(calls), bytes: Number(bytes) };
    loads.set(section.slice(0, section.indexOf(':')), work);
  }
  return loads;
}

export function formatTotal(work: Work): string {
  const { calls, bytes } = totalCost(work);
  return `${Math.round(calls)} calls, ${Math.round(bytes)} bytes`;
}

function addCosts(a: Cost, b: Cost): Cost {
  return { calls: a.calls + b.calls, bytes: a.bytes + b.bytes };
}

function round(count: number): number {
  return Number(count.toFixed(1));
}
