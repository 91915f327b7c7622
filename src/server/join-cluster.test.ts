import assert from 'node:assert/strict';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';

import { startClusterHarness, type Harness } from '../../test/support/frontends/test-harness.ts';
import type { NodeId } from '../core/config.ts';
import { limits } from '../core/limits.ts';
import { FileDisk } from '../platform/disk/file-disk.ts';
import { HostResolver } from '../platform/network/host-resolver.ts';
import { SystemClock } from '../platform/system-clock.ts';
import { silentObserver } from '../ports/observer.ts';
import { ClusterFile } from '../storage/node-files/cluster-file.ts';
import { saveNodeState } from '../storage/node-files/node-state.ts';
import { generateToken, hashToken } from '../serving/access/password-hash.ts';
import type { JoinConfig } from '../http/admin/members-routes.ts';
import { checkCluster } from './cluster-check.ts';
import { resolveServeSettings, type ServeOptions, type ServeSettings } from './serve-settings.ts';
import { writeJoinFile, readJoinFile } from './join-cluster.ts';

const shared = { clusterName: 'shop', partitions: 16, n: 3, r: 2, w: 2, timing: { heartbeatMs: 300 } };

interface JoinHarness {
  readonly member: Harness;
  readonly folder: string;
  /** The settings of `serve --id n4` with these options. */
  serve(options: Partial<ServeOptions>): Promise<ServeSettings>;
}

/** A running member, and an empty data directory for n4. */
async function setUp(t: TestContext, needs: Partial<JoinConfig> = {}): Promise<JoinHarness> {
  const folder = await mkdtemp(join(tmpdir(), 'joined-node-'));
  t.after(() => rm(folder, { recursive: true }));
  const joinConfig = { settings: shared, needsCertificate: false, needsNodesFile: false, ...needs };
  const member = await startClusterHarness(t, { joinConfig });
  const none = (): never => assert.fail('a node that joins is told where it listens');
  const through = { host: '127.0.0.1', port: member.port };
  return {
    member,
    folder,
    serve: (options) =>
      resolveServeSettings(
        {
          id: 'n4',
          dataDir: folder,
          join: through,
          logFormat: 'text',
          logLevel: 'info',
          isNetworkTrusted: true,
          ...options,
        },
        { listen: none, peerListen: none, cores: 4 },
      ),
  };
}

const listen = { host: '10.0.0.4', port: 9001 };

/** The file that n1, n2 and n3 have; returns its path. */
async function writeNodesFile(folder: string, fields: object = {}): Promise<string> {
  const path = join(folder, 'nodes.json');
  const nodes = [1, 2, 3].map((number) => ({ id: `n${number}`, addr: `10.0.0.${number}:9001` }));
  await writeFile(path, JSON.stringify({ ...shared, nodes, ...fields }));
  return path;
}

test('a node that joins gets its settings from a member, and needs it only once', async (t) => {
  const { member, folder, serve } = await setUp(t);
  const settings = await serve({ listen, zone: 'b', weight: 2 });
  assert.deepEqual(settings.config.quorum, { n: 3, r: 2, w: 2 });
  assert.deepEqual([settings.config.clusterName, settings.config.timing.heartbeatMs], ['shop', 300]);
  assert.deepEqual([settings.listen, settings.dataDirectory], [listen, folder]);
  assert.deepEqual(settings.sharedFields, shared, 'the next one can join through this one');
  const [n4] = member.node.members.record.members.slice(-1);
  assert.deepEqual(n4, {
    id: 'n4',
    address: '10.0.0.4:9001',
    clients: '10.0.0.4:9001',
    weight: 2,
    zone: 'b',
    disk: '',
  });
  assert.deepEqual(settings.joinRecord, member.node.members.record);
  await member.stop();
  assert.deepEqual(await serve({ listen, zone: 'b', weight: 2 }), settings);
});

test('a node of a cluster with as many partitions as there may be starts again [slow]', async (t) => {
  const { member, folder } = await setUp(t);
  const { record } = member.node.members;
  const members = Array.from({ length: 5 }, (_, index) => ({
    id: `n${index}` as NodeId,
    ...{ weight: 1, zone: '', address: '', clients: '', disk: '' },
  }));
  const owners = Array.from({ length: limits.partitionsMax }, () => members.map(({ id }) => id));
  const next = { owners, acceptLoss: false };
  const large = { ...record, members, owners, next };
  await writeJoinFile(folder, { settings: shared, record: large, needsNodesFile: false });
  assert.equal((await readJoinFile(folder))?.record.next?.owners.length, limits.partitionsMax);
});

test('a node that starts at another address notifies the members', async (t) => {
  const { member, serve } = await setUp(t);
  await serve({ listen });
  const now = { host: '10.0.0.44', port: 9001 };
  assert.deepEqual((await serve({ listen: now })).node.address, now);
  const { version, members } = member.node.members.record;
  assert.deepEqual([version, members.length, members.at(-1)?.clients], [3, 4, '10.0.0.44:9001']);
  await serve({ listen: { host: '0.0.0.0', port: 9001 } });
  assert.equal(member.node.members.record.version, 3);
});

test('a node on all interfaces says where the others reach it', async (t) => {
  const { member, serve } = await setUp(t);
  const everywhere = { host: '0.0.0.0', port: 9004 };
  await assert.rejects(serve({}), /--join needs --listen/);
  await assert.rejects(serve({ listen: everywhere }), /can't connect to 0\.0\.0\.0:9004: use --addr/);
  const settings = await serve({ listen: everywhere, addr: { host: 'n4', port: 9004 } });
  assert.deepEqual(settings.listen, everywhere);
  assert.equal(member.node.members.record.members.at(-1)?.address, 'n4:9004');
});

test('the workers of a node join together', async (t) => {
  const { member, serve } = await setUp(t);
  const alone = { listen, workers: 2, zone: 'b' };
  await assert.rejects(serve(alone), /peerAddr is missing/);
  const options = { ...alone, peerListen: { host: '', port: 9101 } };
  const settings = await serve(options);
  assert.deepEqual([settings.workerCount, settings.sharedListen], [2, listen]);
  const joined = member.node.members.record.members.slice(3);
  assert.deepEqual(
    joined.map(({ id, node, address, clients }) => [id, node, address, clients]),
    [
      ['n4', 'n4', '10.0.0.4:9101', '10.0.0.4:9001'],
      ['n4-2', 'n4', '10.0.0.4:9102', '10.0.0.4:9001'],
    ],
  );
  assert.equal((await serve({ ...options, worker: 2 })).config.id, 'n4-2');
  await assert.rejects(
    serve({ ...options, workers: 3 }),
    /--workers 3 does not match .* n4 joined the cluster \(2\)/,
  );
});

test('a nodes file overrides the shared settings of a joined node, but only while it is given', async (t) => {
  const { folder, serve } = await setUp(t);
  await serve({ listen });
  const config = await writeNodesFile(folder, { r: 1, w: 3 });
  const settings = await serve({ config });
  assert.deepEqual([settings.config.quorum, settings.listen], [{ n: 3, r: 1, w: 3 }, listen]);
  assert.deepEqual(settings.listedNodes?.length, 3);
});

test('a node that joined starts from a restored folder, which has the cluster record alone', async (t) => {
  const { folder, serve, member } = await setUp(t);
  await serve({ listen });
  const { record } = member.node.members;
  const disk = new FileDisk({ root: folder });
  await (await ClusterFile.open(disk)).update(() => ({ vouched: new Set(), record }));
  await disk.remove('joined.json');
  const config = await writeNodesFile(folder);
  assert.deepEqual((await serve({ config })).listen, listen);
});

test('a node without the users of its cluster neither joins nor starts', async (t) => {
  const { folder, serve } = await setUp(t, { needsNodesFile: true });
  await assert.rejects(
    serve({ listen }),
    /this cluster uses authentication .* same nodes file as the members/,
  );
  const users = { alice: { admin: true, token: hashToken(generateToken()) } };
  const config = await writeNodesFile(folder, { users });
  assert.equal((await serve({ listen, config })).users?.entries[0]?.name, 'alice');
  await assert.rejects(serve({ listen }), /n4 needs the nodes file of the cluster/);
});

test('a node whose nodes file has another partitioner does not join', async (t) => {
  const { folder, serve, member } = await setUp(t);
  await assert.rejects(
    serve({ listen, config: await writeNodesFile(folder, { partitioner: 'redis-slots' }) }),
    /partitioner is redis-slots .* set "partitioner": "murmur3"/,
  );
  assert.equal(member.node.members.record.members.length, 3);
  assert.deepEqual(await readdir(folder), ['nodes.json']);
});

test('a node that joins takes the partition count from the cluster, unless its store has that of the nodes file', async (t) => {
  const { folder, serve } = await setUp(t);
  const config = await writeNodesFile(folder, { partitions: undefined });
  const joined = await serve({ listen, config });
  assert.deepEqual([joined.config.partitions, joined.sharedFields['partitions']], [16, 16]);
  for (const partitions of [16, 256]) {
    await saveNodeState(new FileDisk({ root: folder }), {
      ...{
        nodeId: joined.config.id,
        clusterName: 'shop',
        partitions,
        generation: 'abc123',
        generationSince: 0,
      },
      ...{ incarnation: 1, clockBoundWallMs: 0, promisedUntilWallMs: 0 },
    });
    const restarted = await serve({ config });
    assert.equal(restarted.config.partitions, partitions);
    assert.equal(/but the cluster has 16/.test(restarted.warnings.join()), partitions === 256);
  }
});

test('a restored node does not create its store with another partition count', async (t) => {
  const { folder, serve } = await setUp(t);
  const settings = await serve({ listen });
  const config = { ...settings.config, partitions: 32 };
  await assert.rejects(
    checkCluster(
      new FileDisk({ root: folder }),
      { ...settings, config },
      new HostResolver({ clock: new SystemClock(), observer: silentObserver }),
    ),
    /32 partitions.* set "partitions": 16/,
  );
});

test('a node that is refused leaves its data directory as it was', async (t) => {
  const { folder, serve, member } = await setUp(t, { needsCertificate: true });
  await assert.rejects(serve({ listen }), /use TLS with each other: give the new node its certificate first/);
  const files = { peerCa: 'ca.crt', peerCert: 'n4.crt', peerKey: 'n4.key' };
  await assert.rejects(serve({ listen, ...files }), /ca\.crt must exist before the node joins/);
  await member.stop();
  await assert.rejects(serve({ listen }), /n4 can't join, because .* does not respond/);
  assert.deepEqual(await readdir(folder), []);
});

test("a node whose n is below the cluster's copies does not join", async (t) => {
  const { member, folder, serve } = await setUp(t);
  const config = await writeNodesFile(folder, { n: 1, r: 1, w: 1 });
  await assert.rejects(
    serve({ listen, config }),
    /n is 1 in the nodes file, but this cluster keeps 3 copies/,
  );
  assert.equal(member.node.members.record.members.length, 3);
  assert.equal((await serve({ listen })).fileSettings?.path, join(folder, 'joined.json'));
});
