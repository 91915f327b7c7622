/** `dev`, and the commands that act on its nodes from another terminal. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';

import type { StatusReport } from '../../src/cli/commands/status.ts';
import { listRunningDevs, locateDevNode, type RunningDev } from '../../src/cli/dev/dev-registry.ts';
import { connect } from '../../src/client/client.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { findRunningProcess, isStillRunning, type RunningProcess } from '../../src/server/pid-file.ts';
import { withoutPosix } from '../support/skips.ts';
import { until } from '../support/wait.ts';
import { runCommand, startCommand, type CommandResult, type RunningCommand } from './run-command.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

const options = { skip: withoutPosix };
const patiently = ['--wait', String(waitTimeoutMs / 1000)];

interface Project {
  readonly folder: string;
  /** Runs a command in the project's folder, and asserts that it succeeds. */
  readonly run: (...words: readonly string[]) => Promise<CommandResult>;
  /** Starts `dev` there, and resolves once it has chosen its ports. Its nodes may still be starting. */
  readonly launchDev: (...words: readonly string[]) => Promise<Dev>;
}

interface Dev extends RunningCommand, RunningDev {
  readonly ready: () => Promise<void>;
}

async function createProject(t: TestContext): Promise<Project> {
  const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-project-'));
  const commands: RunningCommand[] = [];
  t.after(async () => {
    for (const { child } of commands) child.kill('SIGTERM');
    await Promise.all(commands.map(({ result }) => result));
    await rm(folder, { recursive: true });
  });
  const run: Project['run'] = async (...words) => {
    const result = await runCommand(words, { cwd: folder });
    assert.equal(result.code, 0, `${words.join(' ')}: ${result.stdout}${result.stderr}`);
    return result;
  };
  const launchDev: Project['launchDev'] = async (...words) => {
    // Keep `dev` off the first ports, where another test's `serve` would take the port of a killed node. It makes no port claim.
    const blockers = Array.from({ length: 10 }, (_, index) =>
      createServer()
        .on('error', () => undefined)
        .listen(9001 + index, '127.0.0.1'),
    );
    const command = startCommand(['dev', ...words], { cwd: folder });
    commands.push(command);
    let said = '';
    command.child.stdout?.on('data', (text) => (said += String(text)));
    let dev: RunningDev | undefined;
    await until(async () => {
      dev = (await listRunningDevs()).find((running) => running.process.pid === command.child.pid);
      return dev !== undefined || command.child.exitCode !== null;
    });
    for (const blocker of blockers) blocker.close();
    if (dev === undefined) assert.fail((await command.result).stderr);
    return { ...command, ...dev, ready: () => until(() => Promise.resolve(said.includes('Ctrl+C'))) };
  };
  return { folder, run, launchDev };
}

async function findNodeProcess(dev: RunningDev, id: string): Promise<RunningProcess> {
  return (await findRunningProcess(join(locateDevNode(dev).dataDir, id))) ?? assert.fail(`${id} is down`);
}

function readStates({ stdout }: CommandResult): string {
  const { nodes } = JSON.parse(stdout) as { readonly nodes: readonly { readonly state: string }[] };
  return nodes.map(({ state }) => state).join(' ');
}

test('the nodes of dev fail over, come back, and end with it on down [slow]', options, async (t) => {
  const { folder, run, launchDev } = await createProject(t);
  const dev = await launchDev();
  await dev.ready();
  const urls = dev.nodes.map(({ port }) => `http://127.0.0.1:${port}`);
  const killed = await run('kill', 'n2');
  assert.equal(killed.stdout, 'n2 killed\n');
  assert.equal(killed.stderr, `Using the dev cluster (pid ${dev.child.pid}).\n`);
  await connect(urls[0] ?? '', { timeoutMs: waitTimeoutMs }).put('greeting', 'hello');
  assert.match(readStates(await run('ps', '--json')), /ready not-running \S*ready/);
  const { advice } = JSON.parse((await run('status', '--json')).stdout) as StatusReport;
  assert.match(advice.join('\n'), /start n2".* remove n2 --config /);

  await run('start', 'n2');
  const restarted = connect(urls[1] ?? '', { timeoutMs: waitTimeoutMs });
  assert.equal((await restarted.get('greeting'))?.value, 'hello');
  assert.match((await run('restart', 'n3')).stdout, /^n3 restarted/);
  const { stdout: joined } = await run('start', 'n4', '--join');
  assert.ok(Number(/127\.0\.0\.1:(\d+)/.exec(joined)?.[1]) < 32_768, `an ephemeral port: ${joined}`);
  assert.match((await run('logs', 'n4', '--json')).stdout, /^(\{"id":"n4",.*\}\n)+$/);
  assert.equal((await run('down', 'n1')).stdout, 'n1 stopped\n');

  const processes = await Promise.all(['n2', 'n3', 'n4'].map((id) => findNodeProcess(dev, id)));
  assert.equal((await run('down', ...patiently)).stdout, 'dev stopped; its data is deleted\n');
  assert.deepEqual(await Promise.all(processes.map(isStillRunning)), [false, false, false]);
  assert.equal((await dev.result).code, 0);
  assert.deepEqual([existsSync(dev.folder), await readdir(folder)], [false, []]);
});

test('a killed dev redirects nothing, and a restarted node exits by itself [slow]', options, async (t) => {
  const { folder, run, launchDev } = await createProject(t);
  const [port] = await findFreePorts(1);
  const nodesFile = { nodes: [{ id: 'own', addr: `127.0.0.1:${port}` }], n: 1, r: 1, w: 1 };
  await writeFile(join(folder, 'nodes.json'), JSON.stringify(nodesFile));
  const dev = await launchDev('--nodes', '1', '--keep', 'kept');
  await dev.ready();
  await run('restart');
  const node = await findNodeProcess(dev, 'n1');
  // Without its pid file, the node is hidden from the cleanup, like one that is still starting.
  await rm(join(locateDevNode(dev).dataDir, 'n1', 'node.pid'));
  dev.child.kill('SIGKILL');
  await until(async () => !(await isStillRunning(node)));
  const listed = await run('ps', '--json');
  assert.deepEqual([readStates(listed), listed.stderr], ['not-running', '']);
});

test(
  'a second dev may not share the kept data, and down ends one that is starting [slow]',
  options,
  async (t) => {
    const { folder, run, launchDev } = await createProject(t);
    const dev = await launchDev('--nodes', '1', '--keep', 'kept');
    const [second] = await Promise.all([runCommand(['dev', '--keep', 'kept'], { cwd: folder }), dev.ready()]);
    assert.equal(second.code, 1);
    assert.match(second.stderr, /Another dev \(pid \d+\) keeps its data in /);
    assert.equal(
      (await run('down', ...patiently)).stdout,
      `dev stopped; its data is kept in ${dev.folder}\n`,
    );
    assert.ok(existsSync(join(locateDevNode(dev).dataDir, 'n1')));

    const starting = await launchDev('--nodes', '1');
    const exited = once(starting.child, 'exit');
    assert.equal((await run('down', ...patiently)).stdout, 'dev stopped; its data is deleted\n');
    assert.deepEqual([await exited, existsSync(starting.folder)], [[0, null], false]);
  },
);
