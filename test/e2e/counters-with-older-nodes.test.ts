/** The counter options that nodes of 0.6.0 lack, on every path by which a request can reach such a node, and a limit shared with its client. */

import assert from 'node:assert/strict';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test, type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';

import { connect, StoreError, type Client } from '../../src/client/client.ts';
import { formatAddress } from '../../src/program/address.ts';
import { findFreePortRange, findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { extractPreviousProgram, withoutRelease } from '../support/releases/previous-release.ts';
import { until } from '../support/wait.ts';
import { Program } from './failover/client-port-clients.ts';
import { serveArgs } from './serve-process.ts';
import { linkRegions, startRegion } from './small-region.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

const release = { commit: '3243355c', level: 6 };
const presentMain = join(import.meta.dirname, '../../src/cli/main.ts');
const options = { routeToReplicas: false, timeoutMs: waitTimeoutMs };

/** Runs each node with its command, and returns their URLs once they are ready. */
async function serve(
  t: TestContext,
  cluster: TemporaryCluster,
  commands: readonly (readonly [string, ...string[]])[],
): Promise<string[]> {
  const nodes = commands.map((command, index) => {
    const { id: name, address } = cluster.nodes[index] ?? assert.fail();
    const program = new Program(name, [...command, ...serveArgs(cluster, name)]);
    return { program, url: `http://${formatAddress(address)}` };
  });
  t.after(async () => {
    await Promise.all(nodes.map(({ program }) => program.end()));
    await rm(cluster.folder, { recursive: true, maxRetries: 10 });
  });
  for (const { program, url } of nodes) {
    await until(async () => {
      program.assertRunning();
      return (await fetch(`${url}/ready`).catch(() => undefined))?.ok === true;
    });
  }
  return nodes.map(({ url }) => url);
}

/** Uses both options on a new key. Each must take effect, or be refused without any write. Returns which of the two happened. */
async function tryOptions(db: Client, key: string): Promise<string[]> {
  const classify = (error: unknown): string => {
    assert.ok(error instanceof StoreError);
    if (error.outcome === 'conflict') return 'applied';
    assert.deepEqual([error.code, error.outcome], ['NOT_SUPPORTED', 'not-applied'], error.message);
    assert.match(error.message, /upgrade all nodes to 0\.7\.0/);
    return 'refused';
  };
  const bound = await db.add(key, 2, { most: 1 }).then(() => assert.fail('most was dropped'), classify);
  const ttl = await db
    .transact([], (tx) => tx.add(key, 1, { ttlMs: 600_000 }))
    .then(() => 'applied', classify);
  const { value, expiresAtMs } = (await db.get(key)) ?? {};
  assert.deepEqual([value, expiresAtMs !== undefined], ttl === 'applied' ? [1, true] : [undefined, false]);
  return [bound, ttl];
}

describe('with nodes of 0.6.0', { skip: withoutRelease(release) }, () => {
  let previous = { main: '', folder: '' };
  before(async () => void (previous = await extractPreviousProgram(release)));
  after(() => rm(previous.folder, { recursive: true }));

  test('an old node refuses the options, an upgraded one applies them, and old and new clients share a limit', async (t) => {
    const cluster = await TemporaryCluster.create({ nodes: 2, settings: { n: 2, r: 1, w: 2 } });
    const [oldUrl = '', newUrl = ''] = await serve(t, cluster, [
      [process.execPath, previous.main],
      [process.execPath, presentMain],
    ]);
    assert.deepEqual(await tryOptions(connect(oldUrl, options), 'a'), ['refused', 'refused']);
    assert.deepEqual(await tryOptions(connect(newUrl, options), 'b'), ['applied', 'applied']);

    const oldLibrary = (await import(pathToFileURL(join(previous.folder, 'src/client/client.ts')).href)) as {
      readonly connect: typeof connect;
    };
    const [oldClient, newClient] = [oldLibrary.connect(newUrl, options), connect(oldUrl, options)];
    const rule = { count: 10, perMs: 600_000 };
    const uses = [
      await newClient.limit('limit', { ...rule, cost: 4 }),
      await oldClient.limit('limit', rule),
      await newClient.limit('limit', { ...rule, cost: 6 }),
      await oldClient.limit('limit', rule),
      await newClient.limit('limit', { ...rule, cost: 4 }),
      await oldClient.limit('limit', rule),
    ];
    assert.deepEqual(
      uses.map(({ isAllowed, left }) => `${isAllowed} ${left}`),
      ['true 6', 'true 5', 'false 5', 'true 4', 'true 0', 'false 0'],
    );
  });

  test('an old home region refuses the options that an upgraded region forwards', async (t) => {
    const [eu, us] = [await startRegion('e1'), await startRegion('u1')];
    const [, [url = '']] = await Promise.all([
      serve(t, eu, [[process.execPath, previous.main]]),
      serve(t, us, [[process.execPath, presentMain]]),
    ]);
    await linkRegions(eu, us);
    const db = connect(url, options);
    await until(() => db.add('linked').then(Boolean, () => false));
    assert.deepEqual(await tryOptions(db, 'a'), ['refused', 'refused']);
  });

  test('an old worker refuses the options that an upgraded worker forwards', async (t) => {
    const [port, [clientPort]] = [await findFreePortRange(2), await findFreePorts(1)];
    const nodes = [{ id: 'n1', addr: `127.0.0.1:${clientPort}`, peerAddr: `127.0.0.1:${port}`, workers: 2 }];
    const cluster = await TemporaryCluster.create({ nodes: 1, settings: { nodes, n: 1, r: 1, w: 1 } });
    // The second worker runs the old release, as if the package had been replaced before the first worker restarted.
    const preload = join(cluster.folder, 'old-worker.mjs');
    const runOld = `await import('${pathToFileURL(previous.main).href}'); await new Promise(() => {});`;
    await writeFile(preload, `if (process.argv.slice(-2).join(' ') === '--worker 2') { ${runOld} }`);
    await serve(t, cluster, [
      ['env', `NODE_OPTIONS=--import=${pathToFileURL(preload).href}`, process.execPath, presentMain],
    ]);
    const db = connect(`http://127.0.0.1:${port}`, options);
    const seen = new Set<string>();
    let keyCount = 0;
    await until(async () => {
      seen.add((await tryOptions(db, `key${keyCount++}`)).join());
      return seen.has('applied,applied') && seen.has('refused,refused');
    });
  });
});
