/**
 * Runs the test files that its parent hands out, one after the other, because a process for each would cost a
 * second more. Each file is a suite with its path as the name, so that its hooks stay its own and a failure
 * names the file. Each file also runs alone: `node --test FILE`.
 */

import hooks from 'node:async_hooks';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';

import fc from 'fast-check';

// Each run tries the same cases, so that a failure is one for everybody. `node --test FILE` draws new cases each time.
fc.configureGlobal({ seed: 1 });

// node:test tracks every promise, to find the test that a call of `test()` or an error belongs to. That takes
// a third of the time of a simulated test, so tracking stops once a file has declared its tests. node:test
// creates the first hook, which is the one to switch off.
/** @type {hooks.AsyncHook | undefined} */
let tracking;
const { createHook } = hooks;
hooks.createHook = (callbacks) => (tracking ??= createHook(callbacks));
const { after, suite, test } = await import('node:test');
hooks.createHook = createHook;

/** A file that takes this long hangs, however busy the machine is. */
const fileMsMax = 900_000;
/** The grace period for handles that a test has left open. */
const openMsMax = 60_000;

/** @type {string | undefined} */
let current;
let secondsBefore = 0;

// node:test reports such an error and fails the run, but without tracking it cannot name the test.
process.on('uncaughtException', (error) => console.error(`✘ while ${current} ran:`, error));
// A test that exits the process, even with code 0, would silently skip the files after it.
process.on('exit', () => {
  if (current === undefined) return;
  console.error(`✘ the process ended while ${current} ran`);
  process.exitCode = 1;
});

for (let file = await nextFile(); file !== undefined; file = await nextFile()) {
  current = file;
  const watch = setTimeout(() => process.exit(1), fileMsMax);
  await new Promise((resolve) => {
    void suite(file, async () => {
      after(resolve);
      try {
        await import(pathToFileURL(path.resolve(file)).href);
      } catch (error) {
        test('the file loads', () => {
          throw error;
        });
      }
      tracking?.disable();
    });
  });
  clearTimeout(watch);
  tracking?.enable();
  current = undefined;
}
process.disconnect?.();
// A handle that a test leaves open, such as a client that connects again and again, would keep this process forever.
setTimeout(() => {
  console.error('✘ a test has left something open:', process.getActiveResourcesInfo().join(', '));
  process.exit(1);
}, openMsMax).unref();

/**
 * Asks the parent for the next file; undefined when there is none left. Tells it how much CPU time the last one took.
 * @returns {Promise<string | undefined>}
 */
async function nextFile() {
  const seconds = processorSeconds();
  process.send?.({ seconds: seconds - secondsBefore });
  secondsBefore = seconds;
  /** @type {{ file?: string }[]} */
  const [message] = await once(process, 'message');
  return message?.file;
}

/** The CPU time of this process and, on Linux, of all its child processes that have exited. */
function processorSeconds() {
  const { user, system } = process.cpuUsage();
  const own = (user + system) / 1e6;
  if (!existsSync('/proc/self/stat')) return own;
  // The name of the program, in brackets, may hold blanks. Linux counts in hundredths of a second.
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)?.split(' ') ?? [];
  return own + (Number(fields[13]) + Number(fields[14])) / 100;
}
