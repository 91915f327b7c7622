/** The life of a release that is installed by the page's three commands. After each stage, the application checks its keys. */

import assert from 'node:assert/strict';

import { findFreePorts } from '../../../src/server/local-cluster/free-ports.ts';
import { planAndApply } from '../../e2e/runbooks/manual.ts';
import { eventually } from '../../support/wait.ts';
import { Application } from './application.ts';
import { readBlocks, readChartBlocks, type Terminal } from './terminal.ts';

export type Stages = Readonly<Record<string, () => Promise<unknown>>>;

const inPod = 'kubectl exec mini-dynamo-0 -- mini-dynamo';
const nodePods = 'pod --selector app.kubernetes.io/name=mini-dynamo';
const evictionGapMsMax = 3_000;

export function planNewRelease(terminal: Terminal): Stages {
  const { type } = terminal;
  const application = new Application(terminal, { isQualified: true });
  const [, install = '', status = ''] = readBlocks('Install', 3);
  const [replaceVolume = '', , resize = ''] = readChartBlocks('Volumes', 3);
  const checked = (stage: (terminal: Terminal) => Promise<unknown>) => async () => {
    await stage(terminal);
    await waitUntilHealthy(terminal);
    return await application.check();
  };
  return {
    install: async () => {
      await type(install);
      assert.match(await eventually(() => type(status)), /^mini-dynamo-2 /m);
      await application.start();
    },
    'evict the pods in turn': async () => {
      for (const { name, gapMs } of await checked(evictInTurn)()) {
        if (gapMs < evictionGapMsMax) continue;
        console.log(`  ${name} misses the bar of ${evictionGapMsMax} ms`);
        process.exitCode = 1;
      }
    },
    'a refused setting': checked(() => tryRefusedSetting(terminal, application)),
    'from three pods to five': checked(async () => {
      const [scale = '', plan = '', apply = ''] = readChartBlocks('From three pods to five', 3);
      await type(scale);
      await planAndApply(type, { plan, apply, isDone: () => hasOwners(terminal, 5) });
    }),
    'from five pods to three': checked(async () => {
      const [plan = '', apply = '', scale = ''] = readChartBlocks('From five pods to three', 3);
      await planAndApply(type, { plan, apply, isDone: () => hasOwners(terminal, 3) });
      await type(scale);
    }),
    'a lost volume': checked(async () => {
      const readVolume = (): Promise<string> => terminal.read('pvc data-mini-dynamo-1', '.spec.volumeName');
      const lost = await readVolume();
      await type(replaceVolume);
      await eventually(async () => assert.ok(![lost, ''].includes(await readVolume())));
    }),
    'back up and restore': checked(backUpAndRestore),
    'renew the certificates, open the console, and rotate the admin': checked(rotateSecrets),
    'change the size of volumes': checked(async () => {
      const pods = await terminal.read(nodePods, '.items[*].metadata.uid');
      await type(`${resize}kubectl rollout status statefulset/mini-dynamo`);
      assert.equal(await terminal.read(nodePods, '.items[*].metadata.uid'), pods);
    }),
    'restart all pods at once': checked(restartAllPods),
    'uninstall, and install again': checked(async () => {
      const claims = await terminal.read('pvc', '.items[*].metadata.uid');
      await uninstall(terminal);
      await type(install.slice(install.indexOf('helm install')));
      assert.equal(await terminal.read('pvc', '.items[*].metadata.uid'), claims);
    }),
    uninstall: () => uninstall(terminal),
  };
}

/** Fails if the pods wait for their grace period of five minutes. */
export async function uninstall({ type }: Terminal): Promise<void> {
  await type(`${readChartBlocks('Uninstall', 1).join('')}kubectl wait --for delete ${nodePods} --timeout 2m`);
}

async function waitUntilHealthy(terminal: Terminal): Promise<void> {
  await eventually(async () => {
    await terminal.type(`kubectl wait --for condition=Ready ${nodePods}`);
    const table = await terminal.type(`${inPod} status`);
    const replicas = Number(await terminal.read('statefulset mini-dynamo', '.spec.replicas'));
    assert.equal(table.match(/^mini-dynamo-\d +\S+ +yes +yes /gm)?.length, replicas, table);
  });
}

async function hasOwners({ type }: Terminal, count: number): Promise<boolean> {
  const { members, changing } = JSON.parse(await type(`${inPod} members --json`)) as {
    members: readonly { owns: number }[];
    changing: boolean;
  };
  return !changing && members.filter(({ owns }) => owns > 0).length === count;
}

/** Evicts each pod as soon as the disruption budget allows, as `kubectl drain` does, but without touching the machines' other pods. */
async function evictInTurn(terminal: Terminal): Promise<void> {
  for (const name of ['mini-dynamo-0', 'mini-dynamo-1', 'mini-dynamo-2']) {
    const readUid = (): Promise<string> => terminal.read(`pod ${name}`, '.metadata.uid');
    const uid = await readUid();
    await terminal.type(
      "kubectl wait pdb/mini-dynamo --for 'jsonpath={.status.disruptionsAllowed}=1' --timeout 3m",
    );
    const eviction = JSON.stringify({ apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } });
    await eventually(() =>
      terminal.type(
        `kubectl create --raw /api/v1/namespaces/${terminal.namespace}/pods/${name}/eviction --filename -`,
        eviction,
      ),
    );
    await eventually(async () => assert.notEqual(await readUid(), uid));
  }
}

async function restartAllPods(terminal: Terminal): Promise<void> {
  const listUids = async (): Promise<string[]> =>
    (await terminal.read(nodePods, '.items[*].metadata.uid')).split(' ');
  const old = await listUids();
  // The wait of kubectl can miss the deletion of a pod that is recreated at once, and then never ends.
  await terminal.type(`kubectl delete ${nodePods} --grace-period 1 --wait=false`);
  await eventually(async () =>
    assert.equal((await listUids()).filter((uid) => !old.includes(uid)).length, old.length),
  );
}

/** While the rollout is stalled, another container restarts. It must come back with its old settings. */
async function tryRefusedSetting({ type }: Terminal, application: Application): Promise<void> {
  await type('helm upgrade mini-dynamo deploy/helm/mini-dynamo --reuse-values --set settings.r=4');
  const exit = (code: number): string =>
    `--for 'jsonpath={.status.containerStatuses[0].lastState.terminated.exitCode}=${code}'`;
  await eventually(() => type(`kubectl wait pod/mini-dynamo-2 ${exit(2)}`));
  await type(
    `kubectl exec mini-dynamo-1 -- sh -c 'kill 1'; kubectl wait pod/mini-dynamo-1 ${exit(0)} --timeout 2m`,
  );
  await application.check();
  await type(readBlocks('Settings', 1).join(''));
}

async function backUpAndRestore({ type }: Terminal): Promise<void> {
  const [backUp = '', copyOut = '', preview = '', release = ''] = readChartBlocks(
    'Backups and monitoring',
    4,
  );
  const putBoth = (value: string): Promise<string> =>
    eventually(() => type(`${inPod} put cart/7 ${value}; ${inPod} put cart/8 ${value}`));
  await putBoth('old');
  await type(backUp);
  await putBoth('new');
  assert.match(await type(`${copyOut}tar -tf backup.tar`), /backup\.json/);
  assert.match(await type(`${preview.trim()} 2>&1`), /1 key would be replaced/);
  await type(preview.replace(' --dry-run', '') + release);
  assert.match(await type(`${inPod} get cart/7; ${inPod} get cart/8`), /^old\s*new\s*$/);
}

async function rotateSecrets(terminal: Terminal): Promise<void> {
  const { type } = terminal;
  const [renew = '', rotate = ''] = readBlocks('Secrets', 2);
  const oldAdmin = (await type('cut -d= -f2- shop/admin.env')).trim();
  await type(renew + rotate);
  const [port = 0] = await findFreePorts(1);
  const forward = terminal.startInBackground(
    readBlocks('Connect', 1).join('').replace('9001', `${port}:9001`),
  );
  try {
    await type('openssl x509 -in shop/mini-dynamo-0/mini-dynamo-0.crt -noout -pubkey > renewed.pub');
    const curl = `curl --silent --show-error --fail --cacert shop/ca.crt --pinnedpubkey renewed.pub https://localhost:${port}`;
    assert.match(
      await eventually(() => type(`${curl}/ui --user "$(cut -d= -f2- shop/admin.env)"`)),
      /<title>mini-dynamo/,
    );
    await assert.rejects(type(`${curl}/cluster --user ${oldAdmin}`), /error: 401/);
  } finally {
    forward.kill();
  }
}
