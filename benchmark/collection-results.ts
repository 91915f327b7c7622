/** The results of collections.ts, as a file and as the table in docs/reference/performance.md. */

import * as z from 'zod';

import { numberText } from './suite/html/number-text.ts';

const spreadSchema = z.strictObject({ min: z.number(), median: z.number(), max: z.number() });

export const collectionResultsSchema = z.strictObject({
  /** Entries of the large collections, and of the small ones. */
  long: z.int(),
  short: z.int(),
  loads: z.array(
    z.strictObject({
      /** The commands of a client, one after the other. */
      commands: z.array(z.string()),
      /** Commands a second in the median run. */
      perSecond: z.strictObject({ long: z.number(), short: z.number() }),
      /** The ratio of large to small, within each round. */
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
    const figures = [perSecond.long, perSecond.short].map(numberText).join(' | ');
    return `| ${names} | ${figures} | ${median} (${min} to ${max}) |\n`;
  });
  return (
    `| command | a second with ${longText} entries | with ${shortText} | ratio of runs of one round |\n` +
    `|---|---|---|---|\n${rows.join('')}`
  );
}
