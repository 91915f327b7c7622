/** The service and the Kubernetes manifests in `deploy/`, checked without either. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { test } from 'node:test';

import { DockerfileParser } from 'dockerfile-ast';
import { parseAllDocuments } from 'yaml';
import * as z from 'zod';

import { withoutLinux, withoutProgram } from '../support/skips.ts';
import { readNodesFile } from '../../src/cli/cluster/nodes-file.ts';
import { exitCodes } from '../../src/cli/command-failure.ts';
import { serveCommand } from '../../src/cli/commands/serve.ts';

const repository = path.join(import.meta.dirname, '../..');
const read = (name: string): string => readFileSync(path.join(repository, name), 'utf8');

/** A command line of `serve` as it is written down: with options that there are, for the node and file that are meant. */
function checkServe(words: readonly string[]): void {
  assert.equal(words[0], 'serve');
  const known = serveCommand.options.map(({ long }) => long);
  for (const word of words.filter((each) => each.startsWith('--'))) {
    assert.ok(known.includes(word.replace(/=.*/, '')), word);
  }
}

const service = read('deploy/mini-dynamo.service');

test('the service starts a node as a user without rights, like the image', () => {
  const settings = new Map(
    [...service.matchAll(/^([A-Za-z]+)=(.*)$/gm)].map(([, name = '', value = '']) => [name, value]),
  );
  const [started, ...words] = settings.get('ExecStart')?.split(' ') ?? [];
  assert.equal(started, 'mini-dynamo');
  checkServe(words);
  assert.equal(settings.get('User'), 'mini-dynamo');
  assert.equal(settings.get('CapabilityBoundingSet'), '');
  assert.equal(settings.get('RestartPreventExitStatus'), String(exitCodes.usage));
  const image = DockerfileParser.parse(read('Dockerfile'));
  const [environment] = image.getENVs().map((instruction) => instruction.getArgumentsContent());
  assert.equal(settings.get('Environment'), environment);
});

test(
  'systemd knows every setting of the service, and counts it as well protected',
  { skip: withoutLinux || withoutProgram('systemd-analyze') },
  () => {
    const folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-service-'));
    try {
      const file = path.join(folder, 'mini-dynamo.service');
      // It looks for the program, too.
      writeFileSync(file, service.replace('ExecStart=mini-dynamo', `ExecStart=${process.execPath}`));
      const calls = [
        ['verify', '--man=no', '--recursive-errors=no', file],
        // In tenths; 100 is a service without any protection.
        ['security', '--offline=yes', '--threshold=20', file],
      ];
      for (const call of calls) {
        const { status, stdout, stderr } = spawnSync('systemd-analyze', call, { encoding: 'utf8' });
        assert.equal(status, 0, `${call[0]}: ${stdout}${stderr}`);
      }
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  },
);

const labels = z.strictObject({ 'app.kubernetes.io/name': z.literal('mini-dynamo') });
const selector = z.strictObject({ matchLabels: labels });
const named = z.strictObject({ name: z.string(), labels: labels.optional() });
const tcpProbe = z.strictObject({
  tcpSocket: z.strictObject({ port: z.literal('node') }),
  periodSeconds: z.int(),
  timeoutSeconds: z.int().optional(),
  failureThreshold: z.int(),
});

const container = z.strictObject({
  name: z.literal('mini-dynamo'),
  image: z.string(),
  args: z.array(z.string()),
  env: z.tuple([
    z.strictObject({
      name: z.literal('POD_NAME'),
      valueFrom: z.strictObject({ fieldRef: z.strictObject({ fieldPath: z.literal('metadata.name') }) }),
    }),
  ]),
  ports: z.tuple([z.strictObject({ name: z.literal('node'), containerPort: z.literal(9001) })]),
  securityContext: z.strictObject({
    allowPrivilegeEscalation: z.literal(false),
    readOnlyRootFilesystem: z.literal(true),
    capabilities: z.strictObject({ drop: z.tuple([z.literal('ALL')]) }),
  }),
  // `/health` would restart a node with a full disk again and again.
  livenessProbe: tcpProbe,
  startupProbe: tcpProbe,
  readinessProbe: z.strictObject({
    httpGet: z.strictObject({ path: z.literal('/ready'), port: z.literal('node') }),
    periodSeconds: z.int(),
    timeoutSeconds: z.int(),
  }),
  lifecycle: z.strictObject({
    preStop: z.strictObject({ exec: z.strictObject({ command: z.array(z.string()) }) }),
  }),
  resources: z.object({}),
  volumeMounts: z.array(
    z.strictObject({ name: z.string(), mountPath: z.string(), readOnly: z.boolean().optional() }),
  ),
});

const statefulSet = z.strictObject({
  serviceName: z.literal('mini-dynamo'),
  replicas: z.int(),
  podManagementPolicy: z.literal('Parallel'),
  updateStrategy: z.strictObject({ type: z.literal('RollingUpdate') }),
  selector,
  template: z.strictObject({
    metadata: z.strictObject({ labels }),
    spec: z.strictObject({
      terminationGracePeriodSeconds: z.int(),
      automountServiceAccountToken: z.literal(false),
      enableServiceLinks: z.literal(false),
      securityContext: z.strictObject({
        runAsNonRoot: z.literal(true),
        // The user `node` of the image.
        runAsUser: z.literal(1000),
        runAsGroup: z.literal(1000),
        fsGroup: z.literal(1000),
        fsGroupChangePolicy: z.literal('OnRootMismatch'),
        seccompProfile: z.strictObject({ type: z.literal('RuntimeDefault') }),
      }),
      affinity: z.strictObject({
        podAntiAffinity: z.strictObject({
          requiredDuringSchedulingIgnoredDuringExecution: z.tuple([
            z.strictObject({ topologyKey: z.literal('kubernetes.io/hostname'), labelSelector: selector }),
          ]),
        }),
      }),
      containers: z.tuple([container]),
      volumes: z.tuple([
        z.strictObject({
          name: z.literal('config'),
          configMap: z.strictObject({ name: z.literal('mini-dynamo') }),
        }),
      ]),
    }),
  }),
  volumeClaimTemplates: z.tuple([
    z.strictObject({ metadata: z.strictObject({ name: z.literal('data') }), spec: z.object({}) }),
  ]),
});

const port = z.strictObject({ name: z.string(), port: z.literal(9001) });
/** A field that is misspelt is refused here, as Kubernetes would ignore it. */
const manifests = z.tuple([
  z.strictObject({
    apiVersion: z.literal('v1'),
    kind: z.literal('ConfigMap'),
    metadata: named,
    data: z.strictObject({ 'nodes.json': z.string() }),
  }),
  z.strictObject({
    apiVersion: z.literal('v1'),
    kind: z.literal('Service'),
    metadata: named,
    spec: z.strictObject({
      clusterIP: z.literal('None'),
      publishNotReadyAddresses: z.literal(true),
      selector: labels,
      ports: z.tuple([port]),
    }),
  }),
  z.strictObject({
    apiVersion: z.literal('v1'),
    kind: z.literal('Service'),
    metadata: named,
    spec: z.strictObject({ selector: labels, ports: z.tuple([port]) }),
  }),
  z.strictObject({
    apiVersion: z.literal('policy/v1'),
    kind: z.literal('PodDisruptionBudget'),
    metadata: named,
    spec: z.strictObject({ maxUnavailable: z.literal(1), selector }),
  }),
  z.strictObject({
    apiVersion: z.literal('apps/v1'),
    kind: z.literal('StatefulSet'),
    metadata: named,
    spec: statefulSet,
  }),
]);

test('the pods of Kubernetes are the nodes of their file, and find each other before they are ready', async () => {
  const documents = parseAllDocuments(read('deploy/kubernetes.yaml'));
  for (const { errors } of documents) assert.deepEqual(errors, []);
  const [config, peers, , , { metadata, spec }] = manifests.parse(
    documents.map((each) => each.toJS() as unknown),
  );
  const folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-nodes-'));
  try {
    const file = path.join(folder, 'nodes.json');
    writeFileSync(file, config.data['nodes.json']);
    const { nodes, warnings } = await readNodesFile(file);
    assert.deepEqual(warnings, []);
    const pods = Array.from({ length: spec.replicas }, (_, index) => `${metadata.name}-${index}`);
    assert.deepEqual(
      nodes.map(({ id, address }) => [id, address.host, address.port]),
      pods.map((pod) => [pod, `${pod}.${peers.metadata.name}`, 9001]),
    );
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
  const { args, volumeMounts } = spec.template.spec.containers[0];
  checkServe(args);
  assert.ok(args.includes('--id=$(POD_NAME)') && args.includes('--config=/etc/mini-dynamo/nodes.json'));
  assert.deepEqual(
    volumeMounts.map(({ name, mountPath }) => [name, mountPath]),
    [
      ['data', '/data'],
      ['config', '/etc/mini-dynamo'],
    ],
  );
});

test('the first rollout has the right image from the start, as a change of it would wait for one node alone', () => {
  const [command = '', create] = /^sed .*$/m.exec(read('docs/deployment.md'))?.[0].split(' | ') ?? [];
  assert.equal(create, 'kubectl create --filename -');
  const { stdout } = spawnSync('sh', ['-c', command], { cwd: repository, encoding: 'utf8' });
  const images = [...stdout.matchAll(/^ *image: (.*)$/gm)].map(([, image]) => image);
  assert.deepEqual(images, ['registry.example.org/mini-dynamo']);
  assert.equal(stdout.replace('registry.example.org/', ''), read('deploy/kubernetes.yaml'));
});
