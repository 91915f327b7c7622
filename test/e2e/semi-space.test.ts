/** Every way of starting a node gives V8 the semi-spaces that suit the node's memory. */

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, mock, test, type TestContext } from 'node:test';
import { promisify } from 'node:util';

import { waitUntil } from '../../src/program/wait-until.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { findRunningProcess } from '../../src/server/pid-file.ts';
import { startNode } from '../../src/server/start-node.ts';
import { workerDirectory } from '../../src/server/worker-folders.ts';
import { startCluster } from '../../src/testing/test-cluster.ts';
import { withoutPosix } from '../support/skips.ts';
import { repositoryRoot, runCommand } from './run-command.ts';
import { ServeProcess } from './serve-process.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

const launcher = join(repositoryRoot, 'bin', 'mini-dynamo.mjs');
const probe = new URL('heap-probe.ts', import.meta.url).href;

describe('the semi-spaces of a node with 512 MiB', { skip: withoutPosix }, () => {
  const environment = { ...process.env };
  let folder = '';
  before(async () => {
    mock.method(process, 'constrainedMemory', () => 512 * 2 ** 20);
    folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-semi-space-'));
    Object.assign(process.env, {
      NODE_OPTIONS: `${environment['NODE_OPTIONS'] ?? ''} --max-old-space-size=400 --import=${probe}`,
      PROBE_FOLDER: folder,
      PROBE_MEMORY_MIB: '512',
    });
  });
  after(async () => {
    mock.restoreAll();
    for (const name of ['NODE_OPTIONS', 'PROBE_FOLDER', 'PROBE_MEMORY_MIB']) delete process.env[name];
    Object.assign(process.env, environment);
    await rm(folder, { recursive: true, force: true });
  });

  const readHeapLimit = (pid: number | string): Promise<string> =>
    readFile(join(folder, `${pid}.limit`), 'utf8');

  /** Checks that the node in this folder has the heap limit that V8 reports for semi-spaces of that size. Returns its pid. */
  async function assertSemiSpace(dataDirectory: string, mebibytes: number): Promise<number> {
    await waitUntil(async () => (await findRunningProcess(dataDirectory)) !== undefined, {
      timeoutMs: waitTimeoutMs,
    });
    const running = await findRunningProcess(dataDirectory);
    assert.ok(running !== undefined, `no node runs in ${dataDirectory}`);
    const flags = [`--max-semi-space-size=${mebibytes}`, '--print', 'String(process.pid)'];
    const { stdout } = await promisify(execFile)(process.execPath, flags);
    assert.equal(await readHeapLimit(running.pid), await readHeapLimit(stdout.trim()));
    return running.pid;
  }

  async function serve(
    t: TestContext,
    options: { readonly args?: readonly string[]; readonly nodeOptions?: readonly string[] },
  ): Promise<{ readonly node: ServeProcess; readonly data: string }> {
    const [port] = await findFreePorts(1);
    const data = await mkdtemp(join(folder, 'data-'));
    const args = ['serve', '--listen', `127.0.0.1:${port}`, '--data-dir', data, ...(options.args ?? [])];
    const node = new ServeProcess(args, { main: launcher, nodeOptions: options.nodeOptions ?? [] });
    t.after(() => node.end('SIGTERM'));
    return { node, data };
  }

  test('serve, as systemd and the image run it, has 16 MiB, and keeps its pid, signals and exit codes', async (t) => {
    const { node, data } = await serve(t, {});
    assert.equal(await assertSemiSpace(data, 16), node.child.pid);
    const { code, signal } = await node.end('SIGTERM');
    assert.deepEqual({ code, signal }, { code: 0, signal: null });

    const refused = await runCommand(['serve', '--workers', 'none'], { main: launcher });
    assert.equal(refused.code, 2);
    assert.equal(refused.stderr.match(/Give auto, or a whole number/g)?.length, 1);
  });

  test('serve reads a nodes file from an inherited file descriptor', async () => {
    const path = join(folder, 'inherited.json');
    await writeFile(path, '{"nodes":[],"misspelt":1}');
    const script = '"$0" "$1" serve --config /dev/fd/3 3<"$2"';
    await assert.rejects(promisify(execFile)('sh', ['-c', script, process.execPath, launcher, path]), {
      stderr: /misspelt/,
    });
  });

  test('two workers have 8 MiB each', async (t) => {
    const { data } = await serve(t, { args: ['--workers', '2'] });
    for (const worker of [1, 2]) await assertSemiSpace(workerDirectory(data, worker), 8);
  });

  test("workers have the size from the user's command line", async (t) => {
    const { data } = await serve(t, { args: ['--workers', '2'], nodeOptions: ['--max-semi-space-size=16'] });
    await assertSemiSpace(workerDirectory(data, 1), 16);
  });

  test('two nodes of a local cluster, as up and startCluster launch them, have 8 MiB each', async () => {
    await using cluster = await startCluster({ nodes: 2 });
    for (const id of cluster.nodes) await assertSemiSpace(join(cluster.folder, 'data', id), 8);
  });

  test('a node inside an application has 16 MiB, or the size in NODE_OPTIONS', async () => {
    for (const mebibytes of [16, 4]) {
      if (mebibytes === 4) process.env['NODE_OPTIONS'] += ' --max-semi-space-size=4';
      const [port] = await findFreePorts(1);
      const data = await mkdtemp(join(folder, 'data-'));
      const node = await startNode({ join: [`127.0.0.1:${port}`], data, log: () => undefined });
      try {
        await assertSemiSpace(data, mebibytes);
      } finally {
        await node[Symbol.asyncDispose]();
      }
    }
  });
});
