/** Runs a program in a network of its own, in which an address other than loopback exists, and only the test's names resolve. */

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';

import { checkReadiness } from '../../../src/program/api-client/health-check.ts';
import { unsupported, withoutLinux, withoutProgram } from '../../support/skips.ts';
import {
  checkNamespaceSupport,
  exitWithParent,
  isInNetworkNamespace,
  runInNetworkNamespace,
} from '../faults/network-namespace.ts';
import { ServeProcess } from '../serve-process.ts';
import { patientTiming } from '../wait-timeout.ts';

export const lanAddress = '10.9.0.1';
/** The port of the node that listens only on loopback. */
export const loopbackNodePort = 9001;
/** The port of the node that listens on all addresses. */
export const lanNodePort = 9002;
/** The origin that both nodes list in `allowedOrigins`, so that its host passes their check of `Host`. */
export const listedOrigin = 'http://node.test:8002';

/** The `skip` value for a test that calls `runProgram`. */
export function withoutPrivateNetwork(): string | false {
  const reason = withoutLinux || withoutProgram('ip', 'nft', 'nsenter', 'unshare', 'mount');
  if (reason !== false) return reason;
  const problem = checkNamespaceSupport();
  return problem !== undefined && unsupported(problem);
}

/** Runs a program that calls `servePrivateNetwork`, and returns its result. The program keeps its files in `folder`. */
export async function runProgram<Result>(file: string, folder: string, input: unknown): Promise<Result> {
  const child = spawn(process.execPath, [file, folder, JSON.stringify(input)]);
  const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]);
  assert.equal(child.exitCode, 0, stderr);
  return JSON.parse(stdout) as Result;
}

/** Enters the namespaces, starts both nodes, prints the result of `play`, and exits. `hosts` has the lines of /etc/hosts. */
export async function servePrivateNetwork(
  hosts: readonly string[],
  play: (folder: string, input: never) => Promise<unknown>,
): Promise<never> {
  if (!isInNetworkNamespace()) process.exit(await runInNetworkNamespace(process.argv.slice(1)));
  exitWithParent();
  const [folder = '', input = ''] = process.argv.slice(2);
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  execFileSync('ip', ['address', 'add', `${lanAddress}/24`, 'dev', 'lo']);
  const files = {
    hosts: ['127.0.0.1 localhost', ...hosts, ''].join('\n'),
    'nsswitch.conf': 'passwd: files\ngroup: files\nhosts: files\n',
  };
  for (const [name, content] of Object.entries(files)) {
    writeFileSync(join(folder, name), content);
    execFileSync('mount', ['--bind', join(folder, name), `/etc/${name}`]);
  }
  await Promise.all([serve(folder, '127.0.0.1', loopbackNodePort), serve(folder, '0.0.0.0', lanNodePort)]);
  const result = JSON.stringify(await play(folder, JSON.parse(input) as never));
  await new Promise((resolve) => process.stdout.write(result, resolve));
  process.exit(0);
}

async function serve(folder: string, host: string, port: number): Promise<void> {
  const config = join(folder, `nodes-${port}.json`);
  const nodes = [{ id: 'n1', addr: `127.0.0.1:${port}` }];
  writeFileSync(
    config,
    JSON.stringify({ nodes, n: 1, r: 1, w: 1, timing: patientTiming, allowedOrigins: [listedOrigin] }),
  );
  const place = ['--listen', `${host}:${port}`, '--data-dir', join(folder, `data-${port}`)];
  const node = new ServeProcess(['serve', '--id', 'n1', '--config', config, ...place], { cwd: folder });
  await node.waitUntil(async () => (await checkReadiness({ host: '127.0.0.1', port })).kind === 'ok');
}
