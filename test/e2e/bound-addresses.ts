/**
 * Which addresses a node binds: by a host name that resolves to loopback, and by the command of the image, with and without IPv6.
 *
 * The program runs in private namespaces, with its own `/etc/hosts`.
 */

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { checkHealth } from '../../src/program/api-client/health-check.ts';
import {
  checkNamespaceSupport,
  exitWithParent,
  isInNetworkNamespace,
  runInNetworkNamespace,
  skippedExitCode,
} from './faults/network-namespace.ts';
import { repositoryRoot } from './run-command.ts';
import { ServeProcess } from './serve-process.ts';

const port = 9001;

if (isInNetworkNamespace()) {
  exitWithParent();
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  await bindOwnName(process.argv[2] ?? '');
  await bindAsImage(process.argv[2] ?? '');
  process.exit(0);
}
const unsupportedReason = checkNamespaceSupport();
if (unsupportedReason === undefined) {
  const folder = mkdtempSync(join(tmpdir(), 'mini-dynamo-bound-'));
  process.exitCode = await runInNetworkNamespace([import.meta.filename, folder]);
  rmSync(folder, { recursive: true, force: true });
} else {
  process.stdout.write(unsupportedReason);
  process.exitCode = skippedExitCode;
}

async function bindOwnName(folder: string): Promise<void> {
  const [hosts, config] = [join(folder, 'hosts'), join(folder, 'nodes.json')];
  writeFileSync(hosts, '127.0.0.1 localhost\n192.0.2.1 store-1\n127.0.1.1 store-2\n');
  execFileSync('mount', ['--bind', hosts, '/etc/hosts']);
  const nodes = ['store-1', 'store-2'].map((id) => ({ id, addr: `${id}:${port}` }));
  writeFileSync(config, JSON.stringify({ nodes, n: 2, r: 1, w: 2 }));
  await using node = new ServeProcess([
    'serve',
    '--id',
    'store-2',
    '-c',
    config,
    '-d',
    join(folder, 'named'),
  ]);
  await node.waitForLog(/node\.started .*bound="?127\.0\.1\.1:9001/);
  await node.waitForLog(/node\.loopback-only .*store-1 cannot reach: start the node with --listen :9001,/);
}

async function bindAsImage(folder: string): Promise<void> {
  const [, command = ''] = /^CMD (.*)$/m.exec(readFileSync(join(repositoryRoot, 'Dockerfile'), 'utf8')) ?? [];
  const args = (JSON.parse(command) as string[]).map((arg) =>
    arg === '/data' ? join(folder, 'image') : arg,
  );
  const checkServes = async (hosts: readonly string[]): Promise<void> => {
    await using node = new ServeProcess(args);
    await node.waitForLog(/node\.started/);
    for (const host of hosts)
      await node.waitUntil(async () => (await checkHealth({ host, port })).kind === 'ok');
    const overview = await (await fetch(`http://127.0.0.1:${port}/debug/cluster`)).text();
    assert.match(overview, /"url":"http:\/\/127\.0\.0\.1:9001"/);
  };
  // The setting belongs to this network namespace. A kernel without IPv6 lacks it.
  const ipv6Switch = '/proc/sys/net/ipv6/conf/lo/disable_ipv6';
  if (existsSync(ipv6Switch) && readFileSync(ipv6Switch, 'utf8').trim() === '0') {
    await checkServes(['::1', '127.0.0.1']);
    writeFileSync(ipv6Switch, '1');
  }
  await checkServes(['127.0.0.1']);
}
