/** Reads, merges and writes the results file. Newly measured sections replace the same sections in the file. */

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';

import type { Cpus } from '../../test/support/figures/machine.ts';
import { resultsSchema, sectionNames, type Results, type SectionName } from './results.ts';

/** Reads a results file; undefined if it does not exist. Throws if its format is different. */
export function readResults(path: string): Results | undefined {
  if (!existsSync(path)) return undefined;
  const parsed = resultsSchema.safeParse(JSON.parse(readFileSync(path, 'utf8')));
  if (parsed.success) return parsed.data;
  throw new Error(`${path} is no results file of this format: ${parsed.error.issues[0]?.message ?? ''}`);
}

/**
 * Returns the earlier results to keep when `sections` are measured on the machine that `now` describes. Results from two machines must not
 * be mixed. If the earlier results are from another machine, they are discarded for a full run, and this function throws for a partial run.
 */
export function resultsToKeep(
  before: Results | undefined,
  now: Cpus,
  sections: readonly SectionName[],
): Results | undefined {
  if (before?.machine.cpu === now.cpu && before.machine.cores === now.cores) return before;
  if (before === undefined || sectionNames.every((name) => sections.includes(name))) return undefined;
  const { cpu, cores } = before.machine;
  throw new Error(
    `the results before are of another machine (${cores} cores of ${cpu}): measure all sections, or write to another folder with --out`,
  );
}

/** Merges the results of two runs on the same machine. */
export function mergeResults(before: Results | undefined, now: Results): Results {
  if (before === undefined) return now;
  const servers = new Map([...before.servers, ...now.servers].map((server) => [server.id, server]));
  const measured = new Set(Array.from(servers.values(), ({ name }) => name));
  const skipped = new Map([...before.skipped, ...now.skipped].map((server) => [server.name, server]));
  return {
    ...now,
    servers: [...servers.values()],
    skipped: [...skipped.values()].filter(({ name }) => !measured.has(name)),
    sections: { ...before.sections, ...now.sections },
  };
}

/** Validates the results against the schema, and writes them. Each data point gets its own line, which keeps diffs readable. */
export function writeResults(path: string, results: Results): void {
  const checked = resultsSchema.parse(results);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, resultsText(checked));
}

function resultsText(results: Results): string {
  const sections = Object.entries(results.sections).map(([name, { points, ...rest }]) => {
    const lines = points.map((point) => `        ${JSON.stringify(point)}`).join(',\n');
    const head = JSON.stringify(rest).slice(1, -1);
    return `    ${JSON.stringify(name)}: {\n      ${head},\n      "points": [\n${lines}\n      ]\n    }`;
  });
  const { sections: _, ...head } = results;
  const text = JSON.stringify(head, undefined, 2).slice(0, -2);
  return `${text},\n  "sections": {\n${sections.join(',\n')}\n  }\n}\n`;
}
