/**
 * The servers of the failover table: three machines at 10.0.0.1 to 10.0.0.3, the addresses of the manual's examples. All systems use the
 * certificates and the `app` user that `mini-dynamo init` creates, and listen on 9001 and, for Sentinel, on 26379.
 */

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { pinnedRedisFolder } from '../../scripts/test/environment.mjs';
import type { CommandLine } from './install.ts';

export const systems = ['mini-dynamo', 'redis', 'redis-defaults', 'redis-eager'] as const;
export type System = (typeof systems)[number];

const sentinelSettings: Readonly<Record<Exclude<System, 'mini-dynamo'>, readonly string[]>> = {
  // After a split vote, sentinels wait for twice the failover timeout, which is three minutes by default.
  redis: ['down-after-milliseconds mymaster 2000', 'failover-timeout mymaster 5000'],
  'redis-defaults': [],
  'redis-eager': ['down-after-milliseconds mymaster 1000'],
};

export const machines = ['store-1', 'store-2', 'store-3'] as const;
export const ports = { client: 9001, sentinel: 26_379, proxy: 6380 } as const;
export const hostOf = (machine: string): string => `10.0.0.${machine.slice(-1)}`;

export const repository = join(import.meta.dirname, '..', '..');
const main = join(repository, 'src', 'cli', 'main.ts');

/** Runs `init`, which fills `folder`. Returns the password of the user `app`. */
export function initialize(folder: string): string {
  const named = machines.map((machine) => `${machine}=${hostOf(machine)}`);
  execFileSync(process.execPath, [main, 'init', folder, ...named, '--name', 'shop', '--san', 'localhost']);
  return readFileSync(join(folder, 'app.token'), 'utf8').trim();
}

/** Prepares one machine, and returns the command lines of its processes. They must run in the machine's folder. */
export function prepareMachine(
  system: System,
  machine: string,
  folder: string,
  password: string,
): readonly CommandLine[] {
  return system === 'mini-dynamo'
    ? [unitCommand(join(folder, machine))]
    : redisCommands(machine, join(folder, machine), password, sentinelSettings[system]);
}

/** The command and the environment of the systemd unit that `init` has written, with the machine's folder in place of system folders. */
function unitCommand(folder: string): CommandLine {
  const unit = readFileSync(join(folder, 'mini-dynamo.service'), 'utf8')
    .replaceAll('/etc/mini-dynamo', folder)
    .replaceAll('/var/lib/mini-dynamo', join(folder, 'data'));
  const environment = [...unit.matchAll(/^Environment=(.*)/gm)].flatMap(([, line = '']) => line.split(' '));
  const [, words = assert.fail(unit)] = /^ExecStart=\S*mini-dynamo (.*)/m.exec(unit) ?? [];
  return ['env', ...environment, process.execPath, main, ...words.split(' ')];
}

/** A server and a sentinel. The first machine is the master. Every write is fsynced, as in mini-dynamo. */
function redisCommands(
  machine: string,
  folder: string,
  password: string,
  settings: readonly string[],
): readonly CommandLine[] {
  const write = (file: string, port: number, lines: readonly string[]): string => {
    const tls = [
      `tls-cert-file ${machine}.crt`,
      `tls-key-file ${machine}.key`,
      'tls-ca-cert-file ca.crt',
      'tls-auth-clients no',
    ];
    const common = [
      `bind ${hostOf(machine)}`,
      'protected-mode no',
      'port 0',
      `tls-port ${port}`,
      'tls-replication yes',
      ...tls,
    ];
    writeFileSync(join(folder, file), [...common, ...lines, ''].join('\n'));
    return join(folder, file);
  };
  const master = `${hostOf(machines[0])} ${ports.client}`;
  const server = write('redis.conf', ports.client, [
    ...['appendonly yes', 'appendfsync always', 'repl-diskless-sync-delay 0'],
    ...[
      'user default off',
      `user app on >${password} ~* &* +@all`,
      'masteruser app',
      `masterauth ${password}`,
    ],
    ...(machine === machines[0] ? [] : [`replicaof ${master}`]),
  ]);
  const sentinel = write('sentinel.conf', ports.sentinel, [
    `sentinel monitor mymaster ${master} 2`,
    ...settings.map((setting) => `sentinel ${setting}`),
    ...['sentinel auth-user mymaster app', `sentinel auth-pass mymaster ${password}`],
  ]);
  const program = join(pinnedRedisFolder, 'redis-server');
  return [
    [program, server],
    [program, sentinel, '--sentinel'],
  ];
}
