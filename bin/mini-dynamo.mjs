#!/usr/bin/env node
/**
 * The `mini-dynamo` launcher. In a checkout it loads the TypeScript source, and in an installed package the compiled program.
 *
 * It also installs the dependencies of a fresh checkout, since `npx mini-dynamo` may be the first command run there.
 */

// oxlint-disable-next-line import/no-unassigned-import -- it exits on an old Node
import './check-node.mjs';
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const source = new URL('../src/cli/main.ts', import.meta.url);
const isCheckout = existsSync(source);
const root = fileURLToPath(new URL('..', import.meta.url));
const argumentError = checkArguments(process.argv.slice(2));
if (argumentError !== undefined) {
  console.error(argumentError);
  process.exitCode = 2;
} else if (
  isCheckout &&
  existsSync(`${root}package-lock.json`) &&
  !existsSync(`${root}node_modules`) &&
  !install()
) {
  process.exitCode = 1;
} else {
  import(String(isCheckout ? source : new URL('../dist/cli/main.js', import.meta.url))).catch(fail);
}

/** Installs the checkout's dependencies, and returns whether that succeeded. */
function install() {
  console.error('This checkout has no packages yet: npm installs them, which can take minutes.');
  return (
    spawnSync(process.execPath, ['scripts/install.mjs'], { cwd: root, stdio: ['ignore', 2, 2] }).status === 0
  );
}

/** @param {unknown} error */
function fail(error) {
  console.error(error);
  if (isCheckout && error instanceof Error && 'code' in error && error.code === 'ERR_MODULE_NOT_FOUND')
    console.error('\nThis checkout may have changed since its packages were installed. Run: npm run setup');
  process.exit(1);
}

/**
 * Returns an error message if an argument is not valid UTF-8, otherwise undefined. Node replaces every invalid byte with U+FFFD, so two
 * different keys could collide.
 * @param {readonly string[]} commandLine
 * @returns {string | undefined}
 */
function checkArguments(commandLine) {
  const index = commandLine.findIndex((argument) => argument.includes('\uFFFD'));
  if (index < 0 || isCommandLineUtf8()) return undefined;
  // The argument itself may hold a password.
  return [
    `Argument ${index + 1} is not UTF-8, so the program would get other bytes.`,
    'Give a value with --file or on the standard input. Give a key of any bytes with --base64:',
    '  mini-dynamo get --base64 Y2Fm6Q==',
  ].join('\n');
}

/** Whether the raw command line is valid UTF-8, which means that the user really typed U+FFFD. This can be checked only on Linux. */
function isCommandLineUtf8() {
  try {
    const bytes = readFileSync('/proc/self/cmdline');
    return Buffer.from(bytes.toString('utf8')).equals(bytes);
  } catch {
    return false;
  }
}
