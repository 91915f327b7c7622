import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { delimiter, join } from 'node:path';
import { test } from 'node:test';

import { withoutPosix, withoutProgram } from '../../test/support/skips.ts';
import { programName, shellQuote } from './command-line.ts';

const words = [
  'n1',
  '/var/lib/shop',
  "it's here",
  'a b',
  '$HOME `id` "x"',
  '',
  'http://[::1]:9001/kv/greeting',
  '*',
  String.raw`a\';echo code;#`,
  'two\\\\ and one\\',
];

test('the shell reads a quoted word unchanged', { skip: withoutPosix }, () => {
  const script = `printf '%s\\n' ${words.map((word) => shellQuote(word)).join(' ')}`;
  assert.equal(execFileSync('sh', ['-c', script], { encoding: 'utf8' }), `${words.join('\n')}\n`);
  assert.equal(shellQuote('C:\\Program Files\\x', 'win32'), '"C:\\Program Files\\x"');
});

test('fish reads a quoted word unchanged [slow]', { skip: withoutProgram('fish') }, () => {
  const script = `printf '%s\\n' ${words.map((word) => shellQuote(word)).join(' ')}`;
  const output = execFileSync('fish', ['--no-config', '-c', script], { encoding: 'utf8' });
  assert.equal(output, `${words.join('\n')}\n`);
});

test('the program has a name that works in the same terminal', () => {
  const PATH = ['/usr/bin', '/usr/local/bin'].join(delimiter);
  assert.equal(programName('/usr/local/bin/mini-dynamo', { PATH }), 'mini-dynamo');
  assert.equal(programName('/shop/node_modules/.bin/mini-dynamo', { PATH }), 'npx mini-dynamo');
  assert.equal(programName('/anywhere', { PATH, npm_command: 'run-script' }), 'npx mini-dynamo');
  assert.equal(
    programName(join(process.cwd(), 'bin', 'a b.mjs'), { PATH }),
    process.platform === 'win32' ? 'node "bin\\a b.mjs"' : "node 'bin/a b.mjs'",
  );
});
