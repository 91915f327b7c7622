/** An etcd cluster to compare with the store. Needs Debian's etcd-server. */

import { spawnSync } from 'node:child_process';

import { findFreePorts } from '../src/server/local-cluster/free-ports.ts';
import { startServer, fetchText, type RunningServer } from '../test/support/servers/server-process.ts';

/** The storage quota. With the default of 2 GiB, etcd would start rejecting writes during a long run. */
const quotaBytes = 8 * 1024 ** 3;

/** The version that `etcd --version` reports; undefined if etcd is not installed. */
export function etcdVersion(): string | undefined {
  const { stdout, status } = spawnSync('etcd', ['--version'], { encoding: 'utf8' });
  return status === 0 ? /Version: (\S+)/.exec(stdout)?.[1] : undefined;
}

/** Starts an etcd cluster with default settings apart from the quota, and waits until it has a leader. */
export async function startEtcd(members: number): Promise<RunningServer> {
  const addresses = (await findFreePorts(members * 2)).map((port) => `http://127.0.0.1:${port}`);
  const [clients, peers] = [addresses.slice(0, members), addresses.slice(members)];
  const cluster = peers.map((peer, index) => `m${index}=${peer}`).join(',');
  const urls = clients.map((client) => new URL(client));
  return await startServer({
    urls,
    program: 'etcd',
    processes: clients.map((client, index) => {
      const peer = peers[index] ?? '';
      const words = ['--name', `m${index}`, '--data-dir', 'data', '--log-level', 'error'];
      words.push('--listen-client-urls', client, '--advertise-client-urls', client);
      words.push('--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer);
      return [...words, '--initial-cluster', cluster, '--quota-backend-bytes', String(quotaBytes)];
    }),
    isReady: async () => {
      const answers = await Promise.all(urls.map((url) => fetchText(new URL('/health', url))));
      return answers.every((text) => text.includes('"true"'));
    },
    hint: 'apt-get install etcd-server',
  });
}
