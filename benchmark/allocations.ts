/**
 * Measures the JavaScript heap that one Redis command allocates on its coordinator, in a cluster of three nodes. The commands use random
 * keys that already exist.
 *
 * Work per tick is shared by the commands of that tick, so the coordinator is paused while each connection sends one command. Repair and
 * operator tasks are listed separately. Other periodic work is included, so a busy machine adds a few hundred bytes.
 *
 *   node benchmark/allocations.ts [../other] [--only INCR] [--per-tick 8] [--functions 40]
 */

import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';

import { childEnvironment } from '../src/program/compile-cache.ts';
import { waitUntil } from '../src/program/wait-until.ts';
import { TemporaryCluster } from '../src/testing/temporary-cluster.ts';
import type { AllocatedBytes } from './allocation-probe.ts';
import { ProcessRegistry } from './server-process.ts';
import { groups, isSettled } from './suite/store-cluster.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    only: { type: 'string', multiple: true, default: ['SET', 'INCR', 'HSET'] },
    'per-tick': { type: 'string', default: '8' },
    // Lists this many functions, those that allocate the most.
    functions: { type: 'string', default: '0' },
  },
});
const checkout = resolve(positionals[0] ?? join(import.meta.dirname, '..'));
const keys = 3_000;
/** Enough commands to fill the version histories, and for V8 to optimise the code. */
const warmUpCommands = 32_000;
const measuredCommands = 4_800;

const randomKey = (): number => Math.floor(Math.random() * keys);
/** Each command has a reply of one line. */
const commands: Readonly<Record<string, () => readonly string[]>> = {
  SET: () => ['SET', `key:${randomKey()}`, 'v'.repeat(100)],
  INCR: () => ['INCR', `count:${randomKey()}`],
  HSET: () => ['HSET', `hash:${randomKey()}`, 'name', `value${randomKey()}`],
};

/** Sends a pipeline of commands at once, and resolves when all are answered. */
async function send(socket: Socket, command: () => readonly string[], count: number): Promise<void> {
  const encode = (args: readonly string[]): string =>
    `*${args.length}\r\n${args.map((arg) => `$${arg.length}\r\n${arg}\r\n`).join('')}`;
  socket.write(Array.from({ length: count }, () => encode(command())).join(''));
  let replies = '';
  while (replies.split('\n').length <= count) replies += String(await once(socket, 'data'));
  process.stderr.write(replies.match(/^-.*\r\n/m)?.[0] ?? '');
}

async function measure(
  coordinator: ChildProcess,
  url: URL,
  command: () => readonly string[],
): Promise<AllocatedBytes> {
  const sockets = Array.from({ length: Number(values['per-tick']) }, () =>
    connect(Number(url.port), url.hostname).setNoDelay(),
  );
  const sendInTicks = async (count: number, depth: number): Promise<void> => {
    for (let sent = 0; sent < count; sent += depth * sockets.length) {
      coordinator.kill('SIGSTOP');
      const answered = Promise.all(sockets.map((socket) => send(socket, command, depth)));
      coordinator.kill('SIGCONT');
      await answered;
    }
  };
  await sendInTicks(warmUpCommands, 16);
  await sendInTicks(measuredCommands, 1);
  await ask(coordinator, 'start');
  await sendInTicks(measuredCommands, 1);
  const allocated = await ask(coordinator, 'stop');
  for (const socket of sockets) socket.destroy();
  return allocated;
}

async function ask(coordinator: ChildProcess, message: 'start' | 'stop'): Promise<AllocatedBytes> {
  coordinator.send(message);
  const [bytes] = (await once(coordinator, 'message')) as [AllocatedBytes];
  return bytes;
}

function report(name: string, { background = 0, ...allocated }: AllocatedBytes): void {
  const rows = Object.entries(allocated).toSorted(([, left], [, right]) => right - left);
  const line = (bytes: number, text: string): string =>
    `${String(Math.round(bytes / measuredCommands)).padStart(7)}  ${text}\n`;
  const total = rows.reduce((sum, [, bytes]) => sum + bytes, 0);
  process.stdout.write(
    line(total, `bytes per ${name}, and ${Math.round(background / measuredCommands)} in background tasks`),
  );
  for (const [place, bytes] of rows.slice(0, Number(values.functions)))
    process.stdout.write(line(bytes, `  ${place}`));
}

const started = new ProcessRegistry();
try {
  const cluster = await TemporaryCluster.create({ nodes: 3, settings: { groups } });
  await started.start(() => Promise.resolve({ stop: () => cluster.remove() }));
  const [coordinator] = cluster.ids.map((id, at) => {
    const probe = at === 0 ? ['--import', join(import.meta.dirname, 'allocation-probe.ts')] : [];
    const serve = ['serve', '--id', id, '-c', cluster.local.configPath, '-d', cluster.dataDirectory(id)];
    const child = spawn(process.execPath, [...probe, join(checkout, 'src/cli/main.ts'), ...serve], {
      env: childEnvironment(),
      stdio: ['ignore', 'ignore', 'ignore', at === 0 ? 'ipc' : 'ignore'],
    });
    void started.start(() => Promise.resolve({ stop: () => Promise.resolve(void child.kill('SIGKILL')) }));
    return child;
  });
  const urls = cluster.nodes.map(({ address: { host, port } }) => new URL(`http://${host}:${port}`));
  const areSettled = async (): Promise<boolean> =>
    (await Promise.all(urls.map((url) => isSettled(url).catch(() => false)))).every(Boolean);
  const [url] = urls;
  if (!(await waitUntil(areSettled, { timeoutMs: 60_000 })) || url === undefined || coordinator === undefined)
    throw new Error(`the nodes of ${checkout} did not start`);
  for (const name of values.only) {
    const command = commands[name];
    if (command === undefined) throw new Error(`--only takes one of ${Object.keys(commands).join(', ')}`);
    report(name, await measure(coordinator, url, command));
  }
} finally {
  await started.stop();
}
