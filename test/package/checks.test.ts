/** What `make test` makes of failures and skips, shown on files that stand in for end-to-end tests. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { test } from 'node:test';

const scripts = path.join(import.meta.dirname, '../../scripts/test');
const imports = `
import assert from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { after, describe, test } from 'node:test';
import { unsupported, withoutProgram } from '${new URL('../support/skips.ts', import.meta.url).href}';
test('passes', () => undefined);
`;

/** Runs the checks on one test file, with these environment variables. */
function check(
  source: string,
  variables: NodeJS.ProcessEnv,
  ...flags: readonly string[]
): { readonly code: number | null; readonly said: string } {
  const folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-checks-'));
  try {
    writeFileSync(path.join(folder, 'one.test.mjs'), imports + source);
    const command = `node "${path.join(scripts, 'run-tests.mjs')}" "*.test.mjs"`;
    const stages = { 'test:unit': command, 'test:e2e': `${command} --end-to-end` };
    writeFileSync(path.join(folder, 'package.json'), JSON.stringify({ scripts: stages }));
    const { status, stdout, stderr } = spawnSync(
      process.execPath,
      [path.join(scripts, 'run-checks.mjs'), 'test:e2e', ...flags],
      {
        cwd: folder,
        encoding: 'utf8',
        env: { ...process.env, NODE_TEST_CONTEXT: undefined, COSTS: undefined, CI: '', ...variables },
      },
    );
    return { code: status, said: stdout + stderr };
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

test('a failure is final, although a second run would pass', () => {
  const source = `test('fails once', () => {
    const isSecondRun = existsSync('was-here');
    writeFileSync('was-here', '');
    assert.ok(isSecondRun);
  });`;
  const { code, said } = check(source, {});
  assert.equal(code, 1, said);
  assert.match(said, /✘ one.test.mjs: fails once\n[^]*✘ test:e2e .*\n.*\n1 passed, 1 failed\n$/);
});

test('an unhandled rejection fails the run, and its error is printed [slow]', () => {
  const source = `test('leaves a rejection', async () => {
    void Promise.reject(new Error('nobody awaits this'));
    await new Promise((resolve) => setImmediate(resolve));
  });`;
  const { code, said } = check(source, {});
  assert.equal(code, 1, said);
  assert.match(said, /✘ while one.test.mjs ran: Error: nobody awaits this/);
});

test('a missing program is a named skip for a developer, and a failure in CI [slow]', () => {
  const source = `test('needs it', { skip: withoutProgram('no-such-program') }, () => undefined);`;
  const local = check(source, {}, '--system');
  assert.equal(local.code, 0, local.said);
  assert.match(local.said, /\nskipped: needs it .*no-such-program is missing\n1 passed, 0 failed\n$/);
  const ci = check(source, { CI: 'true' }, '--system');
  assert.equal(ci.code, 1, ci.said);
  assert.match(ci.said, /no-such-program is missing, and CI skips no test for that/);
});

test('make test leaves a test that needs a program to make test-system, and prints little more than its summary', () => {
  const { code, said } = check(`test('needs it', { skip: withoutProgram('sh') }, () => assert.fail());`, {
    CI: 'true',
  });
  assert.equal(code, 0, said);
  assert.match(
    said,
    /^running test:e2e\n( *\d+ s: .*\n)*\n✔ test:e2e .*\nmake test-system runs .*\n1 passed, 0 failed\n$/,
  );
});

test('make test leaves a unit test that needs a program to make test-system, in CI too', () => {
  const source = `test('needs it', { skip: withoutProgram('no-such-program') }, () => assert.fail());`;
  const { code, said } = check(source, { CI: 'true' }, 'test:unit');
  assert.equal(code, 0, said);
  assert.match(said, /\n✔ test:unit /);
});

test('CI accepts only skips that the platform forces [slow]', () => {
  const source = `
    test('forbidden', { skip: unsupported('no namespaces') }, () => undefined);
    test('switched off', { skip: true }, () => undefined);
    describe('all switched off', { skip: 'later' }, () => test('inner', () => undefined));`;
  const { code, said } = check(source, { CI: 'true' });
  assert.equal(code, 1, said);
  assert.match(said, /\nskipped: forbidden .*no namespaces\n/);
  assert.match(
    said,
    /: switched off\nmust not be skipped in CI.*\n\n.*: all switched off\nmust not be skipped in CI: later/,
  );
  assert.match(said, /\n1 passed, 2 failed\n$/);
});

test('a slow test is left to make test-system, and a shared summary counts each test once and forgets no failure [slow]', (context) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-summary-'));
  context.after(() => rmSync(folder, { recursive: true }));
  const variables = { MINI_DYNAMO_SUMMARY: path.join(folder, 'summary.json') };
  const slow = `test('takes long [slow]', () => undefined);`;
  assert.match(
    check(`${slow} test('fails', () => assert.fail());`, variables).said,
    /\n1 passed, 1 failed\n$/,
  );
  const { code, said } = check(slow, variables, '--system');
  assert.equal(code, 1, said);
  assert.match(said, /\n2 passed, 1 failed\n$/);
});

test('what a test prints is not counted [slow]', () => {
  const { code, said } = check(String.raw`console.log('ℹ pass 7\nℹ fail 1\n﹣ a skip');`, { CI: 'true' });
  assert.equal(code, 0, said);
  assert.match(said, /\n1 passed, 0 failed\n$/);
});

test('a failing hook and an early exit are failures [slow]', () => {
  for (const source of [
    `describe('suite', () => { after(() => assert.fail()); test('inner', () => undefined); });`,
    `test('exits', () => process.exit(0));`,
  ]) {
    const { code, said } = check(source, {});
    assert.equal(code, 1, said);
    assert.match(said, / passed, [1-9] failed\n$/);
  }
});
