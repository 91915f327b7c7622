import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve as resolvePath } from 'node:path';
import { after, before, test } from 'node:test';

import type { NodeId } from '../core/config.ts';
import { createInitialRecord } from '../core/cluster/cluster-record.ts';
import { FileDisk } from '../platform/disk/file-disk.ts';
import { ClusterFile } from '../storage/node-files/cluster-file.ts';
import { isNetworkTrusted } from './exposure-check.ts';
import { writeJoinFile } from './join-cluster.ts';
import { toClusterMember } from '../config/record-nodes.ts';
import { expandWorkers } from '../config/worker-members.ts';
import { resolveServeSettings, type ServeOptions } from './serve-settings.ts';

const logging = { logFormat: 'text', logLevel: 'info' } as const;
const three = {
  nodes: [
    { id: 'n1', addr: '127.0.0.1:9001' },
    { id: 'n2', addr: '127.0.0.1:9002', peerAddr: '127.0.0.1:9102' },
    { id: 'n3', addr: '127.0.0.1:9003' },
  ],
  durability: 'interval:20',
};

let folder = '';
let config = '';
before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'serve-settings-'));
  config = join(folder, 'nodes.json');
  await writeFile(config, JSON.stringify(three));
});
after(() => rm(folder, { recursive: true }));

function settingsFor(
  options: Omit<ServeOptions, 'logFormat' | 'logLevel'>,
): ReturnType<typeof resolveServeSettings> {
  return resolveServeSettings(
    { ...options, ...logging },
    {
      listen: () => Promise.resolve({ host: '127.0.0.1', port: 9007 }),
      peerListen: () => Promise.resolve({ host: '127.0.0.1', port: 19_000 }),
      cores: 4,
    },
  );
}

test('without arguments one node serves alone at a free address', async () => {
  const settings = await settingsFor({});
  assert.equal(settings.isStandalone, true);
  assert.equal(settings.config.id, 'n1');
  assert.deepEqual(settings.config.quorum, { n: 1, r: 1, w: 1 });
  assert.deepEqual(settings.listen, { host: '127.0.0.1', port: 9007 });
  assert.equal(settings.dataDirectory, join('data', 'standalone', 'n1'));
});

test('a node of a file takes its address, its settings and its own data directory', async () => {
  const settings = await settingsFor({ id: 'n2', config });
  assert.equal(settings.isStandalone, false);
  assert.deepEqual(settings.listen, { host: '127.0.0.1', port: 9002 });
  assert.deepEqual(settings.peerListen, { host: '127.0.0.1', port: 9102 });
  assert.equal(settings.dataDirectory, join('data', 'n2'));
  assert.deepEqual(settings.durability, { mode: 'interval', intervalMs: 20 });
  assert.deepEqual(settings.warnings, []);
});

test('the command line wins over the file', async () => {
  const settings = await settingsFor({
    id: 'n1',
    config,
    listen: { host: '', port: 9001 },
    dataDir: '/srv/n1',
    durability: { mode: 'always' },
    isNetworkTrusted: true,
  });
  assert.deepEqual(settings.listen, { host: '', port: 9001 });
  assert.equal(settings.dataDirectory, '/srv/n1');
  assert.deepEqual(settings.durability, { mode: 'always' });
  assert.deepEqual(settings.warnings, []);
});

test('a node beyond loopback needs users for its clients and peerTls for its peers, or a trusted network', async () => {
  const users = { ada: { token: `$sha256$${'A'.repeat(43)}`, admin: true } };
  const peerTls = { ca: 'ca.crt', cert: 'n.crt', key: 'n.key' };
  const [local, localPeer, open, openPeer] = [
    '127.0.0.1:9001',
    '127.0.0.1:9101',
    '192.0.2.1:9001',
    '192.0.2.1:9101',
  ];
  const [noUsers, noPeerTls] = [/No users .*192\.0\.2\.1/, /Without peerTls.*192\.0\.2\.1/];
  const path = join(folder, 'exposed.json');
  for (const [node, fields, refusal] of [
    [{ addr: local }, {}, undefined],
    [{ addr: 'ip6-localhost:9001', peerAddr: 'localhost.localdomain:9101' }, {}, undefined],
    [{ addr: 'localhost.example.org:9001' }, {}, /No users/],
    [{ addr: open }, {}, noUsers],
    [{ addr: open }, { peerTls }, noUsers],
    [{ addr: open }, { users }, noPeerTls],
    [{ addr: open }, { users, peerTls }, undefined],
    [{ addr: open, peerAddr: localPeer }, { users }, undefined],
    [{ addr: local, peerAddr: openPeer }, {}, noPeerTls],
    [{ addr: local, peerAddr: openPeer }, { peerTls }, undefined],
    [{ addr: open, peerAddr: localPeer, workers: 2 }, { peerTls }, noUsers],
    // The address of a worker serves clients too.
    [{ addr: local, peerAddr: openPeer, workers: 2 }, { peerTls }, noUsers],
  ] as const) {
    await writeFile(path, JSON.stringify({ nodes: [{ id: 'n1', ...node }], n: 1, r: 1, w: 1, ...fields }));
    await settingsFor({ config: path, isNetworkTrusted: true });
    if (refusal === undefined) await settingsFor({ config: path });
    else await assert.rejects(settingsFor({ config: path }), refusal);
  }
});

test('only a true value declares the network as trusted', () => {
  assert.deepEqual(
    ['true', '1', 'false', '0', 'no', '', undefined].map((value) =>
      isNetworkTrusted({ MINI_DYNAMO_TRUSTED_NETWORK: value }),
    ),
    [true, true, false, false, false, false, false],
  );
});

test('a node that joins needs a name', async () => {
  await assert.rejects(settingsFor({ join: { host: 'n1', port: 9001 } }), /--join needs --id/);
});

test('a joined node contacts a member again only if its address has changed', async (t) => {
  let asked = 0;
  const member = createServer((_, response) => {
    asked++;
    response.writeHead(503).end();
  });
  await once(member.listen(0, '127.0.0.1'), 'listening');
  t.after(() => member.close());
  const here = (port: number): { readonly host: string; readonly port: number } => ({
    host: '127.0.0.1',
    port,
  });
  const nodes = expandWorkers([{ id: 'n3' as NodeId, addr: here(9003), peerAddr: here(9103) }]);
  const record = createInitialRecord(nodes.map(toClusterMember), { partitions: 4, replicas: 1 });
  const dataDir = join(folder, 'joined');
  await writeJoinFile(dataDir, { settings: { n: 1, r: 1, w: 1 }, record, needsNodesFile: false });
  const { port } = member.address() as AddressInfo;
  const given = { id: 'n3', dataDir, join: here(port), listen: here(9003) };
  const { peerListen } = await settingsFor({ ...given, peerListen: here(9103) });
  assert.deepEqual([asked, peerListen], [0, here(9103)]);
  await assert.rejects(settingsFor({ ...given, peerListen: here(9203) }), /n3 can't join/);
  await assert.rejects(settingsFor({ ...given, listen: here(9004) }), /n3 can't join/);
  assert.equal(asked, 2);
  await assert.rejects(
    settingsFor({ ...given, addr: here(9004), listen: { host: '', port: 9004 } }),
    /No users/,
  );
  assert.equal(asked, 2, 'an open node is refused before it joins');
  // The file says where it is for the others, wherever it listens itself.
  await settingsFor({ ...given, config, listen: here(9005) });
  assert.equal(asked, 2);
});

test('a node warns if other machines cannot reach its address', async () => {
  const path = join(folder, 'machines.json');
  const nodes = [{ id: 'n1', addr: '10.0.0.1:9001' }, ...three.nodes.slice(1)];
  await writeFile(path, JSON.stringify({ nodes }));
  const { warnings } = await settingsFor({ id: 'n3', config: path });
  assert.match(
    warnings.join(),
    /n3 advertises the loopback address 127\.0\.0\.1:9003, but n1 is at 10\.0\.0\.1:9001/,
  );
  const others = (await settingsFor({ isNetworkTrusted: true, id: 'n1', config: path })).warnings.join();
  assert.doesNotMatch(others, /advertises the loopback/);
});

test('a file with several nodes needs the id of this one', async () => {
  await assert.rejects(
    settingsFor({ config }),
    /several nodes: use --id to choose the node to start \(n1, n2, n3\)/,
  );
});

test('an id that is missing in the file is refused', async () => {
  await assert.rejects(
    settingsFor({ id: '../x', config }),
    /no node "\.\.\/x" in .*; its nodes are n1, n2, n3/,
  );
});

test('--peer-listen needs a peerAddr for peers to connect to', async () => {
  await assert.rejects(
    settingsFor({ id: 'n1', config, peerListen: { host: '', port: 9102 } }),
    /--peer-listen needs a "peerAddr" for n1/,
  );
});

test('the workers of a standalone node share its address, and get free peer ports', async () => {
  const first = await settingsFor({ workers: 3 });
  assert.equal(first.workerCount, 3);
  assert.equal(first.config.id, 'n1');
  assert.deepEqual(first.sharedListen, { host: '127.0.0.1', port: 9007 });
  assert.deepEqual(first.listen, { host: '127.0.0.1', port: 19_000 });
  assert.equal(first.dataDirectory, join('data', 'standalone', 'n1'));
  // One copy of each key: the guarantee of a single node, on more cores.
  assert.deepEqual(first.config.quorum, { n: 1, r: 1, w: 1 });

  const third = await settingsFor({
    isNetworkTrusted: true,
    workers: 3,
    worker: 3,
    listen: { host: '', port: 8000 },
    peerListen: { host: '127.0.0.1', port: 19_500 },
    dataDir: '/srv/n1',
  });
  assert.equal(third.config.id, 'n1-3');
  assert.deepEqual(third.config.members, first.config.members);
  assert.deepEqual(third.sharedListen, { host: '', port: 8000 });
  assert.deepEqual(third.listen, { host: '127.0.0.1', port: 19_502 });
  assert.equal(third.dataDirectory, join('/srv/n1', 'worker-3'));
});

test('auto is one worker for each core', async () => {
  assert.equal((await settingsFor({ workers: 'auto' })).workerCount, 4);
});

test('auto keeps the workers of a data directory on a machine with more cores', async () => {
  const dataDir = join(folder, 'two-workers');
  const { nodes, config: nodeConfig } = await settingsFor({ workers: 2, dataDir });
  const record = createInitialRecord(nodes.map(toClusterMember), {
    partitions: nodeConfig.partitions,
    replicas: 1,
  });
  await mkdir(dataDir);
  const file = await ClusterFile.open(new FileDisk({ root: dataDir }));
  await file.update(() => ({ record: { ...record, version: 2, followsFile: false }, vouched: new Set() }));
  assert.equal((await settingsFor({ workers: 'auto', dataDir })).workerCount, 2);
});

test('a node with one worker is the same as a node without workers', async () => {
  const settings = await settingsFor({ workers: 1 });
  assert.equal(settings.sharedListen, undefined);
  assert.deepEqual(settings.config, (await settingsFor({})).config);
});

test('ports that would differ from worker to worker, or that do not exist, are refused', async () => {
  const anywhere = { host: '127.0.0.1', port: 0 };
  await assert.rejects(
    settingsFor({ workers: 2, listen: anywhere }),
    /--listen needs a fixed port if there are several workers/,
  );
  await assert.rejects(settingsFor({ workers: 2, peerListen: anywhere }), /--peer-listen needs a fixed port/);
  await assert.rejects(
    settingsFor({ workers: 3, peerListen: { host: '127.0.0.1', port: 65_534 } }),
    /has port 65534, but the maximum is 65533/,
  );
  await assert.rejects(settingsFor({ peerListen: anywhere }), /a single node has no peers/);
  await assert.rejects(
    settingsFor({ workers: 2, worker: 3 }),
    /--worker 3 is out of range: the worker count of n1 is 2/,
  );
});

test('the file says how many workers a node has, because its peers must know them', async () => {
  const path = join(folder, 'workers.json');
  const nodes = [
    { id: 'n1', addr: '127.0.0.1:9001', peerAddr: '127.0.0.1:9100', workers: 2 },
    { id: 'n2', addr: '127.0.0.1:9002' },
  ];
  await writeFile(path, JSON.stringify({ nodes, n: 2 }));
  assert.equal((await settingsFor({ id: 'n1', config: path })).workerCount, 2);
  assert.equal((await settingsFor({ id: 'n1', config: path, workers: 2 })).workerCount, 2);
  const second = await settingsFor({ id: 'n1', config: path, worker: 2 });
  assert.equal(second.config.id, 'n1-2');
  assert.equal(second.dataDirectory, join('data', 'n1', 'worker-2'));
  assert.equal((await settingsFor({ id: 'n2', config: path })).workerCount, 1);

  await assert.rejects(
    settingsFor({ id: 'n1', config: path, workers: 'auto' }),
    /--workers auto \(4 on this machine\) does not match .* n1 in .*workers\.json \(2\)\. .* set "workers": 4 for n1/,
  );
  await assert.rejects(settingsFor({ id: 'n2', config: path, workers: 3 }), /set "workers": 3 for n2/);
  await assert.rejects(settingsFor({ id: 'n1-2', config: path }), /n1-2 is a worker of n1.*serve --id n1/);
  await assert.rejects(settingsFor({ config: path }), /use --id .*\(n1, n2\)/);
});

test('TLS files come from the nodes file, with the id filled in, or from the command line', async () => {
  const path = join(folder, 'tls.json');
  const peerTls = { ca: 'ca.crt', cert: 'certs/{id}.crt', key: '/etc/{id}/{id}.key', mode: 'optional' };
  const nodes = [{ ...three.nodes[0], workers: 2, peerAddr: '127.0.0.1:9201' }, ...three.nodes.slice(1)];
  await writeFile(path, JSON.stringify({ ...three, nodes, peerTls }));
  const { peerTls: ofN2 } = await settingsFor({ id: 'n2', config: path });
  const cert = join(folder, 'certs', 'n2.crt');
  assert.deepEqual(ofN2, {
    ca: join(folder, 'ca.crt'),
    cert,
    key: resolvePath(folder, '/etc/n2/n2.key'),
    mode: 'optional',
  });
  const ofWorker = await settingsFor({ id: 'n1', config: path, worker: 2 });
  assert.equal(ofWorker.config.id, 'n1-2');
  assert.equal(
    ofWorker.peerTls?.key,
    resolvePath(folder, '/etc/n1/n1.key'),
    'workers share the certificate of their node',
  );
  const given = await settingsFor({ id: 'n2', config: path, peerKey: 'keys/{id}.key' });
  assert.deepEqual(given.peerTls, { ...ofN2, key: 'keys/n2.key' });
  const files = { peerCa: 'a', peerCert: 'b', peerKey: 'c' };
  assert.deepEqual((await settingsFor({ id: 'n2', config, ...files })).peerTls, {
    ca: 'a',
    cert: 'b',
    key: 'c',
    mode: 'required',
  });
  assert.equal((await settingsFor({ id: 'n2', config })).peerTls, undefined);
});

test('one or two of the three files for TLS are refused', async () => {
  for (const files of [{ peerCa: 'a' }, { peerCert: 'b', peerKey: 'c' }]) {
    await assert.rejects(
      settingsFor({ id: 'n2', config, ...files }),
      /Give all of --peer-ca, --peer-cert and --peer-key/,
    );
  }
});
