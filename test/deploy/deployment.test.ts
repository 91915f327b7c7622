/** The unit in `deploy/`, checked without a running systemd. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { test } from 'node:test';

import { DockerfileParser } from 'dockerfile-ast';

import { withoutLinux, withoutProgram } from '../support/skips.ts';
import { exitCodes } from '../../src/program/command-failure.ts';
import { serveCommand } from '../../src/cli/commands/serve.ts';

const repository = path.join(import.meta.dirname, '../..');
const read = (name: string): string => readFileSync(path.join(repository, name), 'utf8');

/** A command line of `serve` as it is written down: with options that there are, for the node and file that are meant. */
function checkServe(words: readonly string[]): void {
  assert.equal(words[0], 'serve');
  const known = serveCommand.options.map(({ long }) => long);
  for (const word of words.filter((each) => each.startsWith('--'))) {
    assert.ok(known.includes(word.replace(/=.*/, '')), word);
  }
}

const service = read('deploy/mini-dynamo.service');

test('the service starts a node as an unprivileged user, like the image', () => {
  const settings = new Map(
    [...service.matchAll(/^([A-Za-z]+)=(.*)$/gm)].map(([, name = '', value = '']) => [name, value]),
  );
  const [started, ...words] = settings.get('ExecStart')?.split(' ') ?? [];
  assert.equal(started, 'mini-dynamo');
  checkServe(words);
  assert.equal(settings.get('User'), 'mini-dynamo');
  assert.equal(settings.get('CapabilityBoundingSet'), '');
  assert.equal(settings.get('RestartPreventExitStatus'), String(exitCodes.usage));
  const image = DockerfileParser.parse(read('Dockerfile'));
  const [environment] = image.getENVs().map((instruction) => instruction.getArgumentsContent());
  assert.equal(settings.get('Environment'), environment);
});

test('the service outlives a reload during startup, and a worker that is killed for lack of memory', () => {
  assert.match(service, /^RestartForceExitStatus=SIGHUP$/m);
  assert.match(service, /^OOMPolicy=continue$/m);
});

test('the image names no host to listen on, so that it binds IPv6 too where there is any', () => {
  const command = DockerfileParser.parse(read('Dockerfile')).getCMDs().at(-1)?.getArgumentsContent();
  assert.match(command ?? '', /"--listen", ":9001"/);
});

test(
  'systemd knows every setting of the service, and counts it as well protected',
  { skip: withoutLinux || withoutProgram('systemd-analyze') },
  () => {
    const folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-service-'));
    try {
      const file = path.join(folder, 'mini-dynamo.service');
      // It looks for the program, too.
      writeFileSync(file, service.replace('ExecStart=mini-dynamo', `ExecStart=${process.execPath}`));
      const calls = [
        ['verify', '--man=no', '--recursive-errors=no', file],
        // In tenths; 100 is a service without any protection.
        ['security', '--offline=yes', '--threshold=20', file],
      ];
      for (const call of calls) {
        const { status, stdout, stderr } = spawnSync('systemd-analyze', call, { encoding: 'utf8' });
        assert.equal(status, 0, `${call[0]}: ${stdout}${stderr}`);
      }
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  },
);
