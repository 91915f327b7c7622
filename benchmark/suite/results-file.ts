/** Reads, merges and writes the results. Sections that were measured now replace those that the file has. */

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';

import type { Processors } from './machine.ts';
import { resultsSchema, sectionNames, type Results, type SectionName } from './results.ts';

/** The results of a file; undefined where there is none. Throws for a file of another format. */
export function readResults(path: string): Results | undefined {
  if (!existsSync(path)) return undefined;
  const parsed = resultsSchema.safeParse(JSON.parse(readFileSync(path, 'utf8')));
  if (parsed.success) return parsed.data;
  throw new Error(`${path} is no results file of this format: ${parsed.error.issues[0]?.message ?? ''}`);
}

/**
 * The earlier results that are kept when sections are measured on these CPUs. Results of two machines must not be mixed: a run of all
 * sections replaces another machine's results, and a partial run throws.
 */
export function resultsToKeep(
  before: Results | undefined,
  now: Processors,
  sections: readonly SectionName[],
): Results | undefined {
  if (before?.machine.cpu === now.cpu && before.machine.cores === now.cores) return before;
  if (before === undefined || sectionNames.every((name) => sections.includes(name))) return undefined;
  const { cpu, cores } = before.machine;
  throw new Error(
    `the results before are of another machine (${cores} cores of ${cpu}): measure all sections, or write to another folder with --out`,
  );
}

/** Joins the results of two runs on the same machine. */
export function mergedResults(before: Results | undefined, now: Results): Results {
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

/** Writes what the schema allows, and nothing else. One line for each point keeps differences readable. */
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
