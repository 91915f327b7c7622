/** The Helm chart. `kubernetes/main.ts` runs it on a real cluster. */

import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';

import * as z from 'zod';

import schema from '../../deploy/helm/mini-dynamo/values.schema.json' with { type: 'json' };
import manifest from '../../package.json' with { type: 'json' };
import { parseNodesFile } from '../../src/config/nodes-file.ts';
import { checkShape, fileSchema } from '../../src/config/nodes-schema.ts';
import { userFields } from '../../src/config/users-schema.ts';
import { startCluster } from '../../src/testing/test-cluster.ts';
import { waitTimeoutMs } from '../e2e/wait-timeout.ts';
import { temporaryFolder } from '../support/frontends/stored-node.ts';
import { withoutPosix, withoutProgram } from '../support/skips.ts';
import { chartFolder, allFeatureArgs, findManifest, parseManifests, render, renderExactly } from './chart.ts';

const repository = path.join(import.meta.dirname, '../..');
const read = (name: string): string => readFileSync(path.join(repository, name), 'utf8');
const plain = read('deploy/kubernetes.yaml');
const skip = withoutProgram('helm');
const labelsSchema = z.record(z.string(), z.string());
type Labels = z.infer<typeof labelsSchema>;
const selectorSchema = z.union([
  z.object({ matchLabels: labelsSchema }).transform(({ matchLabels }) => matchLabels),
  labelsSchema,
]);

test('helm lint finds nothing, on a trusted network and with every optional part', { skip }, () => {
  for (const options of [['--set', 'trustedNetwork=true'], allFeatureArgs]) {
    const { status, stdout, stderr } = spawnSync('helm', ['lint', '--strict', chartFolder, ...options], {
      encoding: 'utf8',
    });
    assert.equal(status, 0, stdout + stderr);
  }
});

test('the chart renders only with users and TLS, or on a trusted network', { skip }, () => {
  for (const values of ['replicas=3', 'users.secretName=users', 'tls.secretName=tls', 'trustedNetwork=null'])
    assert.throws(
      () => renderExactly(['--set', values]),
      /always pass `--reuse-values`.*--values .*--set trustedNetwork=true/,
      values,
    );
  assert.throws(() => renderExactly(['--set-string', 'trustedNetwork=false']), /trustedNetwork/);
  assert.doesNotMatch(renderExactly(allFeatureArgs), /TRUSTED_NETWORK/);
  assert.match(render(), /MINI_DYNAMO_TRUSTED_NETWORK, value: 'true'/);
});

test('kubernetes.yaml is the rendered chart, but does not trust its network', { skip }, () => {
  // Versions of Helm differ in empty lines.
  const linesOf = (yaml: string): readonly string[] => yaml.split('\n').filter((line) => line.trim() !== '');
  const closed = render().replace("NETWORK, value: 'true'", "NETWORK, value: 'false'");
  assert.deepEqual(linesOf(plain), linesOf(closed), 'test/README.md has the command that renders it');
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
    const db = cluster.client('n1', { routeToReplicas: false, timeoutMs: waitTimeoutMs });
    const info = await db.command('INFO', 'server');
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

test('an unquoted n in the settings is refused with the advice to quote it', { skip }, async (t) => {
  const file = path.join(await temporaryFolder(t), 'values.yaml');
  writeFileSync(file, 'settings:\n  n: 2\n');
  assert.throws(() => render(['--values', file]), /unquoted n in settings .* quote it/);
});

test(
  'the first rollout already has the right image, since a later change would wait for a lone node',
  { skip: withoutPosix },
  () => {
    const [command = '', create] =
      /^sed .*$/m.exec(read('deploy/helm/mini-dynamo/README.md'))?.[0].split(' | ') ?? [];
    assert.equal(create, 'kubectl create --filename -');
    const { stdout } = spawnSync('sh', ['-c', command], { cwd: repository, encoding: 'utf8' });
    const images = [...stdout.matchAll(/^ *image: (.*)$/gm)].map(([, image]) => image);
    assert.deepEqual(
      images,
      Array.from({ length: 2 }, () => `registry.example.org/mini-dynamo:${manifest.version}`),
    );
    assert.equal(
      stdout.replaceAll(images[0] ?? '', 'mini-dynamo'),
      plain.replace("NETWORK, value: 'false'", "NETWORK, value: 'true'"),
    );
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
  const yaml = execFileSync('helm', ['template', 'shop', chart, '--set', 'trustedNetwork=true'], {
    encoding: 'utf8',
  });
  const image = `image: ghcr.io/shop/mini-dynamo:${manifest.version}`;
  assert.deepEqual(yaml.match(/image: .*/g), [image, image]);
});

test(
  'under a parent chart, fullnameOverride shares no name and no selector with it',
  { skip },
  async (context) => {
    const parent = path.join(await temporaryFolder(context), 'shop');
    execFileSync('helm', ['create', parent]);
    cpSync(chartFolder, path.join(parent, 'charts/mini-dynamo'), { recursive: true });
    const values = allFeatureArgs.map((arg) =>
      arg === '--set' ? arg : arg.replaceAll(/^|(?<=,)/g, 'mini-dynamo.'),
    );
    // In the second case, the pods of both charts have the same app.kubernetes.io/name.
    for (const [release, name] of [
      ['shop', 'store'],
      ['prod', 'shop'],
    ] as const) {
      const args = ['template', release, parent, ...values, '--set', `mini-dynamo.fullnameOverride=${name}`];
      const manifests = parseManifests(execFileSync('helm', args, { encoding: 'utf8' }));
      const names = manifests.map(({ kind, metadata }) => `${kind} ${metadata.name}`);
      assert.equal(new Set(names).size, names.length);
      const labelsOf = (kind: string): Labels =>
        z
          .object({ template: z.object({ metadata: z.object({ labels: labelsSchema }) }) })
          .parse(manifests.find((each) => each.kind === kind)?.['spec']).template.metadata.labels;
      const pods = [labelsOf('Deployment'), labelsOf('StatefulSet')];
      for (const { kind, metadata, spec } of manifests) {
        const { selector, podSelector } = z.looseObject({}).parse(spec ?? {});
        if ((selector ?? podSelector) === undefined || kind === 'ServiceMonitor') continue;
        const labels = selectorSchema.parse(selector ?? podSelector);
        const matches = pods.map((pod) => Object.entries(labels).every(([key, value]) => pod[key] === value));
        const isStore = metadata.name.startsWith(name);
        assert.deepEqual(matches, [!isStore, isStore], `${kind} ${metadata.name}`);
      }
    }
  },
);

test('fullnameOverride replaces the name of the release everywhere', { skip }, () => {
  const overridden = render([...allFeatureArgs, '--set', 'fullnameOverride=store'], 'shop.prod');
  const named = render(allFeatureArgs, 'store');
  assert.equal(overridden.replaceAll(/,?\s+app\.kubernetes\.io\/part-of: mini-dynamo/g, ''), named);
  assert.equal(render([...allFeatureArgs, '--set', 'fullnameOverride=store'], 'store'), named);
  assert.throws(() => render([], 'shop.prod'), /must not contain a dot: set fullnameOverride/);
  assert.throws(() => render([], 's'.repeat(46)), /at most 45 characters/);
  assert.throws(() => render(['--set', 'fullnameOverride=Store']), /fullnameOverride/);
});

test(
  'values of an earlier release, which lack the name and the security contexts, render the same',
  { skip },
  () => {
    assert.equal(
      render(['--set', 'fullnameOverride=null,podSecurityContext=null,securityContext=null']),
      render(),
    );
  },
);

test('fields of the security contexts are replaced or removed, in nodes and backups alike', { skip }, () => {
  const values =
    'podSecurityContext.runAsUser=,podSecurityContext.runAsGroup=0,podSecurityContext.fsGroup=,securityContext.readOnlyRootFilesystem=false';
  const contexts = parseManifests(render(['--set', values])).flatMap((each) => {
    const found: unknown[] = [];
    JSON.stringify(each, (key, value: unknown) =>
      key === 'securityContext' ? void found.push(value) : value,
    );
    return found;
  });
  const pod = {
    runAsNonRoot: true,
    runAsGroup: 0,
    fsGroupChangePolicy: 'OnRootMismatch',
    seccompProfile: { type: 'RuntimeDefault' },
  };
  const container = {
    allowPrivilegeEscalation: false,
    readOnlyRootFilesystem: false,
    capabilities: { drop: ['ALL'] },
  };
  assert.deepEqual(contexts, [pod, container, pod, container]);
});

test("the chart's schema has the fields, choices and limits of the nodes file", () => {
  interface Field {
    readonly properties?: Readonly<Record<string, Field>>;
    readonly enum?: unknown;
    readonly maximum?: number;
    readonly $ref?: string;
  }
  const summarise = ({ properties, enum: choices, maximum, $ref }: Field): unknown => {
    if ($ref === '#/definitions/milliseconds') return summarise(schema.definitions.milliseconds);
    if (properties === undefined) return choices ?? maximum;
    return Object.fromEntries(Object.entries(properties).map(([name, field]) => [name, summarise(field)]));
  };
  const { settings } = schema.definitions;
  assert.deepEqual(
    summarise(settings as Field),
    summarise(z.toJSONSchema(fileSchema, { unrepresentable: 'any' }) as Field),
  );
  const listed = settings.properties.users.additionalProperties.properties;
  assert.deepEqual(
    userFields.filter((name) => !(name in listed)),
    [],
  );
});

test('settings that a node accepts are rendered, also quoted numbers and booleans', { skip }, () => {
  const settings = {
    ...{
      n: '3',
      r: ' 2 ',
      w: '2.000',
      partitions: '0256',
      vnodes: 64,
      valueBytesMax: 67_108_864,
      scrubDays: '0.5',
    },
    ...{
      antiEntropy: 'false',
      hintedHandoff: true,
      redisFlush: 'true',
      durability: 'interval:100',
      nodes: 'ignored',
    },
    timing: { requestTimeoutMs: '2000', awaitRemovedMs: 2_592_000_000, floorMs: '5000.0' },
    groups: ['{}', 'bull:'],
    siblings: ['cart/', { prefix: 'notes/', redis: 'newest' }],
    caches: { 'a:': '2 GB', 'b:': '1.500gib', 'c:': 5_000_000, 'd:': ' 1000000 ' },
    allowedOrigins: ['HTTPS://app.example.org:8443/', 'chrome-extension://abc'],
    tls: { mode: 'optional', clientCertificates: 'false' },
    users: { default: { read: [''], write: ['a*b'] } },
  };
  const yaml = render([
    '--set',
    'tls.secretName=certificates',
    '--set-json',
    `settings=${JSON.stringify(settings)}`,
  ]);
  const { config } = parseNodesFile(findManifest(yaml, 'ConfigMap').data['nodes.json'] ?? '', '');
  assert.deepEqual([config.quorum, config.antiEntropy], [{ n: 3, r: 2, w: 2 }, false]);
});

test('settings that the chart fills in may be left empty, but only if it fills them in', { skip }, () => {
  const secrets = ['--set', 'tls.secretName=certificates,users.secretName=users'];
  const expected = render(secrets);
  for (const settings of [
    { tls: null, peerTls: null, users: null },
    { tls: '', peerTls: '', users: '' },
    { tls: { ca: '', cert: null }, peerTls: {}, users: {} },
  ])
    assert.equal(render([...secrets, '--set-json', `settings=${JSON.stringify(settings)}`]), expected);
  for (const name of ['tls', 'peerTls', 'users'])
    assert.throws(() => render(['--set', `settings.${name}=null`]), new RegExp(`settings.${name} is empty`));
});

test(
  'settings that are misspelt or misread fail in Helm, as they would in a node',
  { skip },
  async (context) => {
    const nodes = [{ id: 'n1', addr: 'localhost:1' }];
    const wrong = {
      ...{
        partitons: 64,
        partitioner: 'redis',
        r: 0,
        w: 'two',
        vnodes: 1.5,
        redisFlush: 'yes',
        clusterName: 7,
      },
      ...{
        valueBytesMax: '2.000',
        durability: 'sometimes',
        scrubDays: 366,
        allowedOrigins: ['*'],
        siblings: ['cart/*'],
      },
      ...{
        timing: { heartbeatMS: 5 },
        caches: { 'a:': '2 Gigs' },
        tls: { mod: 'optional' },
        users: { default: { reads: [] } },
      },
    };
    for (const [name, value] of Object.entries(wrong))
      assert.equal(checkShape({ nodes, [name]: value }).ok, false, name);
    assert.throws(
      () => render(['--set-json', `settings=${JSON.stringify(wrong)}`]),
      ({ stderr }: { readonly stderr: string }) => {
        assert.deepEqual(
          Object.keys(wrong).filter((name) => !new RegExp(`[./' ]${name}\\b`).test(stderr)),
          [],
        );
        return true;
      },
    );
    const file = path.join(await temporaryFolder(context), 'values.yaml');
    for (const [yaml, message] of [
      ['n: 1', /false/],
      ['groups:\n    - bull:', /groups/],
      ['groups: [{}]', /groups/],
      ["timing: { requestTimeoutMs: '2.000' }", /requestTimeoutMs/],
      ["partitions: '1.000'", /partitions/],
    ] as const) {
      writeFileSync(file, `settings:\n  ${yaml}\n`);
      assert.throws(() => render(['--values', file]), message);
    }
  },
);
