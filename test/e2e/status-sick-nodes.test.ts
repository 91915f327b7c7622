/** `status` and `/metrics` name a half-dead node among real ones. Faults of the network are in the benchmark of sick nodes. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import { after, before, describe, test, type TestContext } from 'node:test';

import type { StatusReport } from '../../src/cli/commands/status.ts';
import { formatAddress } from '../../src/program/address.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { until } from '../support/wait.ts';
import { runCommand, startCommand } from './run-command.ts';

describe('status', () => {
  let cluster: TemporaryCluster;
  before(async () => {
    cluster = await TemporaryCluster.create({ nodes: 3 });
    await cluster.start();
  });
  after(() => cluster.remove());

  async function waitForAdvice(pattern: RegExp, config = cluster.local.configPath): Promise<StatusReport> {
    let stdout = '';
    const isAdvised = async (): Promise<boolean> => {
      ({ stdout } = await runCommand([
        'status',
        '--json',
        '--config',
        config,
        '--data-dir',
        cluster.local.dataRoot,
      ]));
      return (JSON.parse(stdout) as StatusReport).advice.some((line) => pattern.test(line));
    };
    await until(isAdvised, () => stdout);
    return JSON.parse(stdout) as StatusReport;
  }

  /** Writes a nodes file in which the address of n1, the first, leads to `onConnection`. */
  async function replaceFirstPort(t: TestContext, onConnection: (socket: Socket) => void): Promise<string> {
    const server = createServer((socket) => onConnection(socket.on('error', () => socket.destroy())));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.after(() => server.close());
    const { port } = server.address() as AddressInfo;
    const nodes = cluster.nodes.map(({ id, address }) => ({
      id,
      addr: formatAddress(id === 'n1' ? { ...address, port } : address),
    }));
    const path = join(cluster.folder, `${port}.json`);
    await writeFile(path, JSON.stringify({ nodes }));
    return path;
  }

  test('one node is marked as the Sentinel master', async () => {
    const hasMaster = async (): Promise<boolean> => {
      const { stdout } = await runCommand(['status', '--json', '--config', cluster.local.configPath]);
      const marks = (JSON.parse(stdout) as StatusReport).nodes.map((node) => String(node.sentinel_master));
      return marks.toSorted().join() === 'false,false,true';
    };
    await until(hasMaster);
  });

  test('the legend is printed only to a terminal', async () => {
    const args = ['status', '--config', cluster.local.configPath];
    assert.doesNotMatch((await runCommand(args)).stdout, /^LOG: /m);
    const nodeOptions = ['--import', 'data:text/javascript,process.stdout.isTTY=true'];
    assert.match((await startCommand(args, { nodeOptions }).result).stdout, /^LOG: /m);
  });

  test('a node that does not reply in time is slow, not down', async (t) => {
    const config = await replaceFirstPort(t, (socket) => void socket.resume());
    const { nodes } = await waitForAdvice(/^Other nodes can reach n1, but it did not answer/, config);
    assert.deepEqual([nodes[0]?.up, nodes[0]?.state], [true, 'slow']);
  });

  test('a running node that closes every connection lacks file descriptors', async (t) => {
    const config = await replaceFirstPort(t, (socket) => void socket.destroy());
    const { advice } = await waitForAdvice(/^n1 is running.*file descriptors/, config);
    assert.doesNotMatch(advice.join('\n'), /certificates/);
  });

  test('a node that has exited has its log named, and a crash loop is a finding', async () => {
    await cluster.kill('n1');
    await waitForAdvice(/^Start n1 with ".* start n1 .* logs n1 /);
    const isExported = async (): Promise<boolean> => {
      await cluster.launch('n1');
      await cluster.kill('n1');
      const reply = await fetch(`http://${formatAddress(cluster.node('n2').address)}/metrics`);
      return (await reply.text()).includes('mini_dynamo_finding{kind="crash-loop",member="n1",peer=""} 1');
    };
    await until(isExported);
    const { findings } = await waitForAdvice(/cause of its restarts.* logs n1 /);
    assert.ok(findings.some(({ kind, node }) => kind === 'crash-loop' && node === 'n1'));
  });
});
