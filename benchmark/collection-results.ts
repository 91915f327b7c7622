/** The schema of the results file of collections.ts, and the table in benchmark/README.md that is generated from it. */

import * as z from 'zod';

import { formatNumber } from './suite/html/number-text.ts';

const spreadSchema = z.strictObject({ min: z.number(), median: z.number(), max: z.number() });

export const collectionResultsSchema = z.strictObject({
  /** The number of entries in each large (`long`) and each small (`short`) collection. */
  long: z.int(),
  short: z.int(),
  loads: z.array(
    z.strictObject({
      /** The commands that each client sends, in order. */
      commands: z.array(z.string()),
      /** Commands per second in the median run. */
      perSecond: z.strictObject({ long: z.number(), short: z.number() }),
      /** Throughput on the large collection divided by throughput on the small one, computed per round. */
      ratio: spreadSchema,
    }),
  ),
});

export type CollectionResults = z.infer<typeof collectionResultsSchema>;

export function collectionsMarkdown({ long, short, loads }: CollectionResults): string {
  const [longText, shortText] = [long, short].map((entries) => entries.toLocaleString('en-US'));
  const rows = loads.map(({ commands, perSecond, ratio }) => {
    const names = commands.map((command) => `\`${command}\``).join(', ');
    const [min, median, max] = [ratio.min, ratio.median, ratio.max].map((value) => value.toFixed(2));
    const figures = [perSecond.long, perSecond.short].map(formatNumber).join(' | ');
    return `| ${names} | ${figures} | ${median} (${min} to ${max}) |\n`;
  });
  return (
    `| command | per second, ${longText} entries | per second, ${shortText} entries | large ÷ small, within each round |\n` +
    `|---|---|---|---|\n${rows.join('')}`
  );
}
