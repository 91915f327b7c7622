/**
 * Runs every command that contacts a node on the oldest supported Node version. A command that uses a newer API or syntax throws a built-in
 * error there, such as a `TypeError`. The stub server refuses every request, so the commands exit quickly.
 */

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';

import { unsupported } from '../support/skips.ts';
import { oldestPackageNode } from '../../bin/runtime.mjs';
import { bundle } from '../../scripts/build/bundle-cli.mjs';
import { downloadNode } from '../support/releases/node-versions.ts';

const program = path.join(import.meta.dirname, '../../src/cli/commands/program.ts');

/** Runs in the old Node. The last line of its output has the commands that ran, and the built-in errors that they threw. */
const runAll = `
import { createProgram } from './program.mjs';
const address = process.argv[2];
const samples = { server: 'redis://127.0.0.1:1', file: import.meta.filename };
const asks = (command) => command.name() !== 'serve' && command.options.some(({ long }) => long === '--addr');
const names = (await createProgram()).commands.filter(asks).map((command) => command.name());
const faults = [];
for (const name of names) {
  const root = await createProgram(name);
  const [command] = root.commands;
  const words = command.registeredArguments.map((argument) => samples[argument.name()] ?? 'x');
  try {
    await root.parseAsync([name, ...words, '--addr', address], { from: 'user' });
  } catch (error) {
    if (/^(?:Type|Reference|Syntax|Range)Error$/.test(error.name)) faults.push(name + ': ' + error.message);
  }
}
console.log('\\n' + JSON.stringify({ names, faults }));
process.exit();
`;

test('no command needs a newer Node than the oldest that the package supports', async (context) => {
  const oldest = await downloadNode(oldestPackageNode);
  if (oldest === undefined) return context.skip(unsupported('npm has no Node for this platform'));
  const folder = await mkdtemp(path.join(tmpdir(), 'mini-dynamo-oldest-'));
  context.after(() => rm(folder, { recursive: true, force: true }));
  await bundle({ entryPoints: [program], outfile: path.join(folder, 'program.mjs') });
  await writeFile(path.join(folder, 'all.mjs'), runAll);
  const node = createServer((_, response) => response.writeHead(400).end('{}')).listen(0, '127.0.0.1');
  await once(node, 'listening');
  context.after(() => node.close());
  const { port } = node.address() as AddressInfo;
  const running = promisify(execFile)(oldest, ['all.mjs', `127.0.0.1:${port}`], {
    cwd: folder,
    timeout: 600_000,
  });
  running.child.stdin?.end();
  const { stdout } = await running;
  const { names, faults } = JSON.parse(stdout.trimEnd().split('\n').at(-1) ?? '') as Record<string, string[]>;
  assert.ok(names?.includes('follow') === true && names.length > 10, String(names));
  assert.deepEqual(faults, []);
});
