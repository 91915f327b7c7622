/**
 * Grows a cluster from three nodes to six, then removes the original three, with 100,000 keys and 64 connections reading and writing.
 *
 *   node test/e2e/grow-and-shrink.ts [--keys 100000] [--connections 64]
 *
 * First one node joins, then two more, and then the first three leave. A node is killed in the middle of each change. Latencies before and
 * after the kill are printed, along with a steady-state baseline. No acknowledged write may be lost, no request may fail on every node, and
 * no deleted key may reappear. At the end, each key must be stored on its replicas and nowhere else. The test uses strict quorums, because
 * with sloppy quorums a read may miss a write whose hint is in flight.
 */

import assert from 'node:assert/strict';
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';

import { hasStatus, KeyClient, formatStatus } from '../../src/program/api-client/key-client.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { clusterPage, findMisplacedKeys } from './placement-check.ts';
import { eachInParallel, numberedKeys } from './load.ts';
import { runCommand, startCommand } from './run-command.ts';

const { values: options } = parseArgs({
  options: {
    keys: { type: 'string', default: '100000' },
    connections: { type: 'string', default: '64' },
  },
});
/**
 * The pause between a connection's rounds. It leaves one of two cores idle, so that latencies reflect the nodes rather than CPU contention.
 */
const pauseMs = 50;
const quietMs = 15_000;
/** How long the new owners fetch data before a node is killed. Transferring 100,000 keys takes several seconds. */
const fillingMs = 2_000;
const triesMax = 50;
const deleted = numberedKeys('deleted', 2_000);

const connections = Number(options.connections);
const agent = new Agent({ keepAlive: true, maxSockets: connections });
const cluster = await TemporaryCluster.create({ nodes: 3, settings: { quorumMode: 'strict' } });
let nodes: ReadonlyMap<string, KeyClient> = new Map();
let isOver = false;
let latencies: number[] = [];
let retries = 0;

async function lookAgain(): Promise<void> {
  await cluster.reloadMembers();
  nodes = new Map(cluster.nodes.map(({ id, address }) => [id, new KeyClient(address, agent)]));
}

/** Tries the nodes in turn until one replies with the expected `status`, by default 200 or 204. */
async function atSomeNode(
  first: number,
  ask: (node: KeyClient) => ReturnType<KeyClient['get']>,
  status?: number,
): ReturnType<KeyClient['get']> {
  for (let tries = 0; ; tries++) {
    const clients = [...nodes.values()];
    const client = clients[(first + tries) % clients.length];
    assert.ok(client !== undefined);
    const reply = await ask(client);
    const isRight =
      status === undefined ? hasStatus(reply, 204) || hasStatus(reply, 200) : hasStatus(reply, status);
    if (isRight) return reply;
    assert.ok(status !== 404 || !hasStatus(reply, 200), 'a deleted key is back');
    assert.ok(tries < triesMax, `no node answers as it should: ${formatStatus(reply)}`);
    retries++;
    if (tries >= clients.length) await sleep(pauseMs);
  }
}

/** One connection's loop: writes and reads back its own key, and reads preloaded keys, which never change. */
async function work(connection: number, keys: readonly string[]): Promise<void> {
  const own = `own-${connection}`;
  await sleep((pauseMs * connection) / connections);
  for (let round = 0; !isOver; round++) {
    const other = keys[(connection * 7_919 + round) % keys.length] ?? '';
    const beganAtMs = performance.now();
    await atSomeNode(connection + round, (node) => node.put(own, `${round}`));
    const wroteAtMs = performance.now();
    const reply = await atSomeNode(connection + round, (node) => node.get(other));
    latencies.push(wroteAtMs - beganAtMs, performance.now() - wroteAtMs);
    assert.equal(hasStatus(reply, 200) && reply.body.toString(), other);
    const written = await atSomeNode(connection + round + 1, (node) => node.get(own));
    assert.equal(hasStatus(written, 200) && written.body.toString(), `${round}`);
    await sleep(pauseMs);
  }
}

async function run(...words: readonly string[]): Promise<string> {
  const { configPath, dataRoot } = cluster.local;
  const result = await runCommand([...words, '--config', configPath, '--data-dir', dataRoot]);
  assert.equal(result.code, 0, `${words.join(' ')}: ${result.stdout}${result.stderr}`);
  await lookAgain();
  return result.stdout;
}

/** Applies the pending membership plan, and kills `victim` partway through. Prints the latencies before and after the kill. */
async function apply(name: string, victim: string): Promise<void> {
  const version = / apply (\d+) /.exec(await run('plan'))?.[1] ?? '';
  const { configPath, dataRoot } = cluster.local;
  const applying = startCommand(['apply', version, '--config', configPath, '--data-dir', dataRoot]);
  await fillForAWhile(victim);
  const killedAtMs = performance.now();
  report(name, fillingMs);
  [latencies, retries] = [[], 0];
  await cluster.kill(victim);
  await sleep(1_000);
  await cluster.launch(victim);
  const { code, stdout, stderr } = await applying.result;
  assert.equal(code, 0, stdout + stderr);
  report(`${name}, after ${victim} was killed`, performance.now() - killedAtMs);
  await lookAgain();
}

function report(name: string, tookMs: number): void {
  const sorted = latencies.toSorted((left, right) => left - right);
  const at = (share: number): string => `${(sorted[Math.floor(share * sorted.length)] ?? 0).toFixed(1)} ms`;
  console.log(
    `${name}: ${(tookMs / 1_000).toFixed(1)} s, ${sorted.length} requests, p50 ${at(0.5)}, p99 ${at(0.99)}, ` +
      `${retries} asked again at another node`,
  );
}

/** Waits until a node other than `victim` reports that the membership change has begun, then lets the new owners fetch data for a while. */
async function fillForAWhile(victim: string): Promise<void> {
  const [client] = [...nodes].flatMap(([name, node]) => (name === victim ? [] : [node]));
  assert.ok(client !== undefined);
  const isChanging = async (): Promise<boolean> => (await clusterPage(client)).changing;
  assert.ok(await waitUntil(isChanging, { timeoutMs: 60_000, intervalMs: 10 }));
  [latencies, retries] = [[], 0];
  await sleep(fillingMs);
  assert.ok(await isChanging(), 'the change was over before a node could be killed: use more keys');
}

try {
  await cluster.start();
  await lookAgain();
  const keys = numberedKeys('key', Number(options.keys));
  await eachInParallel([...keys.entries()], connections, async ([index, key]) => {
    await atSomeNode(index, (node) => node.put(key, key));
  });
  await eachInParallel([...deleted.entries()], connections, async ([index, key]) => {
    await atSomeNode(index, (node) => node.put(key, key));
    await atSomeNode(index + 1, (node) => node.delete(key));
  });
  const working = Promise.all(Array.from({ length: connections }, (_, index) => work(index, keys)));
  working.catch((error: unknown) => {
    console.error(error);
    process.exitCode = 1;
  });
  await sleep(2_000);
  latencies = [];
  await sleep(quietMs);
  report('quiet', quietMs);
  await run('start', 'n4', '--join');
  await apply('n4 joins', 'n3');
  await run('start', 'n5', 'n6', '--join');
  await apply('n5 and n6 join', 'n2');
  await run('leave', 'n1', 'n2', 'n3');
  await apply('n1, n2 and n3 leave', 'n5');
  isOver = true;
  await working;
  let misplaced: readonly string[] = [];
  await waitUntil(
    async () => {
      await lookAgain();
      ({ misplaced } = await findMisplacedKeys(nodes));
      return misplaced.length === 0;
    },
    { timeoutMs: 60_000, intervalMs: 1_000 },
  );
  assert.deepEqual(misplaced.slice(0, 3), []);
  await eachInParallel([...keys.entries()], connections, async ([index, key]) => {
    const reply = await atSomeNode(index, (node) => node.get(key));
    assert.equal(hasStatus(reply, 200) && reply.body.toString(), key);
  });
  await eachInParallel([...deleted.entries()], connections, async ([index, key]) => {
    await atSomeNode(index, (node) => node.get(key), 404);
  });
  console.log(
    `${keys.length + connections} keys are on their owners ${cluster.ids.join(', ')} and nowhere else`,
  );
} finally {
  isOver = true;
  agent.destroy();
  await cluster.remove();
}
