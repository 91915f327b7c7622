/**
 * The servers that are compared ("contestants"), and the guarantee that each gives for an acknowledged write.
 *
 * A contestant that cannot run on this machine is skipped, and the report gives the reason.
 */

import { etcdVersion, startEtcd } from '../etcd-process.ts';
import { kvrocksHint, kvrocksVersion, startKvrocks } from '../kvrocks-process.ts';
import { natsVersion, startNats } from '../nats-process.ts';
import { redisVersion, startDurableRedis, startRedis } from '../../test/support/servers/redis-process.ts';
import type { RunningServer } from '../../test/support/servers/server-process.ts';
import manifest from '../../package.json' with { type: 'json' };
import type { DialogSpec } from './dialog.ts';
import { natsBucket } from './nats-dialog.ts';
import { startStore } from './store-cluster.ts';

/** The program that a contestant needs. */
export type Program = 'store' | 'redis' | 'kvrocks' | 'etcd' | 'nats' | 'url';

export interface Contestant {
  readonly id: string;
  readonly program: Program;
  readonly name: string;
  /** A short description of the server's processes, durability and quorums. */
  readonly about: string;
  readonly dialog: DialogSpec;
  readonly scans: 'ordered' | 'unordered' | 'none';
  /** Whether reads may briefly return stale data after a write. */
  readonly readsLate?: boolean;
  /** Whether the server cannot run BullMQ, although it speaks the Redis protocol. */
  readonly lacksQueues?: boolean;
}

/** A contestant whose server has been started. */
export interface RunningContestant extends Contestant {
  readonly server: RunningServer;
}

/** A server to start. Each protocol that it is measured over is a separate contestant. */
export interface ServerSpec {
  readonly contestants: readonly Contestant[];
  start(): Promise<RunningServer>;
}

/** Points all Redis clients at one node, as Sentinel does. Clients of the other protocols use all nodes. */
export function connectAsDeployed(contestant: RunningContestant): RunningContestant {
  const { dialog, server } = contestant;
  return dialog.kind === 'redis'
    ? { ...contestant, server: { ...server, urls: server.urls.slice(0, 1) } }
    : contestant;
}

/** The installed version of a program; undefined if it is not installed. */
export function readVersion(program: Program): string | undefined {
  switch (program) {
    case 'store':
      return manifest.version;
    case 'redis':
      return redisVersion();
    case 'kvrocks':
      return kvrocksVersion();
    case 'etcd':
      return etcdVersion();
    case 'nats':
      return natsVersion();
    case 'url':
      return '';
  }
}

/** Why a program cannot run here; undefined when it can. */
export function missingReason(program: Program): string | undefined {
  if (readVersion(program) !== undefined) return undefined;
  if (program === 'kvrocks') return `kvrocks is not installed (${kvrocksHint})`;
  const debianPackage = program === 'redis' ? 'redis-tools' : `${program}-server`;
  return `${program} is not installed (apt-get install ${debianPackage})`;
}

const aboutStore =
  'three nodes, N = 3, R = W = 2: a write is on the disks of two nodes when it is acknowledged';

export const storeHttp: Contestant = {
  id: 'store-http',
  program: 'store',
  name: 'mini-dynamo, HTTP',
  about: aboutStore,
  dialog: { kind: 'http' },
  scans: 'none',
};

export const storeRedis: Contestant = {
  id: 'store-redis',
  program: 'store',
  name: 'mini-dynamo, Redis protocol',
  about: `${aboutStore}; the same nodes as over HTTP`,
  dialog: { kind: 'redis', waitFor: 0 },
  scans: 'unordered',
};

const durableRedis: Contestant = {
  id: 'redis-durable',
  program: 'redis',
  name: 'Redis, 2 replicas, WAIT 1',
  about:
    'a primary and two replicas, appendfsync always on all, WAIT 1 behind each SET: a write is on the disk of the primary and ' +
    'in the memory of one replica; reads ask the primary alone',
  dialog: { kind: 'redis', waitFor: 1 },
  scans: 'unordered',
};

export const plainRedis: Contestant = {
  id: 'redis-plain',
  program: 'redis',
  name: 'Redis, alone, in memory',
  about: 'one process, no replicas, nothing on disk',
  dialog: { kind: 'redis', waitFor: 0 },
  scans: 'unordered',
};

const durableKvrocks: Contestant = {
  id: 'kvrocks',
  program: 'kvrocks',
  name: 'Kvrocks, 2 replicas',
  about:
    'a primary and two asynchronous replicas, rocksdb.write_options.sync yes on all: a write is on the disk of the primary alone when it ' +
    'is acknowledged; reads ask the primary alone',
  dialog: { kind: 'redis', waitFor: 0 },
  scans: 'unordered',
  lacksQueues: true,
};

export const etcdMembers: Contestant = {
  id: 'etcd',
  program: 'etcd',
  name: 'etcd, JSON gateway',
  about:
    'three members, a write is on the disks of two, reads are linearizable; asked through its JSON gateway, which costs it more than gRPC would',
  dialog: { kind: 'etcd' },
  scans: 'ordered',
};

const natsMembers: Contestant = {
  id: 'nats',
  program: 'nats',
  name: 'NATS KV, 3 replicas',
  about:
    'three servers with a JetStream bucket of three replicas: a write is in the memory of two when it is acknowledged, on disk within two ' +
    'minutes; a read asks one server, which may not have the newest write yet',
  dialog: { kind: 'nats' },
  scans: 'none',
  readsLate: true,
};

/** The servers that this repository can start. */
export const serverSpecs: readonly ServerSpec[] = [
  { contestants: [storeHttp, storeRedis], start: () => startStore(3) },
  { contestants: [durableRedis], start: startDurableRedis },
  { contestants: [plainRedis], start: startRedis },
  { contestants: [durableKvrocks], start: startKvrocks },
  { contestants: [etcdMembers], start: () => startEtcd(3) },
  { contestants: [natsMembers], start: () => startNats(3, natsBucket) },
];

/** An entry for a server that is already running, and serves `/kv/<key>` at each of `urls`. */
export function describeRunningServer(urls: readonly URL[], pids: readonly number[]): ServerSpec {
  const hosts = urls.map(({ host }) => host).join(', ');
  const contestant: Contestant = {
    id: 'url',
    program: 'url',
    name: `/kv at ${urls[0]?.host ?? ''}`,
    about: `given by URL: ${hosts}`,
    dialog: { kind: 'http' },
    scans: 'none',
  };
  return {
    contestants: [contestant],
    start: () => Promise.resolve({ urls, pids, stop: () => Promise.resolve() }),
  };
}
