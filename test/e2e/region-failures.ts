/**
 * Plays the table of failures in docs/operations/regions.md on two regions of three real nodes, in a network of their own. The rows that need
 * only one node per region are in region-recovery.test.ts. After each failure, every node must return all writes and deletes.
 *
 *   node test/e2e/region-failures.ts [name…]
 */

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import { responseTable } from '../../src/api/response-table.ts';
import { eventually, until } from '../support/wait.ts';
import { FaultNetwork } from './faults/fault-network.ts';
import { FaultRegion } from './faults/fault-regions.ts';
import { exitWithParent, isInNetworkNamespace, runInNetworkNamespace } from './faults/network-namespace.ts';
import { runCommand } from './run-command.ts';

if (!isInNetworkNamespace()) process.exit(await runInNetworkNamespace(process.argv.slice(1)));
exitWithParent();

/** Long enough for a write to be replicated, if nothing held it back. */
const replicationMs = 5_000;
const euMachines = ['e1', 'e2', 'e3', 'e4', 'e5', 'e6'];
const usMachines = ['u1', 'u2', 'u3', 'u4', 'u5', 'u6'];
const network = new FaultNetwork([...euMachines, ...usMachines, 'copy-e1', 'copy-e2', 'copy-e3']);
const eu = new FaultRegion(network, { name: 'eu', ids: euMachines.slice(0, 3) });
const us = new FaultRegion(network, { name: 'us', ids: usMachines.slice(0, 3) });

/** The value of each key; undefined if it is deleted. */
type Values = ReadonlyMap<string, string | undefined>;
let values: Values = new Map();
let round = 0;

function request(region: FaultRegion, key: string, init: RequestInit): Promise<Response> {
  return fetch(`http://${region.addressOf()}/kv/${key}`, init);
}

/** Overwrites two thirds of the keys, and deletes the others. */
async function write(region: FaultRegion): Promise<void> {
  round++;
  values = new Map(
    Array.from({ length: 18 }, (_, index) => [
      `key${index}`,
      (index + round) % 3 === 0 ? undefined : `round ${round}`,
    ]),
  );
  for (const [key, body] of values) {
    await eventually(async () => {
      const reply = await request(
        region,
        key,
        body === undefined ? { method: 'DELETE' } : { method: 'PUT', body },
      );
      assert.ok(reply.ok, await reply.text());
    });
  }
}

/** Reads all keys through every node. A read that is refused is repeated, but a wrong result fails at once. */
async function assertHas(region: FaultRegion, expected = values, ids = region.ids): Promise<void> {
  for (const id of ids) {
    for (const [key, value] of expected) {
      let found: string | undefined;
      await eventually(async () => {
        const reply = await fetch(`http://${region.addressOf(id)}/kv/${key}`);
        const body = await reply.text();
        assert.ok(reply.ok || reply.status === 404, body);
        found = reply.ok ? body : undefined;
      });
      assert.equal(found, value, `${key} through ${id}`);
    }
  }
}

async function fetchPage(address: string, path: string): Promise<unknown> {
  return await (await fetch(`http://${address}${path}`, { headers: { accept: 'application/json' } })).json();
}

/** Waits until the tombstone floor has passed all writes, which it does only if all replicas of both regions are equal. */
async function assertConverges(): Promise<void> {
  const nowMs = Date.now();
  for (const region of [eu, us]) {
    await eventually(async () => {
      const page = responseTable['GET /debug/floor'].parse(
        await fetchPage(region.addressOf(), '/debug/floor'),
      );
      assert.deepEqual(page.partitions.filter(({ floor_ms: floorMs }) => floorMs <= nowMs).slice(0, 1), []);
    });
    await assertHas(region);
  }
}

/** Nodes that have just started refuse this until they are in sync. Any other refusal fails at once. */
async function addRegion(region: FaultRegion, ...words: readonly string[]): Promise<void> {
  await until(async () => {
    const { code, stderr } = await runCommand(['regions', 'add', ...words, '--addr', region.addressOf()]);
    if (code !== 0) assert.match(stderr, /all nodes must be up and in sync/);
    return code === 0;
  }, 'the nodes are not in sync');
}

const addUs = (): Promise<void> => addRegion(eu, 'us', us.addressOf(), '--here', 'eu');

/** They run in this order, since the last one changes the nodes. */
const failures: Readonly<Record<string, () => Promise<void>>> = {
  async partition() {
    const staleValues = values;
    await network.isolate(...usMachines);
    await write(eu);
    await assertHas(eu);
    await assertHas(us, staleValues);
    await eventually(async () => assert.match(await us.run('regions'), /unreachable for/));
    const reply = await request(us, 'key0', {
      method: 'PUT',
      body: 'refused',
      headers: { accept: 'application/json' },
    });
    assert.match(await reply.text(), /HOME_AWAY/);
    await network.heal();
  },

  async 'cut-off-node'() {
    for (const id of ['u1', 'u2']) {
      await network.hurt(id, 'u3', { kind: 'drop' });
      await network.hurt('u3', id, { kind: 'drop' });
    }
    await eventually(async () =>
      assert.equal((await fetch(`http://${us.addressOf('u3')}/ready`)).status, 503),
    );
    const staleValues = values;
    await write(eu);
    await eventually(() => assertHas(us, values, ['u1', 'u2']));
    await sleep(replicationMs);
    await assertHas(us, new Map([...staleValues].map(([key, value]) => [`${key}?r=1`, value])), ['u3']);
    await network.heal();
  },

  async 'slow-clocks'() {
    // The region starts anew, because nodes whose clocks are set back continue from their latest timestamp.
    const skewMs = 30_000;
    await us.kill();
    us.clock.set(-skewMs);
    await us.wipe();
    await addUs();
    await assertHas(us);
    // Writes during the initial sync would delay its end, and the move below would be refused for that reason.
    await assertConverges();
    await eventually(async () => assert.match(await eu.run('regions'), /its clocks are .* behind/));
    const startMs = Date.now();
    await write(eu);
    await sleep(2 * replicationMs);
    await assert.rejects(eu.run('settings', '--home', 'moved:=us'), /its clocks are .* behind/);
    await eventually(() => assertHas(us));
    assert.ok(Date.now() - startMs > skewMs - 1_000, 'the writes wait for the clocks');
    us.clock.set(0);
  },

  async 'lost-disks'() {
    for (const [region, ids] of [
      [us, ['u1']],
      [us, ['u2', 'u3']],
      [eu, ['e1', 'e2']],
    ] as const) {
      await region.wipe(ids);
      await assertHas(region);
      await write(eu);
      await assertConverges();
    }
  },

  async 'restored-copy'() {
    const copy = new FaultRegion(network, { name: 'copy', ids: eu.ids, machinePrefix: 'copy-' });
    const [backup, backedUpValues] = [join(eu.folder, 'backup'), values];
    await eu.run('backup', backup);
    await write(eu);
    const { code, stderr } = await runCommand([
      'restore',
      backup,
      '--config',
      copy.configPath,
      '--data-dir',
      copy.folder,
    ]);
    assert.equal(code, 0, stderr);
    await copy.start();
    await assertHas(copy, backedUpValues);
    await copy.run('regions', 'remove', 'us');
    const reply = await request(copy, 'key0', { method: 'PUT', body: 'only in the copy' });
    assert.ok(reply.ok, await reply.text());
    await assertConverges();
    await assertHas(copy, new Map([...backedUpValues, ['key0', 'only in the copy']]));
    await copy.kill();
  },

  async 'lost-follower'() {
    await us.wipe();
    await write(eu);
    await addUs();
  },

  async 'lost-home'() {
    await eu.kill();
    await us.run('regions', 'remove', 'eu', '--accept-loss');
    await assertHas(us);
    await write(us);
    eu.launch();
    await eu.waitForExit();
    await eu.wipe();
    await addRegion(us, 'eu', eu.addressOf(), '--here', 'us');
    await assertConverges();
    await us.run('settings', '--home', '=eu');
    await write(eu);
  },

  async 'all-nodes-replaced'() {
    await network.isolate(...usMachines);
    await eu.replaceAll(euMachines.slice(3));
    await us.replaceAll(usMachines.slice(3));
    await write(eu);
    await network.heal();
    await addUs();
  },
};

const names = process.argv.slice(2);
for (const name of names) assert.ok(name in failures, `choose from: ${Object.keys(failures).join(', ')}`);
try {
  await Promise.all([eu.start(), us.start()]);
  await write(eu);
  await addUs();
  await assertConverges();
  for (const [name, play] of Object.entries(failures)) {
    if (names.length > 0 && !names.includes(name)) continue;
    await play();
    await assertConverges();
    console.log(`ok ${name}`);
  }
} catch (error) {
  console.error(`${eu.logTail}\n${us.logTail}\n`, error);
  process.exit(1);
}
process.exit(0);
