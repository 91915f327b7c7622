/** The lifecycle of a local cluster by its commands: up, put, kill, start, status, down. */

import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';

import { withoutPosix } from '../support/skips.ts';
import { hasStatus, formatStatus } from '../../src/program/api-client/key-client.ts';
import { formatAddress } from '../../src/program/address.ts';
import { findRunningProcess } from '../../src/server/pid-file.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { listFolderContent } from './folder-content.ts';
import { runCommand, type CommandResult } from './run-command.ts';
import { serveArgs } from './serve-process.ts';
import { patientTiming, waitTimeoutMs } from './wait-timeout.ts';

/** Between the requests of a client. */
const pauseMs = 100;
const patiently = ['--wait', String(waitTimeoutMs / 1000)];

let cluster: TemporaryCluster;
before(async () => {
  cluster = await TemporaryCluster.create({ nodes: 3, settings: { timing: patientTiming } });
});
after(() => cluster.remove());

/** A command on this cluster. */
function onCluster(name: string, ...rest: readonly string[]): Promise<CommandResult> {
  const location = ['--config', cluster.local.configPath];
  const local = ['up', 'down', 'ps', 'logs', 'kill', 'start', 'restart'].includes(name);
  const wait = ['up', 'down', 'start'].includes(name) ? patiently : [];
  return runCommand([
    name,
    ...rest,
    ...wait,
    ...location,
    ...(local ? ['--data-dir', cluster.local.dataRoot] : []),
  ]);
}

async function succeeds(name: string, ...rest: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await onCluster(name, ...rest);
  assert.equal(code, 0, `${name} ${rest.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

async function pidOf(id: string): Promise<number | undefined> {
  return (await findRunningProcess(cluster.dataDirectory(id)))?.pid;
}

test('ps shows that nothing runs, and down succeeds', async () => {
  assert.match(await succeeds('ps'), /^n1 .*not running\nn2 .*not running\nn3 .*not running$/m);
  assert.match(await succeeds('down'), /n1 was not running/);
});

test('up starts three nodes that are ready, and says what to try', async () => {
  const output = await succeeds('up');
  assert.match(output, /^n1 +127\.0\.0\.1:\d+ +\d+ +ready$/m);
  assert.match(output, /curl -i -X PUT --data-binary hello http:\/\/127\.0\.0\.1:\d+\/kv\/greeting/);
  const place = `--config ${cluster.local.configPath} --data-dir ${cluster.local.dataRoot}`;
  assert.ok(output.endsWith(` down ${place}\n`), output);
  assert.match(await succeeds('ps'), /^n3 .* ready$/m);
  await cluster.waitUntilSettled();
});

test('down says where it looked, and where the nodes run instead', async () => {
  const elsewhere = ['--config', cluster.local.configPath, '--data-dir', join(cluster.folder, 'elsewhere')];
  const { code, stdout, stderr } = await runCommand(['down', 'n1', ...elsewhere]);
  assert.deepEqual([code, stdout], [0, 'n1 was not running\n']);
  assert.match(stderr, /and the data folder .*elsewhere\)$/m);
  const found = `with its data in ${cluster.dataDirectory('n1')}. To stop it, run: `;
  const [, call = ''] = stderr.split(found);
  assert.match(call, / down n1 --config /);
  assert.ok(call.endsWith(` --data-dir ${cluster.local.dataRoot}\n`), stderr);
});

test('kill fails if the node still answers', async () => {
  const elsewhere = ['--config', cluster.local.configPath, '--data-dir', join(cluster.folder, 'elsewhere')];
  const { code, stderr } = await runCommand(['kill', 'n1', ...elsewhere]);
  assert.equal(code, 1);
  assert.match(stderr, /still responding: n1\. .*docker compose kill n1/);
});

test('after up the nodes see each other, also where each can meet the quorums alone', async () => {
  const alone = await TemporaryCluster.create({ nodes: 2, settings: { n: 2, r: 1, w: 1 } });
  const location = ['--config', alone.local.configPath, '--data-dir', alone.local.dataRoot];
  try {
    const { code, stdout, stderr } = await runCommand(['up', ...patiently, ...location]);
    assert.equal(code, 0, stdout + stderr);
    for (const id of alone.ids) {
      const others = alone.ids.filter((other) => other !== id);
      assert.deepEqual(
        (await alone.client(id).fetchLivePeers()).toSorted(),
        others,
        `${id} after: ${stdout}${stderr}`,
      );
    }
  } finally {
    await alone.remove();
  }
});

test('a second up leaves the nodes alone', async () => {
  const pid = await pidOf('n2');
  assert.ok(pid !== undefined);
  assert.match(await succeeds('up'), /All 3 nodes are already running/);
  assert.equal(await pidOf('n2'), pid);
});

test('put, get and delete work at any node, with bytes as they are', async () => {
  assert.match(await succeeds('put', 'greeting', 'hello'), /^stored 5 bytes, version "/);
  assert.equal(await succeeds('get', 'greeting', '--node', 'n3'), 'hello');
  const { code } = await runCommand(['put', 'notes', '--config', cluster.local.configPath], {
    input: 'a\nb',
  });
  assert.equal(code, 0);
  assert.equal(await succeeds('get', 'notes'), 'a\nb');
  await succeeds('put', 'notes', '--file', cluster.local.configPath);
  assert.equal(await succeeds('get', 'notes'), await readFile(cluster.local.configPath, 'utf8'));
  await succeeds('delete', 'notes');
  const missing = await onCluster('get', 'notes');
  assert.deepEqual([missing.code, missing.stdout, missing.stderr], [1, '', 'not found: notes\n']);
});

test('ps and health report a killed node, and the others continue to serve', async () => {
  assert.equal(await succeeds('kill', 'n2'), 'n2 killed\n');
  assert.match(await succeeds('ps'), /^n2 .*not running$/m);
  const health = await onCluster('health');
  assert.equal(health.code, 1);
  assert.match(health.stdout, /^n1 +ok\nn2 +not responding/m);
  const status = await succeeds('status');
  assert.match(status, /^What is wrong:\n(?: {2}- .*\n)*? {2}- (?:.*, )?n2: down /);
  assert.match(status, /^ {2}- no node should be restarted yet: (?:.*; )?n2 is down(?:; .*)?$/m);
  assert.match(status, /^What to do:$/m);
  await succeeds('put', 'greeting', 'without n2');
  assert.equal(await succeeds('get', 'greeting'), 'without n2');
  assert.equal(await succeeds('kill', 'n2'), 'n2 was not running\n');
  assert.match((await onCluster('start', 'n9')).stderr, /its nodes are n1, n2, n3\. .* start n9 --join /);
});

test('start brings the node back', async () => {
  assert.match(await succeeds('start', 'n2'), /^n2 \(127\.0\.0\.1:\d+\) started, pid \d+$/m);
  assert.match(await succeeds('health'), /^n2 +ok$/m);
  assert.match(await succeeds('start', 'n2'), /is already running/);
  await cluster.waitUntilSettled();
});

test('status has a line for each node with its statistics', async () => {
  const status = await succeeds('status');
  const [heading, ...lines] = status.slice(status.search(/^NODE /m)).split('\n');
  assert.match(
    heading ?? '',
    /^NODE +ADDRESS +UP +READY +KEYS +LOG +HINTS +PARTITIONS +PEERS +IN-SYNC +FLOOR +HISTORY +VOUCHES +SPARE$/,
  );
  const rows = lines.filter((line) => /^n\d +\d/.test(line));
  assert.equal(rows.length, 3);
  for (const line of rows)
    assert.match(
      line,
      /^n\d +127\.0\.0\.1:\d+ +yes +yes +\d+ +[\d.]+ \w+ +\d+ +256 +plain +(?:yes|no \(\d+\)) +(?:none|\d+ min(?: \d+ s)?) +(?:none|\d+ m?s|\d+ min) +(?:yes|no \(fresh\)) +(?:yes|no)$/,
    );
});

test("logs shows a node's log", async () => {
  assert.match(await succeeds('logs', 'n1', '--lines', '5'), /^n1 \| /m);
});

test('smoke passes on the running cluster', async () => {
  const output = await succeeds('smoke');
  assert.match(output, /✔ a value stored at one node is read at another/);
  assert.doesNotMatch(output, /✘/);
});

test(
  'during a rolling restart under load, every request succeeds on some node',
  { skip: withoutPosix },
  async () => {
    const pidsBefore = await Promise.all(cluster.ids.map(pidOf));
    let isOver = false;
    const writing = Array.from({ length: 4 }, (_, client) => writeUntil(() => isOver, client));
    const output = await succeeds('restart', '--rolling').finally(() => (isOver = true));
    assert.match(output, /^n1 restarted, pid \d+\nn2 restarted, pid \d+\nn3 restarted, pid \d+\n$/);
    const written = (await Promise.all(writing)).reduce((sum, count) => sum + count, 0);
    // However slow the machine is, the clients were busy.
    assert.ok(written > 20, `${written} writes`);
    const pids = await Promise.all(cluster.ids.map(pidOf));
    assert.ok(pids.every((pid, index) => pid !== undefined && pid !== pidsBefore[index]));
  },
);

test('a rolling restart that cannot continue gives up with the reason, and stops no node', async () => {
  await succeeds('kill', 'n3');
  const pid = await pidOf('n1');
  const { code, stderr } = await onCluster('restart', 'n1', '--rolling', '--timeout', '1');
  const pidAfter = await pidOf('n1');
  const restarted = await succeeds('restart', 'n3');
  assert.equal(code, 1);
  assert.match(
    stderr,
    /^Timed out after 1 s waiting to restart n1: .*\bn3\b.*\.\nTo restart the remaining nodes: .+ restart --rolling n1 --config \S+nodes\.json\b.*$/m,
  );
  assert.ok(pid !== undefined && pid === pidAfter);
  assert.match(restarted, /^n3 restarted, pid \d+$/m);
  await cluster.waitUntilSettled();
});

/** Puts and reads back values, each at one node after the other until one answers; returns how many. */
async function writeUntil(isOver: () => boolean, client: number): Promise<number> {
  let written = 0;
  for (; !isOver(); written++) {
    const [key, value] = [`rolling-${client}-${written % 20}`, String(written)];
    const nodes = cluster.ids.map((_, index) => cluster.ids[(written + index) % cluster.ids.length] ?? 'n1');
    await atSomeNode(nodes, async (id) => hasStatus(await cluster.client(id).put(key, value), 204));
    await atSomeNode(nodes.toReversed(), async (id) => {
      const reply = await cluster.client(id).get(key);
      assert.doesNotMatch(formatStatus(reply), /^404/, `${key} is denied by ${id}`);
      if (!hasStatus(reply, 200)) return false;
      assert.equal(reply.body.toString(), value);
      return true;
    });
    // Leaves the nodes time to start.
    await sleep(pauseMs);
  }
  return written;
}

async function atSomeNode(ids: readonly string[], ask: (id: string) => Promise<boolean>): Promise<void> {
  for (const id of ids) if (await ask(id)) return;
  assert.fail('no node answered');
}

test('down stops all nodes cleanly, and up finds the data again', async () => {
  assert.equal(await succeeds('down'), 'n1 stopped\nn2 stopped\nn3 stopped\n');
  assert.equal(await pidOf('n1'), undefined);
  await succeeds('up');
  assert.equal(await succeeds('get', 'greeting'), 'without n2');
});

test('a data directory belongs to one process', async () => {
  const { code, stderr } = await runCommand([...serveArgs(cluster, 'n1'), '--listen', '127.0.0.1:0']);
  assert.equal(code, 1);
  assert.match(stderr, /is held by process \d+/);
  assert.equal(await succeeds('get', 'greeting', '--node', 'n1'), 'without n2');
  assert.match(await succeeds('ps'), /^n1 .* ready$/m);
});

test('a start that is refused leaves the data as it was', async () => {
  await succeeds('down', 'n3');
  const folder = cluster.dataDirectory('n3');
  const before = await listFolderContent(folder);
  const file: unknown = JSON.parse(await readFile(cluster.local.configPath, 'utf8'));
  const other = join(cluster.folder, 'other.json');
  await writeFile(other, JSON.stringify({ ...Object(file), partitions: 512 }));
  const right = cluster.local.configPath;
  const anyPort = '127.0.0.1:0';
  const taken = formatAddress(cluster.node('n1').address);
  const refused = [
    {
      id: 'n1',
      config: right,
      listen: anyPort,
      why: /the data directory belongs to node n3, not n1/,
      exitCode: 2,
    },
    {
      id: 'n3',
      config: other,
      listen: anyPort,
      why: /a cluster of 256 partitions, not 512: .* "partitions": 256/,
      exitCode: 2,
    },
    // The port may be free later, so a supervisor should try again.
    { id: 'n3', config: right, listen: taken, why: new RegExp(`${taken} is in use`), exitCode: 1 },
  ];
  for (const { id, config, listen, why, exitCode } of refused) {
    const at = ['--data-dir', folder, '--listen', listen];
    const { code, stderr } = await runCommand(['serve', '--id', id, '--config', config, ...at]);
    assert.match(stderr, why);
    assert.equal(code, exitCode);
  }
  const { code, stderr } = await runCommand(['up', '--config', other, '--data-dir', cluster.local.dataRoot]);
  assert.match(stderr, /n3 belongs to a cluster of 256 partitions, not 512.*\nNothing was started/s);
  assert.equal(code, 2);
  assert.deepEqual(await listFolderContent(folder), before);
});

test('up shows the log of a node that does not start', async () => {
  // The state file of n3 is corrupt: the node must not start from it.
  await writeFile(join(cluster.dataDirectory('n3'), 'node-state.json'), 'torn');
  const { code, stderr } = await onCluster('up');
  assert.equal(code, 1);
  assert.match(stderr, /n3 \(127\.0\.0\.1:\d+\) did not start \(exit code 2\)\. Last lines of .*node\.log:/);
  assert.match(stderr, /node-state\.json is corrupt/);
});
