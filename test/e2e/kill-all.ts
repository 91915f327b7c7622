/**
 * `node test/e2e/kill-all.ts --rounds 20`: in each round, 64 connections write until all nodes are killed at a random moment. After the
 * nodes restart, every acknowledged write must be readable with its value.
 *
 * Every value is unique, so a value from another write or an earlier round is detected. An unacknowledged write may or may not survive, and
 * is not checked.
 */

import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';

import { KeyClient, hasStatus, formatStatus } from '../../src/program/api-client/key-client.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { waitUntil } from '../../src/program/wait-until.ts';

const connections = 64;
/** The maximum random delay between reaching `acknowledgedMin` writes and killing the nodes. */
const killAfterMsMax = 1_000;
/** The nodes are killed only after this many writes are acknowledged, however slow the machine is. */
const acknowledgedMin = 100;
const loadWithinMs = 60_000;
/** The maximum value size. Sizes are random, so that the kill interrupts write batches at many different offsets. */
const valueBytesMax = 2_000;

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '20' } },
});
const rounds = Number(values.rounds);
if (!Number.isInteger(rounds) || rounds < 1) throw new Error('--rounds must be a whole number above 0');

const cluster = await TemporaryCluster.create({ nodes: 3 });
try {
  const total = await runRounds();
  await cluster.remove();
  console.log(`${rounds} rounds, ${total} acknowledged writes, none lost`);
} catch (error) {
  // Keep the folder for inspection, but kill the nodes so that they stop writing to it.
  await cluster.kill(...cluster.ids);
  throw error;
}

/**
 * Runs all rounds and returns the number of acknowledged writes. If a write is lost, throws an error naming its key and the cluster's
 * folder.
 */
async function runRounds(): Promise<number> {
  const all = new Map<string, string>();
  await cluster.start();
  for (let round = 1; round <= rounds; round++) {
    for (const [key, value] of await oneRound(round)) all.set(key, value);
  }
  // Check that the writes of earlier rounds have also survived all later kills.
  await readBack(all);
  return all.size;
}

/** Writes, kills and restarts all nodes, and verifies the acknowledged writes. Returns those writes. */
async function oneRound(round: number): Promise<ReadonlyMap<string, string>> {
  const startedAt = performance.now();
  const acknowledged = new Map<string, string>();
  const written = writeUntilDead(round, acknowledged);
  const hasLoad = (): Promise<boolean> => Promise.resolve(acknowledged.size > acknowledgedMin);
  await waitUntil(hasLoad, { timeoutMs: loadWithinMs });
  await sleep(Math.random() * killAfterMsMax);
  const killedAfterMs = Math.round(performance.now() - startedAt);
  await cluster.kill(...cluster.ids);
  const unknown = await written;
  const restartedAt = performance.now();
  await cluster.start();
  const restartMs = Math.round(performance.now() - restartedAt);
  await readBack(acknowledged);
  console.log(
    `round ${round}: killed after ${killedAfterMs} ms, ${acknowledged.size} acknowledged and all read back, ` +
      `${unknown} unknown, ready again after ${restartMs} ms`,
  );
  return acknowledged;
}

/** Fills `acknowledged` until all nodes are dead; returns how many writes were not acknowledged. */
async function writeUntilDead(round: number, acknowledged: Map<string, string>): Promise<number> {
  const agent = new Agent({ keepAlive: true, maxSockets: connections });
  const clients = cluster.nodes.map((node) => new KeyClient(node.address, agent));
  let unknown = 0;
  async function write(connection: number): Promise<void> {
    const client = clients[connection % clients.length];
    if (client === undefined) return;
    for (let index = 0; ; index++) {
      const key = `r${round}/c${connection}/${index}`;
      const value = `${key}=${'x'.repeat(Math.floor(Math.random() * valueBytesMax))}`;
      const reply = await client.put(key, value);
      if (hasStatus(reply, 204)) acknowledged.set(key, value);
      else unknown += 1;
      // All nodes are killed together, so a broken connection means that this round is over.
      if (reply.kind !== 'answered') return;
    }
  }
  await Promise.all(Array.from({ length: connections }, (_, connection) => write(connection)));
  agent.destroy();
  return unknown;
}

async function readBack(expected: ReadonlyMap<string, string>): Promise<void> {
  const agent = new Agent({ keepAlive: true, maxSockets: connections });
  const clients = cluster.nodes.map((node) => new KeyClient(node.address, agent));
  const entries = expected.entries();
  const lost: string[] = [];
  async function read(reader: number): Promise<void> {
    const client = clients[reader % clients.length];
    if (client === undefined) return;
    for (const [key, value] of entries) {
      const reply = await client.get(key);
      if (hasStatus(reply, 200) && reply.body.toString() === value) continue;
      lost.push(`${key}: ${hasStatus(reply, 200) ? 'another value' : formatStatus(reply)}`);
    }
  }
  await Promise.all(Array.from({ length: connections }, (_, reader) => read(reader)));
  agent.destroy();
  if (lost.length > 0) {
    throw new Error(
      `${lost.length} of ${expected.size} acknowledged writes are not read back, first ${lost.slice(0, 3).join('; ')}. ` +
        `Data and logs are left in ${cluster.folder}.`,
    );
  }
}
