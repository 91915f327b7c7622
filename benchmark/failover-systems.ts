/** The systems that the failover drill compares. Each system has three machines, and each machine runs a server and a sentinel. */

import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { findProgram } from '../scripts/test/environment.mjs';
import { redisProgram } from '../test/support/servers/redis-process.ts';

export const faults = ['killed', 'frozen', 'cut off'] as const;

export interface CaseResult {
  readonly acknowledged: number;
  readonly lost: number;
  readonly gapMs: number;
}

export interface System {
  readonly name: string;
  /** Whether the system uses so little CPU that its cases can run concurrently. */
  readonly isLight: boolean;
  readonly sentinelPort: number;
  /** Prepares the folder of one machine, and returns the command lines of its processes. */
  commandsOf(machine: Machine): readonly (readonly string[])[];
  /** Whether the master's `INFO` reply shows enough replicas for a failover. */
  isReplicated(info: string): boolean;
}

interface Machine {
  readonly host: string;
  readonly hosts: readonly string[];
  readonly folder: string;
}

export const serverPort = 6379;
const repository = join(import.meta.dirname, '..');

const store: System = {
  name: 'mini-dynamo, defaults',
  isLight: false,
  sentinelPort: serverPort,
  commandsOf: ({ host, hosts, folder }) => {
    const shipped = JSON.parse(readFileSync(join(repository, 'nodes.json'), 'utf8')) as object;
    const nodes = hosts.map((each, index) => ({ id: `n${index + 1}`, addr: `${each}:${serverPort}` }));
    writeFileSync(join(folder, 'nodes.json'), JSON.stringify({ ...shipped, nodes }));
    const options = ['--id', `n${hosts.indexOf(host) + 1}`, '--config', 'nodes.json', '--data-dir', 'data'];
    return [[process.execPath, join(repository, 'src', 'cli', 'main.ts'), 'serve', ...options]];
  },
  isReplicated: (info) => info.includes('peers_up:2'),
};

/** A Redis deployment with Sentinel. It fsyncs every write, as mini-dynamo does. */
function redis(name: string, sentinelSettings: readonly string[]): System {
  const sentinelPort = 26_379;
  return {
    name,
    isLight: true,
    sentinelPort,
    commandsOf: ({ host, hosts: [master], folder }) => {
      const program = join(folder, 'redis-server');
      symlinkSync(findProgram(redisProgram()) ?? '', program);
      const write = (file: string, lines: readonly string[]): string => {
        writeFileSync(join(folder, file), [`bind ${host}`, 'protected-mode no', ...lines, ''].join('\n'));
        return join(folder, file);
      };
      const server = write('redis.conf', [
        ...[`port ${serverPort}`, 'appendonly yes', 'appendfsync always', 'repl-diskless-sync-delay 0'],
        ...(host === master ? [] : [`replicaof ${master} ${serverPort}`]),
      ]);
      const monitor = `sentinel monitor mymaster ${master} ${serverPort} 2`;
      const sentinel = write('sentinel.conf', [`port ${sentinelPort}`, monitor, ...sentinelSettings]);
      return [
        [program, server],
        [program, sentinel, '--sentinel'],
      ];
    },
    isReplicated: (info) => info.match(/state=online/g)?.length === 2,
  };
}

export const systems: readonly System[] = [
  store,
  redis('Redis, defaults', []),
  redis('Redis, `down-after-milliseconds 1000`', ['sentinel down-after-milliseconds mymaster 1000']),
];
