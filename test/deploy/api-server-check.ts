/**
 * Validates the Helm chart against a real `kube-apiserver` and etcd, both listening only on loopback. The nightly workflow runs this.
 *
 *   node test/deploy/api-server-check.ts
 *
 * The server uses strict field validation, and checks pods against the "restricted" Pod Security Standard. There is no kubelet, so no pods
 * start. The ServiceMonitor's fields are not validated, because its CRD here has no schema.
 */

import assert from 'node:assert/strict';
import { execFile, execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { requestNode } from '../../src/program/api-client/node-client.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { createCa, issueCertificate } from '../../src/cli/init/certificate-authority.ts';
import { readCodeBlocks, eventually } from '../e2e/runbooks/manual.ts';
import { chartFolder, allFeatureArgs, findManifest, parseManifests, render } from './chart.ts';

const host = '127.0.0.1';
const folder = mkdtempSync(join(tmpdir(), 'mini-dynamo-api-server-'));
const [etcdPort = 0, etcdPeerPort = 0, port = 0] = await findFreePorts(3);
const token = randomUUID();
const servers: ChildProcess[] = [];

try {
  await startServers();
  await checkPlainManifests();
  await checkRelease();
  await checkWaiting();
  await checkUpgrade();
  console.log(
    `${execFileSync('kube-apiserver', ['--version'], { encoding: 'utf8' }).trim()} accepts the chart.`,
  );
} catch (error) {
  console.error(readFileSync(join(folder, 'log'), 'utf8').slice(-2_000));
  throw error;
} finally {
  for (const server of servers) if (server.kill('SIGKILL')) await once(server, 'close');
  rmSync(folder, { recursive: true });
}

async function startServers(): Promise<void> {
  const log = openSync(join(folder, 'log'), 'a');
  const authority = await createCa('kubernetes');
  const { cert, key } = await issueCertificate(authority, 'api-server', [host]);
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const config = {
    apiVersion: 'v1',
    kind: 'Config',
    'current-context': 'check',
    clusters: [
      { name: 'check', cluster: { server: `https://${host}:${port}`, 'certificate-authority': 'ca.crt' } },
    ],
    users: [{ name: 'check', user: { token } }],
    contexts: [{ name: 'check', context: { cluster: 'check', user: 'check' } }],
  };
  const files = {
    'ca.crt': authority.cert,
    cert,
    key,
    accounts: privateKey.export({ type: 'sec1', format: 'pem' }),
    tokens: `${token},check,check,system:masters\n`,
    config: JSON.stringify(config),
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text, { mode: 0o600 });
  const [etcd, peer] = [`http://${host}:${etcdPort}`, `http://${host}:${etcdPeerPort}`];
  const commands = [
    `etcd --data-dir=etcd --listen-client-urls=${etcd} --advertise-client-urls=${etcd} --listen-peer-urls=${peer}`,
    `kube-apiserver --bind-address=${host} --advertise-address=${host} --secure-port=${port} --etcd-servers=${etcd}` +
      ' --endpoint-reconciler-type=none --tls-cert-file=cert --tls-private-key-file=key --token-auth-file=tokens' +
      ' --authorization-mode=RBAC --service-cluster-ip-range=10.96.0.0/24 --service-account-issuer=check' +
      ' --service-account-key-file=accounts --service-account-signing-key-file=accounts' +
      // No controller is running to create each namespace's default service account.
      ' --disable-admission-plugins=ServiceAccount',
  ];
  for (const [program = '', ...words] of commands.map((command) => command.split(' '))) {
    const server = spawn(program, words, { cwd: folder, stdio: ['ignore', log, log] });
    await once(server, 'spawn');
    servers.push(server);
  }
  await eventually(() => send('GET', '/readyz'));
}

/** Submits `kubernetes.yaml` as `kubectl create` would. First submits a misspelt field, to confirm that validation is strict. */
async function checkPlainManifests(): Promise<void> {
  const yaml = readFileSync(join(chartFolder, '../../kubernetes.yaml'), 'utf8');
  await createNamespace('plain');
  await assert.rejects(createAll('plain', yaml.replace('maxUnavailable', 'maxUnavailible')), /unknown field/);
  await createAll('plain', yaml);
}

/** Checks the chart with every optional feature enabled, then installs, upgrades and uninstalls a release. */
async function checkRelease(): Promise<void> {
  const group = 'monitoring.coreos.com';
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
  await send('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
    metadata: { name: `servicemonitors.${group}` },
    spec: {
      group,
      scope: 'Namespaced',
      names: { kind: 'ServiceMonitor', plural: 'servicemonitors' },
      versions: [{ name: 'v1', served: true, storage: true, schema }],
    },
  });
  await eventually(() => send('GET', `/apis/${group}/v1/servicemonitors`));
  await createNamespace('everything');
  await createAll('everything', render(allFeatureArgs));

  await createNamespace('release');
  const helm = helmIn('release');
  await helm('install', 'shop', chartFolder, ...allFeatureArgs);
  for (const replicas of [3, 5, 3]) {
    await helm('upgrade', 'shop', chartFolder, '--reuse-values', '--set', `replicas=${replicas}`);
    const set = await send('GET', '/apis/apps/v1/namespaces/release/statefulsets/shop');
    assert.equal(findManifest(set, 'StatefulSet').spec.replicas, replicas);
  }
  await helm('uninstall', 'shop');
  const claim = await send('GET', '/api/v1/namespaces/release/persistentvolumeclaims/shop-backup');
  assert.doesNotMatch(claim, /deletionTimestamp/, 'the backups outlive the release');
}

/** `--wait` ends although no pod has mounted the backup claim. Once it is bound, the release takes it over. */
async function checkWaiting(): Promise<void> {
  await createNamespace('waiting');
  const helm = helmIn('waiting');
  const claim = '/api/v1/namespaces/waiting/persistentvolumeclaims/shop-backup';
  const counts = {
    replicas: 3,
    readyReplicas: 3,
    currentReplicas: 3,
    updatedReplicas: 3,
    availableReplicas: 3,
  };
  const status = { ...counts, observedGeneration: 1, currentRevision: 'a', updateRevision: 'a' };
  await Promise.all([
    helm('install', 'shop', chartFolder, '--wait', '--timeout=60s'),
    eventually(() => send('PATCH', '/apis/apps/v1/namespaces/waiting/statefulsets/shop/status', { status })),
  ]);
  const uid = await uidOf(claim);
  await helm('upgrade', 'shop', chartFolder, '--reuse-values', '--wait', '--timeout=60s');
  await send('PATCH', `${claim}/status`, { status: { phase: 'Bound' } });
  await helm('upgrade', 'shop', chartFolder, '--reuse-values');
  assert.match(await helm('get', 'manifest', 'shop'), /kind: PersistentVolumeClaim/);
  await helm('rollback', 'shop', '1');
  await helm('uninstall', 'shop');
  await helm('install', 'shop', chartFolder);
  assert.equal(await uidOf(claim), uid);
}

/** The manual's upgrade from the chart of 0.3.0 keeps the claim, later upgrades keep the image, and a rollback works. */
async function checkUpgrade(): Promise<void> {
  const archive = execFileSync('git', ['archive', 'c19ced35', 'deploy/helm'], {
    cwd: join(chartFolder, '../../..'),
  });
  execFileSync('tar', ['-x'], { cwd: folder, input: archive });
  const [block = ''] = readCodeBlocks('operations/kubernetes.md', 'Upgrade', 1);
  const upgrade = /^helm (.*)/.exec(block)?.[1]?.split(' ').with(2, chartFolder) ?? [];
  for (const phase of ['Pending', 'Bound']) {
    const namespace = phase.toLowerCase();
    await createNamespace(namespace);
    const helm = helmIn(namespace);
    const claim = `/api/v1/namespaces/${namespace}/persistentvolumeclaims/mini-dynamo-backup`;
    const image = async (): Promise<unknown> => {
      const set = await send('GET', `/apis/apps/v1/namespaces/${namespace}/statefulsets/mini-dynamo`);
      return findManifest(set, 'StatefulSet').spec.template.spec.containers[0]['image'];
    };
    await helm('install', 'mini-dynamo', join(folder, 'deploy/helm/mini-dynamo'), '--set', 'image=old:1');
    await send('PATCH', `${claim}/status`, { status: { phase } });
    const uid = await uidOf(claim);
    await helm(...upgrade);
    await helm(
      'upgrade',
      'mini-dynamo',
      chartFolder,
      '--reuse-values',
      '--set',
      'replicas=5,sentinel.enabled=true',
    );
    assert.equal(`image=${String(await image())}`, upgrade.at(-1));
    await helm('rollback', 'mini-dynamo', '1');
    assert.deepEqual([await image(), await uidOf(claim)], ['old:1', uid]);
  }
}

/** Returns a function that runs Helm in a namespace, and resolves to its output. */
function helmIn(namespace: string): (...words: readonly string[]) => Promise<string> {
  const place = ['--kubeconfig', join(folder, 'config'), '--namespace', namespace];
  const env = { ...process.env, HOME: folder };
  return async (...words) => (await promisify(execFile)('helm', [...words, ...place], { env })).stdout;
}

/** The unique id of an object, which must not be marked for deletion. */
async function uidOf(path: string): Promise<unknown> {
  const { metadata } = parseManifests(await send('GET', path))[0] ?? assert.fail(path);
  assert.equal(metadata['deletionTimestamp'], undefined, path);
  return metadata['uid'];
}

async function createNamespace(name: string): Promise<void> {
  await send('POST', '/api/v1/namespaces', {
    metadata: { name, labels: { 'pod-security.kubernetes.io/warn': 'restricted' } },
  });
}

async function createAll(namespace: string, yaml: string): Promise<void> {
  for (const manifest of parseManifests(yaml)) {
    const { apiVersion, kind } = manifest;
    const plural = `${kind.toLowerCase().replace(/y$/, 'ie')}s`;
    const path = `/${apiVersion === 'v1' ? 'api' : 'apis'}/${apiVersion}/namespaces/${namespace}/${plural}`;
    await send('POST', `${path}?fieldValidation=Strict`, manifest);
  }
}

/** Sends a request to the API server and resolves to the response body. Rejects on an error status or a warning. */
async function send(method: string, path: string, body?: unknown): Promise<string> {
  const reply = await requestNode(
    { host, port, tls: { ca: join(folder, 'ca.crt') } },
    {
      method,
      path,
      headers: {
        authorization: `Bearer ${token}`,
        'content-type': `application/${method === 'PATCH' ? 'merge-patch+' : ''}json`,
      },
      ...(body !== undefined && { body: Buffer.from(JSON.stringify(body)) }),
      timeoutMs: 60_000,
    },
  );
  if (reply.kind !== 'answered') throw new Error(`${path}: ${reply.message}`);
  assert.ok(reply.status < 300, `${path}: ${String(reply.body)}`);
  assert.equal(reply.headers.warning, undefined, `${path}: ${reply.headers.warning}`);
  return String(reply.body);
}
