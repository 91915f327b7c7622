/** The values that change the nodes' pods, and the pods' `preStop` hook. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { runInNewContext } from 'node:vm';

import { withoutProgram } from '../support/skips.ts';
import { findManifest, parseManifests, render } from './chart.ts';

const skip = withoutProgram('helm');
const plain = readFileSync(new URL('../../deploy/kubernetes.yaml', import.meta.url), 'utf8');
const required = 'requiredDuringSchedulingIgnoredDuringExecution';

test(
  "the values for pods add to the chart's own, and may be missing as after --reuse-values",
  { skip },
  () => {
    const values = {
      affinity: {
        nodeAffinity: { [required]: {} },
        podAntiAffinity: { [required]: [{ topologyKey: 'rack' }] },
      },
      priorityClassName: 'high',
      podAnnotations: { note: 'a: "b"\n', scrape: true },
      podLabels: { build: 20_270_102 },
      extraEnv: [{ name: 'TZ', value: 'UTC' }],
      shareMachines: false,
    };
    const yaml = render(
      Object.entries(values).flatMap(([name, value]) => ['--set-json', `${name}=${JSON.stringify(value)}`]),
    );
    assert.partialDeepStrictEqual(parseManifests(yaml).find(({ kind }) => kind === 'StatefulSet')?.['spec'], {
      template: {
        metadata: {
          labels: { 'app.kubernetes.io/name': 'mini-dynamo', build: '20270102' },
          annotations: {
            ...values.podAnnotations,
            scrape: 'true',
            'nodes-file': findManifest(yaml, 'ConfigMap').data['nodes.json'],
          },
        },
        spec: {
          priorityClassName: 'high',
          affinity: {
            ...values.affinity,
            podAntiAffinity: {
              [required]: [{ topologyKey: 'rack' }, { topologyKey: 'kubernetes.io/hostname' }],
            },
          },
          containers: [{ env: [{ name: 'POD_NAME' }, ...values.extraEnv] }],
        },
      },
    });
    assert.equal(render(Object.keys(values).flatMap((name) => ['--set', `${name}=null`])), render());
    assert.doesNotMatch(render(['--set', 'shareMachines=true']), /podAntiAffinity/);
    assert.throws(
      () => render(['--set-json', 'podLabels={"app.kubernetes.io/name":"x"}']),
      /podLabels must not set/,
    );
  },
);

/** The requests of the nodes' container and of the backup job's. */
function renderRequests(options: readonly string[]): readonly unknown[] {
  const yaml = render(options);
  const pods = [findManifest(yaml, 'StatefulSet'), findManifest(yaml, 'CronJob').spec.jobTemplate];
  return pods.map(({ spec }) => spec.template.spec.containers[0].resources.requests);
}

test('a default request is lowered to the limit, in every notation of a quantity', { skip }, () => {
  const lower = ['768Mi', '0.75Gi', '.5Gi', '1G', '786432Ki', '900000k', '1e9', '8E+8', '805306368000m', 8e8];
  for (const memory of [...lower, '1024Mi', '1.1G', '2e9', '1Ti', '1E', 2 ** 31]) {
    const [requests] = renderRequests(['--set-json', `resources.limits.memory=${JSON.stringify(memory)}`]);
    assert.deepEqual(requests, { cpu: '500m', memory: lower.includes(memory) ? memory : '1Gi' });
  }
  const limits =
    'resources.limits.cpu=0.25,backup.resources.limits.cpu=50m,backup.resources.limits.memory=200000000';
  assert.deepEqual(renderRequests(['--set', limits]), [
    { cpu: '0.25', memory: '1Gi' },
    { cpu: '50m', memory: 200_000_000 },
  ]);
});

test("a user's own request is kept, and limits and requests may be missing", { skip }, () => {
  for (const [values, requests] of [
    ['resources.requests.memory=4Gi', { cpu: '500m', memory: '4Gi' }],
    ['resources.limits=null', { cpu: '500m', memory: '1Gi' }],
    ['resources.requests=null,resources.limits.memory=768Mi', undefined],
    ['resources=null', undefined],
  ] as const)
    assert.deepEqual(renderRequests(['--set', values])[0], requests, values);
});

/** Runs one attempt of the hook, for a node that cannot be spared. `errors` are those of DNS for the API server and for the Service. */
function endsWait(
  possible: boolean,
  errors: { readonly api?: string; readonly service?: string },
): Promise<boolean> {
  const hook = findManifest(
    plain,
    'StatefulSet',
  ).spec.template.spec.containers[0].lifecycle?.preStop.exec.command.at(-1);
  const request = {
    on: (event: string, listener: (reply: object) => void): unknown => {
      if (event === 'response') listener({ statusCode: 503 });
      return request;
    },
  };
  const modules = {
    get: () => request,
    json: () => ({ possible }),
    lookup: async (name: string) => {
      const code = name.startsWith('kubernetes.') ? errors.api : errors.service;
      if (code !== undefined) throw Object.assign(new Error(code), { code });
    },
  };
  return new Promise((resolve) => {
    runInNewContext(hook?.split("'")[1] ?? '', {
      require: () => modules,
      process: { exit: (code: number) => resolve(code === 0) },
    });
  });
}

test('a pod stops waiting for its peers after an uninstall, but not during a DNS outage', async () => {
  assert.equal(await endsWait(true, { service: 'ENOTFOUND' }), true);
  assert.equal(await endsWait(false, {}), true);
  for (const errors of [
    {},
    { service: 'EAI_AGAIN' },
    { api: 'EAI_AGAIN', service: 'ENOTFOUND' },
    { api: 'ENOTFOUND', service: 'ENOTFOUND' },
  ])
    assert.equal(await endsWait(true, errors), false, JSON.stringify(errors));
});
