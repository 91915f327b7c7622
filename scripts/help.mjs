/**
 * Lists the make targets, each with the equivalent npm script and its description from the Makefile's `##` comments. New users run this
 * first, so it must work without installed packages.
 */

import { readFileSync } from 'node:fs';

const makefile = readFileSync(new URL('../Makefile', import.meta.url), 'utf8');
console.log('mini-dynamo\n');
for (const [, name = '', description = ''] of makefile.matchAll(/^([\w%-]+):.*?## (.+)$/gm)) {
  const script = name.replace('-%', ' n2');
  console.log(`  make ${name.replace('%', 'n2').padEnd(12)} npm run ${script.padEnd(12)} ${description}`);
}
console.log(
  '\nWithout make, first run "npm run setup", or "npm run setup -- --tooling" for checks, tests and benchmarks.',
);
