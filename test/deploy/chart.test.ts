/** The Helm chart. `test/e2e/runbooks.test.ts` starts what it renders, and `api-server-check.ts` gives that to an API server. */

import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';

import manifest from '../../package.json' with { type: 'json' };
import { parseNodesFile } from '../../src/config/nodes-file.ts';
import { startCluster } from '../../src/testing/test-cluster.ts';
import { waitTimeoutMs } from '../e2e/wait-timeout.ts';
import { temporaryFolder } from '../support/frontends/stored-node.ts';
import { withoutPosix, withoutProgram } from '../support/skips.ts';
import { chartFolder, allFeatureArgs, findManifest, parseManifests, render } from './chart.ts';

const repository = path.join(import.meta.dirname, '../..');
const read = (name: string): string => readFileSync(path.join(repository, name), 'utf8');
const plain = read('deploy/kubernetes.yaml');
const skip = withoutProgram('helm');

test('helm lint finds nothing, with the defaults and with every optional part', { skip }, () => {
  for (const options of [[], allFeatureArgs]) {
    const { status, stdout, stderr } = spawnSync('helm', ['lint', '--strict', chartFolder, ...options], {
      encoding: 'utf8',
    });
    assert.equal(status, 0, stdout + stderr);
  }
});

test('kubernetes.yaml is the rendered chart', { skip }, () => {
  // Versions of Helm differ in empty lines.
  const linesOf = (yaml: string): readonly string[] => yaml.split('\n').filter((line) => line.trim() !== '');
  assert.deepEqual(linesOf(plain), linesOf(render()), 'CONTRIBUTING.md has the command that renders it');
});

test('a pod has a temporary folder, in which a piped import is spooled', () => {
  const { containers, volumes } = findManifest(plain, 'StatefulSet').spec.template.spec;
  const mount = containers[0].volumeMounts.find(({ mountPath }) => mountPath === '/tmp');
  assert.deepEqual(volumes.find(({ name }) => name === mount?.name)?.emptyDir, {});
});

test('the founding pods are the nodes of their file, and find each other before they are ready', () => {
  const { nodes, warnings } = parseNodesFile(
    findManifest(plain, 'ConfigMap').data['nodes.json'] ?? '',
    'nodes.json',
  );
  assert.deepEqual(warnings, []);
  assert.deepEqual(
    nodes.map(({ id, address }) => `${id} ${address.host}:${address.port}`),
    [0, 1, 2].map((ordinal) => `mini-dynamo-${ordinal} mini-dynamo-${ordinal}.mini-dynamo:9001`),
  );
  const specOf = (kind: string, name: string): unknown =>
    parseManifests(plain).find((each) => each.kind === kind && each.metadata.name === name)?.['spec'];
  const selector = { 'app.kubernetes.io/name': 'mini-dynamo' };
  assert.partialDeepStrictEqual(specOf('Service', 'mini-dynamo'), {
    clusterIP: 'None',
    publishNotReadyAddresses: true,
    selector,
  });
  for (const [name, port] of Object.entries({ clients: 9001, redis: 6379, sentinel: 26_379 })) {
    assert.deepEqual(specOf('Service', `mini-dynamo-${name}`), {
      selector,
      ports: [{ name, port, targetPort: 'node' }],
    });
  }
  assert.deepEqual(specOf('PodDisruptionBudget', 'mini-dynamo'), {
    maxUnavailable: 1,
    selector: { matchLabels: selector },
  });
  // Kubernetes refuses to change the first four fields, so they stay as in earlier releases.
  assert.partialDeepStrictEqual(specOf('StatefulSet', 'mini-dynamo'), {
    serviceName: 'mini-dynamo',
    podManagementPolicy: 'Parallel',
    selector: { matchLabels: selector },
    volumeClaimTemplates: [
      { metadata: { name: 'data' }, spec: { resources: { requests: { storage: '10Gi' } } } },
    ],
    replicas: 3,
    template: {
      spec: {
        affinity: {
          podAntiAffinity: {
            requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: 'kubernetes.io/hostname' }],
          },
        },
        topologySpreadConstraints: [{ topologyKey: 'topology.kubernetes.io/zone', maxSkew: 1 }],
        securityContext: { runAsNonRoot: true },
        // `/health` would restart a node with a full disk again and again.
        containers: [
          {
            livenessProbe: { httpGet: { path: '/openapi.json' } },
            securityContext: { readOnlyRootFilesystem: true },
          },
        ],
      },
    },
  });
});

test(
  'the liveness probe passes without peers, and fails for a frozen process',
  { skip: withoutPosix },
  async (t) => {
    const cluster = await startCluster();
    t.after(() => cluster.close());
    const url = cluster.url('n1') + /livenessProbe:\s+httpGet: \{ path: (\S+),/.exec(plain)?.[1];
    const probe = (timeoutMs: number): Promise<Response> =>
      fetch(url, { signal: AbortSignal.timeout(timeoutMs) });
    const info = await cluster.client('n1', { routeToReplicas: false }).command('INFO', 'server');
    const pid = Number(/process_id:(\d+)/.exec(JSON.stringify(info))?.[1]);
    await cluster.kill('n2', 'n3');
    assert.equal((await probe(waitTimeoutMs)).status, 200);
    process.kill(pid, 'SIGSTOP');
    await assert.rejects(probe(500), { name: 'TimeoutError' }).finally(() => process.kill(pid, 'SIGCONT'));
    assert.equal((await probe(waitTimeoutMs)).status, 200);
  },
);

test(
  'more pods change neither the nodes file nor the running pods, and other settings restart them',
  { skip },
  () => {
    const five = render(['--set', 'replicas=5']);
    assert.equal(five.replace('replicas: 5', 'replicas: 3'), render());
    const changed = render(['--set', 'settings.valueBytesMax=20000000']);
    assert.equal(
      parseNodesFile(findManifest(changed, 'ConfigMap').data['nodes.json'] ?? '', '').config.valueBytesMax,
      20_000_000,
    );
    const metadataIn = (yaml: string): unknown => findManifest(yaml, 'StatefulSet').spec.template.metadata;
    assert.notDeepEqual(metadataIn(changed), metadataIn(five));
  },
);

test('optional parts use the secrets, and another release shares no name', { skip }, () => {
  const yaml = render([...allFeatureArgs, '--namespace', 'prod'], 'shop');
  const manifests = parseManifests(yaml);
  assert.ok(manifests.every(({ metadata }) => metadata.name.startsWith('shop')));
  assert.doesNotMatch(yaml, /name: mini-dynamo[ ,]/);
  const { nodes, tls, peerTls, users } = parseNodesFile(
    findManifest(yaml, 'ConfigMap').data['nodes.json'] ?? '',
    '',
  );
  assert.deepEqual(
    [nodes[0]?.address.host, tls?.mode, peerTls?.mode],
    ['shop-0.shop.prod.svc', 'required', 'required'],
  );
  assert.ok(users !== undefined);
  const specOf = (kind: string): unknown => manifests.find((each) => each.kind === kind)?.['spec'];
  const from = [
    { 'app.kubernetes.io/name': 'shop' },
    { 'app.kubernetes.io/name': 'shop-backup' },
    { app: 'shop' },
  ];
  assert.partialDeepStrictEqual(specOf('NetworkPolicy'), {
    ingress: [{ from: from.map((matchLabels) => ({ podSelector: { matchLabels } })) }],
  });
  assert.partialDeepStrictEqual(specOf('ServiceMonitor'), {
    endpoints: [
      { scheme: 'https', authorization: { credentials: { name: 'logins', key: 'monitor.token' } } },
    ],
  });
});

test('values that are misspelt, or would lose founders, are refused', { skip }, () => {
  assert.throws(() => render(['--set', 'replicas=2']), /replicas must not be less than founders/);
  assert.throws(() => render(['--set', 'founders=1']), /founders must not be less than settings\.n/);
  assert.throws(() => render(['--set', 'tls.secretname=certificates']), /secretname/);
});

test(
  'the first rollout already has the right image, since a later change would wait for a lone node',
  { skip: withoutPosix },
  () => {
    const [command = '', create] =
      /^sed .*$/m.exec(read('docs/operations/kubernetes.md'))?.[0].split(' | ') ?? [];
    assert.equal(create, 'kubectl create --filename -');
    const { stdout } = spawnSync('sh', ['-c', command], { cwd: repository, encoding: 'utf8' });
    const images = [...stdout.matchAll(/^ *image: (.*)$/gm)].map(([, image]) => image);
    assert.deepEqual(
      images,
      Array.from({ length: 2 }, () => `registry.example.org/mini-dynamo:${manifest.version}`),
    );
    assert.equal(stdout.replaceAll(images[0] ?? '', 'mini-dynamo'), plain);
  },
);

test(
  'the Sentinel port is in the pods, the service and the network policy, and is off for values without it',
  { skip },
  () => {
    const yaml = render(allFeatureArgs);
    assert.deepEqual(findManifest(yaml, 'StatefulSet').spec.template.spec.containers[0].env.at(-1), {
      name: 'MINI_DYNAMO_SENTINEL_LISTEN',
      value: ':26379',
    });
    for (const part of [
      'name: sentinel, containerPort: 26379',
      'port: 26379, targetPort: sentinel',
      'port: 26379, protocol',
    ]) {
      assert.ok(yaml.includes(part), part);
    }
    // `--reuse-values` brings no defaults for values that the installed chart lacked.
    assert.equal(render(['--set', 'sentinel=null,backup.deadlineSeconds=null']), render());
  },
);

test('the released chart names the released image with its tag', { skip }, async (context) => {
  const folder = await temporaryFolder(context);
  execFileSync(process.execPath, ['scripts/build/pack-helm-chart.mjs', folder, 'ghcr.io/Shop/mini-dynamo'], {
    cwd: repository,
  });
  const chart = path.join(folder, `mini-dynamo-chart-${manifest.version}.tgz`);
  const yaml = execFileSync('helm', ['template', 'shop', chart], { encoding: 'utf8' });
  const image = `image: ghcr.io/shop/mini-dynamo:${manifest.version}`;
  assert.deepEqual(yaml.match(/image: .*/g), [image, image]);
});
