/** Warns of key prefixes that were written as on the command line, where a comma separates them. In a nodes file, every character counts. */

import type { NodesFile } from './nodes-schema.ts';

/** Returns a warning for each prefix that has a comma between two parts, or white space at either end. */
export function prefixWarnings({ redisUnordered, groups, siblings, caches }: NodesFile): string[] {
  return Object.entries({ redisUnordered, groups, siblings, caches }).flatMap(([setting, entries = []]) =>
    entries.flatMap((entry) => {
      const prefix = typeof entry === 'string' ? entry : entry.prefix;
      const parts = prefix
        .split(',')
        .map((part) => part.trim())
        .filter((part) => part !== '');
      if (parts.length <= 1 && prefix === prefix.trim()) return [];
      const advice =
        parts.length > 1
          ? `comma included: give each of ${parts.map((part) => JSON.stringify(part)).join(', ')} its own entry`
          : `white space included: you may mean ${JSON.stringify(prefix.trim())}`;
      return [`${JSON.stringify(prefix)} in ${setting} is one literal prefix, ${advice}`];
    }),
  );
}
