/** A count of keys with a few of their names, for the reports of `restore`. */

import { pluralize } from '../../core/text/pluralize.ts';
import { escapeControls } from '../../core/text/quote-text.ts';
import { toPropertyName } from '../../values/json-key.ts';

const examplesMax = 5;

export interface KeyTally {
  count: number;
  readonly examples: string[];
}

export function createTally(): KeyTally {
  return { count: 0, examples: [] };
}

export function addToTally(tally: KeyTally, key: Uint8Array): void {
  tally.count++;
  if (tally.examples.length < examplesMax) tally.examples.push(toPropertyName(key));
}

export function countKeys({ count }: KeyTally): string {
  return pluralize(count, 'key');
}

export function withExamples(text: string, { count, examples }: KeyTally): string {
  if (count === 0) return text;
  const names = examples.map((name) => escapeControls(JSON.stringify(name)));
  return `${text}: ${names.join(', ')}${count > names.length ? ', …' : ''}`;
}
