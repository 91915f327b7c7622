/** What a node meets where it is first deployed: the volume of a Redis server, a host name on loopback, IPv6, a collector of protobuf. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';

import { waitUntil } from '../../src/program/wait-until.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { multibulk } from '../support/redis/test-harness.ts';
import { unsupported, withoutLinux, withoutProgram } from '../support/skips.ts';
import { skippedExitCode } from './faults/network-namespace.ts';
import { runCommand } from './run-command.ts';
import { ServeProcess } from './serve-process.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

async function createFolder(context: TestContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-first-'));
  context.after(() => rm(folder, { recursive: true, force: true }));
  return folder;
}

function serveAlone(dataDirectory: string): ServeProcess {
  return new ServeProcess(['serve', '--listen', '127.0.0.1:0', '--data-dir', dataDirectory]);
}

/** Waits until the node is ready, and returns the address that it has bound. */
async function waitForAddress(node: ServeProcess): Promise<string> {
  await node.waitForLog(/node\.ready/);
  return /bound="?([\d.:]+)/.exec(node.log)?.[1] ?? assert.fail(node.log);
}

test("on a Redis server's volume, the log and status name an import that works, and only until it has run", async (context) => {
  const data = await createFolder(context);
  const aof = join(data, 'appendonlydir');
  await mkdir(aof);
  await writeFile(join(aof, 'appendonly.aof.manifest'), 'file appendonly.aof.1.incr.aof seq 1 type i\n');
  await writeFile(join(aof, 'appendonly.aof.1.incr.aof'), multibulk('SET', 'cart', 'apples'));
  await using node = serveAlone(data);
  const address = await waitForAddress(node);
  const advice = /the cluster has no keys.* import \S+appendonlydir\S? --addr 127\.0\.0\.1:\d+/;
  const readStatus = async (): Promise<string> => (await runCommand(['status', '--addr', address])).stdout;
  await node.waitForLog(advice);
  assert.ok(node.log.includes(`--addr ${address}`), node.log);
  await node.waitUntil(async () => advice.test(await readStatus()));
  const imported = await runCommand(['import', aof, '--addr', address]);
  assert.equal(imported.code, 0, imported.stderr);
  assert.equal(await (await fetch(`http://${address}/kv/cart`)).text(), 'apples');
  assert.doesNotMatch(await readStatus(), /appendonlydir/);
});

test("every worker reports Redis's files, and the log names the import once, with the shared port", async (context) => {
  const data = await createFolder(context);
  await writeFile(join(data, 'dump.rdb'), '');
  const [port = 0] = await findFreePorts(1);
  await using node = new ServeProcess([
    'serve',
    '--listen',
    `127.0.0.1:${port}`,
    '--workers',
    '2',
    '-d',
    data,
  ]);
  await node.waitForLog(/workers\.started/);
  await node.waitForLog(new RegExp(`redis\\.files-ignored .* --addr 127\\.0\\.0\\.1:${port}\\b`));
  const workerAddresses = [...node.log.matchAll(/node\.started .*bound="?([\d.:]+)/g)].map(
    ([, address]) => address,
  );
  assert.equal(workerAddresses.length, 2, node.log);
  for (const address of workerAddresses) {
    await node.waitUntil(async () =>
      (await (await fetch(`http://${address}/debug/persist`)).text()).includes('dump.rdb'),
    );
  }
  assert.equal(node.log.match(/redis\.files-ignored/g)?.length, 1, node.log);
});

test('with OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf, a collector gets the spans as protobuf', async (context) => {
  const received: string[] = [];
  const collector = createServer((request, response) => {
    void text(request).then((body) => {
      received.push(`${request.headers['content-type']} ${body}`);
      response.end();
    });
  });
  await once(collector.listen(0, '127.0.0.1'), 'listening');
  const variables = {
    OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${(collector.address() as AddressInfo).port}`,
    OTEL_EXPORTER_OTLP_PROTOCOL: 'http/protobuf',
    OTEL_BSP_SCHEDULE_DELAY: '100',
  };
  Object.assign(process.env, variables);
  context.after(() => {
    for (const name of Object.keys(variables)) Reflect.deleteProperty(process.env, name);
    collector.close();
  });
  await using node = serveAlone(await createFolder(context));
  await fetch(`http://${await waitForAddress(node)}/kv/traced`, { method: 'PUT', body: 'hello' });
  await waitUntil(() => Promise.resolve(received.length > 0), { timeoutMs: waitTimeoutMs });
  assert.match(received[0] ?? node.log, /^application\/x-protobuf .*PUT \/kv\/\{key\}/s);
});

test(
  "a node whose name binds loopback says so, and the image's command serves with and without IPv6",
  { skip: withoutLinux || withoutProgram('ip', 'nft', 'nsenter', 'unshare') },
  async (context) => {
    const child = spawn(process.execPath, [join(import.meta.dirname, 'bound-addresses.ts')]);
    const [stdout, stderr] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, 'close'),
    ]);
    if (child.exitCode === skippedExitCode) context.skip(unsupported(stdout));
    else assert.equal(child.exitCode, 0, stderr);
  },
);
