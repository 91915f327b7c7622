/** A node with workers: one address for all, a worker that dies, and a node that dies. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';

import { withoutPosix } from '../support/skips.ts';
import { findFreePortRange, findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { hasStatus, KeyClient, formatStatus } from '../../src/program/api-client/key-client.ts';
import { findRunningProcess, isStillRunning, type RunningProcess } from '../../src/server/pid-file.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { workerDirectory } from '../../src/server/worker-folders.ts';
import { until } from '../support/wait.ts';
import { numberedKeys } from './load.ts';
import { patientTiming, waitTimeoutMs } from './wait-timeout.ts';
import { ServeProcess } from './serve-process.ts';

let folder = '';
let port = 0;
before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-workers-'));
  [port = 0] = await findFreePorts(1);
  const node = { id: 'n1', addr: `127.0.0.1:${port}`, peerAddr: `127.0.0.1:${await findFreePortRange(3)}` };
  for (const workers of [1, 2, 3]) {
    const nodesFile = { nodes: [{ ...node, workers }], n: 1, r: 1, w: 1, timing: patientTiming };
    await writeFile(join(folder, `nodes-${workers}.json`), JSON.stringify(nodesFile));
  }
});
after(async () => {
  // What a failed test has left behind.
  for (const { child } of started) child.kill('SIGKILL');
  for (const worker of [1, 2]) {
    const running = await findRunningProcess(workerDirectory(join(folder, 'data'), worker));
    if (running !== undefined) process.kill(running.pid, 'SIGKILL');
  }
  await rm(folder, { recursive: true, force: true });
});

const keys = numberedKeys('worked-on', 40);

const started: ServeProcess[] = [];

/** The node in `data` serves requests, so it gets a nodes file with patient timeouts. The others fail at their start, and need none. */
function serve(workers: string, data = 'data', ...options: readonly string[]): ServeProcess {
  const words = ['--workers', workers, '--listen', `127.0.0.1:${port}`, '--data-dir', join(folder, data)];
  if (data === 'data') words.push('--id', 'n1', '--config', join(folder, `nodes-${workers}.json`));
  const node = new ServeProcess(['serve', ...words, ...options]);
  started.push(node);
  return node;
}

/** By the shared port, as clients come. */
function client(): KeyClient {
  return new KeyClient({ host: '127.0.0.1', port }, undefined, waitTimeoutMs);
}

async function workerProcess(worker: number): Promise<RunningProcess> {
  const running = await findRunningProcess(workerDirectory(join(folder, 'data'), worker));
  assert.ok(running !== undefined, `worker ${worker} does not run`);
  return running;
}

/** Directly to one worker. */
async function clientOf(worker: number): Promise<KeyClient> {
  const [host = '', ownPort] = (await workerProcess(worker)).address.split(':');
  return new KeyClient({ host, port: Number(ownPort) }, undefined, waitTimeoutMs);
}

/** The workers that have a key on their own disk. */
async function holdersOf(key: string): Promise<readonly number[]> {
  const holders: number[] = [];
  for (const worker of [1, 2]) {
    if ((await (await clientOf(worker)).fetchLocalRecord(key)).kind === 'value') holders.push(worker);
  }
  return holders;
}

/** Waits until both workers answer, and each sees the other. */
async function bothServe(): Promise<void> {
  const ready = await waitUntil(
    async () => {
      for (let worker = 1; worker <= 2; worker++) {
        const running = await findRunningProcess(workerDirectory(join(folder, 'data'), worker));
        if (running === undefined) return false;
        const own = await clientOf(worker);
        if (!hasStatus(await own.request('GET', '/ready'), 200)) return false;
        if ((await own.fetchLivePeers().catch(() => [])).length === 0) return false;
      }
      return true;
    },
    { timeoutMs: waitTimeoutMs },
  );
  assert.ok(ready, 'the workers did not become ready');
}

async function readAll(): Promise<void> {
  for (const key of keys) {
    const reply = await client().get(key);
    assert.ok(hasStatus(reply, 200), `${key}: ${formatStatus(reply)}`);
    assert.equal(reply.body.toString(), key);
  }
}

test(
  'two workers share a port, and a worker that is killed comes back while writes continue',
  { skip: withoutPosix },
  async () => {
    const { child, ended } = serve('2');
    await bothServe();
    for (const key of keys) assert.ok(hasStatus(await client().put(key, key), 204), key);
    await readAll();
    const held = await Promise.all(keys.map(async (key) => holdersOf(key)));
    assert.ok(
      held.every((holders) => holders.length === 1),
      'each key is on one worker',
    );
    assert.equal(new Set(held.flat()).size, 2, 'both workers hold some of the keys');

    const victim = await workerProcess(2);
    process.kill(victim.pid, 'SIGKILL');
    await until(async () => !(await isStillRunning(victim)));
    const written = new Set<string>();
    const again = numberedKeys('after-the-crash', 20);
    for (const key of again) {
      const reply = await client().put(key, key);
      if (hasStatus(reply, 204)) written.add(key);
      else assert.ok(hasStatus(reply, 503), `${key}: ${formatStatus(reply)}`);
    }
    assert.ok(written.size > 0, 'the worker that is left takes the writes of its keys');
    await bothServe();
    assert.notEqual((await workerProcess(2)).pid, victim.pid);
    await readAll();
    for (const key of again) {
      const reply = await client().get(key);
      assert.ok(hasStatus(reply, written.has(key) ? 200 : 404), `${key}: ${formatStatus(reply)}`);
    }

    const workers = [await workerProcess(1), await workerProcess(2)];
    child.kill('SIGTERM');
    const { code, stderr } = await ended;
    assert.equal(code, 0, stderr);
    assert.match(stderr, /worker\.ended {2}worker 2 was killed by SIGKILL/);
    assert.match(stderr, /workers\.stopped {2}all workers stopped cleanly/);
    for (const worker of workers) assert.equal(await isStillRunning(worker), false);
  },
);

test(
  'when the parent process is killed the workers exit, and the next start has all writes',
  { skip: withoutPosix },
  async (t) => {
    const { child } = serve('2');
    await bothServe();
    const workers = [await workerProcess(1), await workerProcess(2)];
    t.after(async () => {
      for (const worker of workers) if (await isStillRunning(worker)) process.kill(worker.pid, 'SIGKILL');
    });
    child.kill('SIGKILL');
    // Does not wait for its output to close, since its workers share that.
    await once(child, 'exit');
    const gone = await waitUntil(
      async () => !(await Promise.all(workers.map(isStillRunning))).includes(true),
      {
        timeoutMs: waitTimeoutMs,
      },
    );
    assert.ok(gone, 'a worker outlived the process that started it');

    const next = serve('2');
    await bothServe();
    await readAll();
    next.child.kill('SIGINT');
    assert.equal((await next.ended).code, 0);
  },
);

test(
  'another number of workers is refused while each key is on one of them',
  { skip: withoutPosix },
  async () => {
    const refusals: readonly (readonly [workers: string, message: RegExp])[] = [
      ['1', /worker-2 holds the records of worker 2, which would be ignored with only 1 worker/],
      ['3', /was created with 2 workers, not 3\. With n=1 the worker count cannot grow/],
    ];
    for (const [workers, message] of refusals) {
      const { code, stderr } = await serve(workers).ended;
      assert.equal(code, 2, `${workers}: ${stderr}`);
      assert.match(stderr, message);
    }
  },
);

test(
  'when a worker cannot start none of them runs, and the reason is reported',
  { skip: withoutPosix },
  async () => {
    const second = workerDirectory(join(folder, 'torn'), 2);
    await mkdir(second, { recursive: true });
    await writeFile(join(second, 'node-state.json'), 'torn');
    const { code, stderr } = await serve('2', 'torn').ended;
    assert.equal(code, 2, stderr);
    assert.match(stderr, /node-state\.json is corrupt/);
    assert.match(stderr, /Worker 2 exited with code 2 during startup, so all workers were stopped/);
  },
);

test("no worker creates data when one worker's port is taken", { skip: withoutPosix }, async () => {
  const peerPort = (await findFreePortRange(2)) ?? 0;
  const taken = createServer().listen(peerPort + 1, '127.0.0.1');
  await once(taken, 'listening');
  const { child, ended } = serve('2', 'no-port', '--peer-listen', `127.0.0.1:${peerPort}`);
  const hasExited = await waitUntil(() => Promise.resolve(child.exitCode !== null), {
    timeoutMs: waitTimeoutMs,
  });
  taken.close();
  assert.ok(hasExited, 'it waits for ever');
  const { code, stderr } = await ended;
  assert.equal(code, 1, stderr);
  assert.match(stderr, new RegExp(`127\\.0\\.0\\.1:${peerPort + 1} is in use`));
  await assert.rejects(readdir(join(folder, 'no-port')), { code: 'ENOENT' });
});

test('a port that another program uses is not shared', { skip: withoutPosix }, async () => {
  const { child, ended } = serve('2');
  await bothServe();
  const other = serve('2', 'other');
  await waitUntil(() => Promise.resolve(other.child.exitCode !== null), { timeoutMs: waitTimeoutMs });
  other.child.kill('SIGTERM');
  const { code, stderr } = await other.ended;
  assert.equal(code, 1, stderr);
  assert.match(stderr, new RegExp(`127\\.0\\.0\\.1:${port} is in use`));
  child.kill('SIGTERM');
  assert.equal((await ended).code, 0);
});
