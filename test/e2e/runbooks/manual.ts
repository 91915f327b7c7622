/** Extracts the shell commands from a page of the operations manual, and runs them verbatim on the admin machine. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

import { eventually } from '../../support/wait.ts';

/**
 * Returns the code blocks under a heading. Asserts that there are exactly `count`, so that a newly added block cannot go untested.
 */
export function readCodeBlocks(
  page: string,
  heading: string,
  count: number,
  language = 'sh',
): readonly string[] {
  const text = readFileSync(new URL(`../../../docs/${page}`, import.meta.url), 'utf8');
  const section = text.split(/^(?=#+ )/m).find((part) => part.replace(/^#+ /, '').startsWith(`${heading}\n`));
  const pattern = new RegExp('^```' + language + '\\n([^]*?)^```', 'gm');
  const blocks = Array.from(section?.matchAll(pattern) ?? [], ([, block = '']) => block);
  assert.equal(blocks.length, count, `blocks below "${heading}" in ${page}`);
  return blocks;
}

/** Runs the `plan` block, then the `apply` block with the plan number that was printed. Retries until `isDone` returns true. */
export async function planAndApply(
  type: (block: string) => Promise<string>,
  {
    plan,
    apply,
    isDone,
  }: { readonly plan: string; readonly apply: string; readonly isDone: () => Promise<boolean> },
): Promise<void> {
  await eventually(async () => {
    if (await isDone()) return;
    const [, number] = /^To apply it: .* apply (\d+)/m.exec(await type(plan)) ?? [];
    assert.ok(number !== undefined, 'no plan was printed');
    assert.match(await type(apply.replace(/ apply \d+/, ` apply ${number}`)), /^Done after/m);
    assert.ok(await isDone());
  });
}
