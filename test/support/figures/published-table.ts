/**
 * The results files behind the measured tables of the README and the manual. A program that prints such a table writes its file if it gets
 * `--publish`, and `npm run figures:update` copies the files into the pages.
 */

import { readFileSync, writeFileSync } from 'node:fs';

import * as z from 'zod';

import { describeCommit, describeCpus } from './machine.ts';

export const tableNames = ['failover', 'clients', 'one-url', 'applications'] as const;
export type TableName = (typeof tableNames)[number];

export interface Table {
  readonly columns: readonly string[];
  readonly rows: readonly (readonly string[])[];
}

const publishedTableSchema = z.strictObject({
  commit: z.string(),
  /** Whole sentences that name the commit, the machine and the method. */
  conditions: z.string(),
  columns: z.array(z.string()),
  rows: z.array(z.array(z.string())),
});

/** Throws if the file is missing or malformed. */
export function readTable(name: TableName): z.infer<typeof publishedTableSchema> {
  return publishedTableSchema.parse(JSON.parse(readFileSync(locate(name), 'utf8')));
}

/** Notes the commit before a measurement starts, and returns the function that replaces the results file after it. */
export function preparePublishing(name: TableName): (table: Table, method: string) => void {
  const commit = describeCommit();
  const { cpu, cores } = describeCpus();
  return ({ columns, rows }, method) => {
    const conditions = `Measured at commit ${commit}, on ${cores} cores of ${cpu}. ${method}`;
    // One line per row keeps diffs readable.
    const text = JSON.stringify({ commit, conditions, columns, rows }).replaceAll('["', '\n  ["');
    writeFileSync(locate(name), `${text}\n`);
  };
}

/** Renders a table as Markdown, without a final line break. */
export function formatTable({ columns, rows }: Table): string {
  return [formatRow(columns), `|${'---|'.repeat(columns.length)}`, ...rows.map(formatRow)].join('\n');
}

/** Renders one row, for a table that is printed while it is measured. */
export function formatRow(cells: readonly string[]): string {
  return `| ${cells.join(' | ')} |`;
}

function locate(name: TableName): URL {
  return new URL(`../../../benchmark/report/${name}.json`, import.meta.url);
}
