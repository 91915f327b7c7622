/** Every command of this program in the pages, the examples and the alerts is one that it takes, options and all. */

import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';

import { Command, CommanderError } from 'commander';

import { createProgram } from '../../src/cli/commands/program.ts';

const repository = path.join(import.meta.dirname, '../..');
const pages = globSync(
  ['*.md', 'docs/{guides,reference,operations,internals}/*.md', '{examples,test}/*.md', 'deploy/**/*.md'],
  {
    cwd: repository,
  },
)
  .map((page) => page.replaceAll(path.sep, '/'))
  .filter((page) => page !== 'CHANGELOG.md');

interface Written {
  readonly page: string;
  readonly line: string;
  readonly isTyped: boolean;
}

/** What stands in blocks to be typed, and between backticks. */
function commandsIn(page: string): readonly Written[] {
  const text = readFileSync(path.join(repository, page), 'utf8');
  const blocks = Array.from(text.matchAll(/^ *```(\w*)\n([^]*?)^ *```/gm));
  const typed = blocks
    .filter(([, language = '']) => ['sh', 'console'].includes(language))
    .flatMap(([, , block = '']) => block.replaceAll('\\\n', ' ').split('\n'))
    .map((line) => line.trim());
  const named = text.replaceAll(/^ *```[^]*?^ *```/gm, '').matchAll(/`([^`]+)`/g);
  return [
    ...typed.map((line) => ({ page, line, isTyped: true })),
    ...Array.from(named, ([, line = '']) => ({ page, line, isTyped: false })),
  ].filter(({ line }) => /^(?:\$ )?(?:npx )?(?:mini-dynamo|node bin\/mini-dynamo\.mjs) [a-z]/.test(line));
}

/** The words of a line as a shell makes them, up to a comment or another command. */
function wordsOf(line: string): readonly string[] {
  const words = line
    .replace(/^.*?mini-dynamo(?:\.mjs)? /, '')
    .matchAll(/(?:'[^']*'|"[^"]*"|[^\s'"#|&;>]|(?<=\S)#)+|[#|&;>]/g);
  const all = Array.from(words, ([word]) => word);
  const end = all.findIndex((word) => /^[#|&;>]$/.test(word));
  return all.slice(0, end === -1 ? undefined : end).map((word) => word.replaceAll(/['"]/g, ''));
}

/** A command with the same options and arguments, which does nothing. */
function idle(command: Command): Command {
  const copy = new Command(command.name()).exitOverride().configureOutput({ writeErr: () => undefined });
  for (const option of command.options) copy.addOption(option);
  for (const argument of command.registeredArguments) copy.addArgument(argument);
  for (const inner of command.commands) copy.addCommand(idle(inner));
  return copy.action(() => undefined);
}

async function problemOf({ page, line, isTyped }: Written): Promise<readonly string[]> {
  // A name such as `mini-dynamo status` stands for the command alone, whatever it wants.
  if (/…|\.\.\./.test(line)) return [];
  const words = wordsOf(line);
  try {
    idle(await createProgram(words[0])).parse(words, { from: 'user' });
    return [];
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    return !isTyped && error.code === 'commander.missingArgument'
      ? []
      : [`${page}: ${line}: ${error.message}`];
  }
}

test('the program accepts every command in the manual', async () => {
  const written = pages.flatMap(commandsIn);
  assert.ok(written.length > 40);
  assert.deepEqual((await Promise.all(written.map(problemOf))).flat(), []);
});

test('introductory commands start with npx, which works in a project and in a checkout', () => {
  const firstPages = pages.filter((page) =>
    /^(?:README|CONTRIBUTING|docs\/\w+\/(?:console|simulation|tutorial)|examples\/.*)\.md$/.test(page),
  );
  const typed = firstPages.flatMap(commandsIn).filter(({ isTyped }) => isTyped);
  assert.ok(typed.length > 0);
  assert.deepEqual(
    typed.filter(({ line }) => !/^(?:\$ )?npx /.test(line)).map(({ page, line }) => `${page}: ${line}`),
    [],
  );
});

test("pages for production never use npx, which downloads a stranger's package where this one is not installed", () => {
  const names =
    'backup configuration deployment diverged-nodes high-availability known-gaps membership migrating-from-redis monitoring one-url production regions runbooks security troubleshooting upgrades';
  const production = pages.filter((page) => names.split(' ').includes(path.basename(page, '.md')));
  assert.ok(production.length > 10);
  assert.deepEqual(
    production.filter((page) =>
      readFileSync(path.join(repository, page), 'utf8').includes('npx mini-dynamo'),
    ),
    [],
  );
});
