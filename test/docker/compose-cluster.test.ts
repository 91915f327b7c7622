/**
 * Builds the image and runs compose.yaml through the make targets, under Docker or Podman. The test has its own project, image tag and
 * ports, so it leaves a developer's cluster alone.
 */

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';

import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { temporaryFolder } from '../support/frontends/stored-node.ts';
import { unsupported, withoutLinux, withoutProgram } from '../support/skips.ts';
import { until } from '../support/wait.ts';
import { findEngine, startEngine } from './container-engine.ts';

const repository = path.join(import.meta.dirname, '../..');
const baseImage = /^FROM (\S+)/m.exec(readFileSync(path.join(repository, 'Dockerfile'), 'utf8'))?.[1];
const project = `mini-dynamo-test-${process.pid}`;

/** Writes a Compose file that replaces the image tag and the published ports. Returns the value for `COMPOSE_FILE`. */
function writeOverride(folder: string, ports: readonly number[]): string {
  const file = path.join(folder, 'override.yaml');
  const services = ports.map(
    (port, index) =>
      `  n${index + 1}: { image: ${project}, ports: !override ['127.0.0.1:${port}:${9_001 + index}'] }`,
  );
  writeFileSync(file, ['services:', ...services].join('\n'));
  return `compose.yaml:${file}`;
}

test(
  'the containers accept a write while one is killed, and it catches up after its start',
  { skip: withoutLinux || withoutProgram('make') },
  async (t) => {
    const name = findEngine(`docker.io/library/${baseImage}`);
    if (name === undefined)
      return t.skip(unsupported(`there is no Docker or Podman with Compose and ${baseImage}`));
    const folder = await temporaryFolder(t);
    const ports = await findFreePorts(4);
    const [n1, n2] = ports.map((port) => `http://127.0.0.1:${port}`);
    const engine = await startEngine(name, { folder, project });
    const env = {
      ...process.env,
      ...engine.environment,
      COMPOSE_PROJECT_NAME: project,
      COMPOSE_FILE: writeOverride(folder, ports),
    };
    const run = async (program: string, ...argv: readonly string[]): Promise<string> =>
      (await promisify(execFile)(program, argv, { cwd: repository, env })).stdout;
    const make = (target: string): Promise<string> => run('make', '--old-file=setup', target);
    const get = (url: string): Promise<string> =>
      fetch(url, { signal: AbortSignal.timeout(5_000) })
        .then((reply) => reply.text())
        .catch(() => 'no reply');
    const expectReply = async (url: string, pattern: RegExp): Promise<void> =>
      await until(async () => pattern.test(await get(url)), `${url}: ${pattern}`);
    try {
      await make('docker-up');
      await expectReply(`${n1}/ready`, /"write": ?true/);
      await make('kill-n2');
      await expectReply(`${n2}/health`, /no reply/);
      assert.match(await make('ps'), /n2 .*Exited/i);
      assert.ok((await fetch(`${n1}/kv/cart`, { method: 'PUT', body: 'apples' })).ok);
      await make('start-n2');
      await expectReply(`${n2}/debug/figures`, /"keys": ?1\b/);
      await expectReply(`${n2}/kv/cart`, /^apples$/);
      assert.match(await make('logs'), /n2-1 +\|/);
      await make('down');
      assert.equal(await run('docker', 'compose', 'ps', '--all', '--quiet'), '');
    } finally {
      await run('docker', 'compose', 'down', '--volumes', '--rmi=all').catch((error: unknown) =>
        t.diagnostic(String(error)),
      );
      await engine.stop();
    }
  },
);
