/** The options by which `follow`, `export`, `import` and `restore` select the keys of one application (key-scope.ts). */

import type { Command } from 'commander';

export function withScopeOptions(command: Command): Command {
  const collect = (text: string, earlier: readonly string[] = []): readonly string[] => [...earlier, text];
  return command
    .option(
      '--db <number>',
      'only this database; 0:3 is database 0 in Redis and 3 in the cluster; repeatable',
      collect,
    )
    .option(
      '--prefix <text>',
      'only keys with this prefix, in database 0 or those of --db; @db1/cart is in database 1; repeatable',
      collect,
    );
}
