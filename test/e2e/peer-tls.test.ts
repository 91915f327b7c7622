/** Three real nodes that speak mutual TLS: they lose a node and get it back, and one without a certificate stays outside. */

import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';

import { hasStatus, formatStatus } from '../../src/program/api-client/key-client.ts';
import { logPathOf } from '../../src/server/local-cluster/node-log.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { deployedQueries } from '../docs/deploy-files.ts';
import { eachInParallel, findMissingKeys, numberedKeys } from './load.ts';
import { patientTiming, waitTimeoutMs } from './wait-timeout.ts';
import { repositoryRoot, runCommand } from './run-command.ts';
import { serveArgs, serveNode } from './serve-process.ts';

const fixtures = join(repositoryRoot, 'test', 'fixtures');
const at = (file: string): string => join(fixtures, 'peer-tls', file);
const forClients = (file: string): string => join(fixtures, 'client-tls', file);

interface PeersSaid {
  readonly tls: { readonly mode: string; readonly certificate_expires_ms: number };
  readonly peers: readonly { readonly encrypted: boolean }[];
}

let cluster: TemporaryCluster;
before(async () => {
  cluster = await TemporaryCluster.create({
    nodes: 3,
    settings: {
      timing: patientTiming,
      peerTls: { ca: at('ca.crt'), cert: at('{id}.crt'), key: at('{id}.key') },
      tls: { ca: forClients('ca.crt'), cert: forClients('node.crt'), key: forClients('node.key') },
    },
  });
  await cluster.start();
});
after(() => cluster.remove());

async function putAll(id: string, keys: readonly string[]): Promise<void> {
  await eachInParallel(keys, 16, async (key) => {
    const reply = await cluster.client(id).put(key, `value of ${key}`);
    assert.ok(hasStatus(reply, 204), formatStatus(reply));
  });
}

async function holdsAll(id: string, keys: readonly string[]): Promise<void> {
  assert.equal(
    await findMissingKeys(cluster.client(id), keys),
    0,
    `${id} lacks some of ${keys.length} records`,
  );
}

function logOf(id: string): Promise<string> {
  return readFile(logPathOf(cluster.dataDirectory(id)), 'utf8');
}

test('a write on one node is read on another, and all peer traffic uses TLS', async () => {
  const keys = numberedKeys('encrypted', 100);
  await putAll('n1', keys);
  const large = Buffer.alloc(3_000_000, 'large');
  assert.ok(hasStatus(await cluster.client('n2').put('large', large), 204));
  for (const id of cluster.ids) await holdsAll(id, [...keys, 'large']);
  const reply = await cluster.client('n3').get('large');
  assert.ok(hasStatus(reply, 200) && reply.body.equals(large), formatStatus(reply));

  const { stdout } = await runCommand(['status', '--config', cluster.local.configPath]);
  assert.equal(stdout.match(/^n\d .* 256 +TLS /gm)?.length, 3, stdout);
  const page = await cluster.client('n1').request('GET', '/debug/peers');
  assert.ok(hasStatus(page, 200));
  const said: PeersSaid = JSON.parse(page.body.toString());
  assert.equal(said.tls.mode, 'required');
  assert.ok(said.tls.certificate_expires_ms > Date.UTC(2100, 0));
  assert.deepEqual(
    said.peers.map((peer) => peer.encrypted),
    [true, true],
  );
});

/**
 * Alerts and dashboard find a value for each metric that they ask for, certificates and hints included, and
 * the values show the missing node.
 */
async function servesWhatIsAsked(id: string, missing: string): Promise<void> {
  let text = '';
  const keepsHints = await waitUntil(
    async () => {
      const reply = await cluster.client(id).request('GET', '/metrics');
      text = hasStatus(reply, 200) ? reply.body.toString() : '';
      return text.includes(`\nmini_dynamo_hint_age_seconds{target="${missing}"} `);
    },
    { timeoutMs: waitTimeoutMs },
  );
  assert.ok(keepsHints, text);
  const queries = deployedQueries().join('\n');
  // This cluster has a single region and no memory limit; `metrics-text.test.ts` covers the metrics of those.
  const names =
    queries.match(/\b(?:mini_dynamo|process|nodejs)_(?!region_|memory_limit_|socket_buffer_)\w+/g) ?? [];
  assert.ok(names.length > 20);
  for (const name of names) assert.match(text, new RegExp(`^${name}[ {]`, 'm'));
  for (const label of queries.match(/\b(?:le|outcome)="[^"]+"/g) ?? [])
    assert.ok(text.includes(label), label);
  assert.match(text, /^mini_dynamo_members 3$/m);
  assert.match(text, /^mini_dynamo_peers_up 1$/m);
  assert.match(text, /^mini_dynamo_request_duration_seconds_count\{operation="write",outcome="ok"\} [1-9]/m);
  assert.match(text, /^mini_dynamo_log_commit_duration_seconds_count [1-9]/m);
  assert.match(text, /^mini_dynamo_connections [1-9]/m);
}

test('a node that was killed receives the writes that it missed', async () => {
  await cluster.kill('n2');
  const keys = numberedKeys('missed', 100);
  await putAll('n3', keys);
  await servesWhatIsAsked('n3', 'n2');
  await cluster.start('n2');
  await holdsAll('n2', keys);
});

test('a node without TLS is refused, and both ends say why', async () => {
  await cluster.stop('n2');
  const { peerTls, ...plain } = JSON.parse(await readFile(cluster.local.configPath, 'utf8'));
  assert.ok(peerTls !== undefined);
  const path = join(cluster.folder, 'plain.json');
  await writeFile(path, JSON.stringify(plain));
  // The later --config wins.
  const n2 = await serveNode(cluster, 'n2', '--config', path);
  // n2 dials n3 and is dialled by n1.
  const areTold = await waitUntil(
    async () =>
      /peer\.refused .*TLS_REQUIRED: n3 requires TLS between peers/.test(await logOf('n3')) &&
      /peer\.unreachable .*the other end does not speak TLS/.test(await logOf('n1')),
    { timeoutMs: waitTimeoutMs },
  );
  assert.deepEqual(await cluster.client('n2').fetchLivePeers(), []);
  const metrics = await cluster.client('n3').request('GET', '/metrics');
  assert.ok(hasStatus(metrics, 200));
  assert.match(metrics.body.toString(), /^mini_dynamo_events_total\{event="peers\.refused"\} [1-9]/m);
  const { stderr } = await n2.end('SIGTERM');
  assert.ok(areTold, `${await logOf('n1')}\n${await logOf('n3')}`);
  assert.match(stderr, /peer\.refused-us .*TLS_REQUIRED/);
});

test('files that peers would refuse are refused at the start, with all that is wrong with them', async () => {
  const serve = serveArgs(cluster, 'n1', 'unused');
  const options = ['--peer-cert', at('n1-expired.crt'), '--peer-ca', at('other-ca.crt')];
  const { code, stderr } = await runCommand([...serve, ...options]);
  assert.equal(code, 2, stderr);
  assert.match(stderr, /n1-expired\.crt expired on .*: renew it/);
  assert.match(stderr, /n1\.key does not belong to the certificate/);
  assert.match(stderr, /n1-expired\.crt was signed by CN=mini-dynamo test ca, which is not in the ca file/);
});
