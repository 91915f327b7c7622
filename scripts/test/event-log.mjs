/**
 * The log through which the processes of a test stage report to `run-checks.mjs`: one JSON line per event, in the file that
 * `MINI_DYNAMO_EVENTS` names. The default export is the `node:test` reporter that writes it.
 */

import { appendFileSync, existsSync, readFileSync } from 'node:fs';

/**
 * @typedef {object} LoggedEvent
 * @property {'queued' | 'finished' | 'passed' | 'failed' | 'skipped'} kind the first two concern a file, the others a test
 * @property {string} file
 * @property {string} [title]
 * @property {string} [reason] why the test failed or was skipped
 * @property {number} [durationMs]
 */

const logFile = process.env['MINI_DYNAMO_EVENTS'];

/** @param {LoggedEvent} event */
export function logEvent(event) {
  if (logFile !== undefined) appendFileSync(logFile, `${JSON.stringify(event)}\n`);
}

/**
 * The events so far, without a line that is still being written.
 * @param {string} file
 * @returns {LoggedEvent[]}
 */
export function readEvents(file) {
  const lines = existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(0, -1) : [];
  /** @type {LoggedEvent[]} */
  const events = JSON.parse(`[${lines.join(',')}]`);
  return events;
}

/**
 * Logs the outcome of each test, and prints nothing. Each outermost suite is a file (`worker-process.mjs`).
 * @param {AsyncIterable<import('node:test/reporters').TestEvent>} source
 * @returns {AsyncGenerator<string>}
 */
export default async function* report(source) {
  let file = '';
  for await (const { type, data } of source) {
    if (type === 'test:start' && data.nesting === 0) file = data.name;
    if (type !== 'test:pass' && type !== 'test:fail') continue;
    const test = { file, title: data.name, durationMs: data.details.duration_ms };
    const isSuite = data.details.type === 'suite';
    const skip = data.skip ?? data.todo;
    if (type === 'test:fail') {
      const { error } = data.details;
      const isCounted = Reflect.get(error, 'failureType') === 'subtestsFailed';
      const reason = error.cause instanceof Error ? error.cause.message : error.message;
      if (!isCounted) logEvent({ kind: 'failed', ...test, reason });
    } else if (skip !== undefined) {
      logEvent({ kind: 'skipped', ...test, reason: typeof skip === 'string' ? skip : 'no reason given' });
    } else if (!isSuite) logEvent({ kind: 'passed', ...test });
    if (data.nesting === 0) logEvent({ kind: 'finished', file });
  }
  yield '';
}
