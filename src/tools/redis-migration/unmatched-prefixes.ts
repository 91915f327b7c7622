/** Refuses a prefix that matches no key of the source. With a mistyped prefix, the plan, the copy and the comparison would all succeed. */

import { escapeControls } from '../../core/text/quote-text.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import { shellQuote } from '../../program/command-line.ts';
import type { LongTask } from '../long-task.ts';
import type { DatabaseClients } from './database-clients.ts';
import { KeyScope } from './key-scope.ts';
import { KeySource } from './key-source.ts';
import { scanServerKeys } from './scan-keys.ts';

/** Throws `UsageFailure` unless each prefix of the scope matches a key. Scans the server only until all have matched. */
export async function requireMatchingPrefixes(server: DatabaseClients, task: LongTask): Promise<void> {
  const { db, prefix } = server.scope.options;
  let unmatched = prefix.map((text) => ({ text, scope: KeyScope.parse({ db, prefix: [text] }) }));
  if (unmatched.length === 0) return;
  for (const database of (await new KeySource(server).fetchKeyCounts()).keys()) {
    for await (const keys of scanServerKeys(server, database)) {
      unmatched = unmatched.filter(({ scope }) => keys.every((key) => scope.toServerKey(key) === undefined));
      if (unmatched.length === 0) return;
      if (task.isInterrupted) throw new CommandFailure('Interrupted.');
    }
  }
  throw new UsageFailure(
    [
      ...unmatched.map(
        ({ text }) => `${formatOption(text)} matches no key of the server. ${guessCause(text)}`,
      ),
      'If the prefix is right, and this server has no such key at the moment, add --allow-empty.',
    ].join('\n'),
  );
}

function guessCause(prefix: string): string {
  const parts = prefix.split(',').map((part) => part.trim().replace(/\*+$/, ''));
  const options = parts
    .filter((part) => part !== '')
    .map(formatOption)
    .join(' ');
  if (/[*?[]/.test(prefix)) {
    const advice = options === '' || /[*?[]/.test(options) ? '' : `: pass ${options}`;
    return `A prefix is literal text, not a pattern${advice}.`;
  }
  if (parts.length > 1 && options !== '') return `Each prefix needs an option of its own: pass ${options}.`;
  return 'Check its spelling and case, and the database in --db.';
}

function formatOption(prefix: string): string {
  return `--prefix ${shellQuote(escapeControls(prefix))}`;
}
