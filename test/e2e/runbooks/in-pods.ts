/**
 * Runs the commands in docs/operations/kubernetes.md, with one emulated machine per pod. This file acts as the kubelet: for each container
 * in the rendered Helm chart, it sets up the volumes, environment variables and user, and starts the command.
 */

import assert from 'node:assert/strict';
import {
  chownSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs';

import { DockerfileParser } from 'dockerfile-ast';
import { parse } from 'yaml';

import { shellQuote } from '../../../src/program/command-line.ts';
import { findManifest, render, type Pod } from '../../deploy/chart.ts';
import { Application } from './application.ts';
import { admin, Machines } from './machines.ts';
import { readCodeBlocks, eventually, planAndApply } from './manual.ts';

const pods = Array.from({ length: 5 }, (_, ordinal) => `mini-dynamo-${ordinal}`);
const founders = pods.slice(0, 3);
const job = 'backup-job';
const ofRepository = (path: string): string =>
  readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');

export class PodRunbook {
  readonly machines = new Machines([...pods, job], 'mini-dynamo');
  readonly #app = new Application(this.machines);
  readonly #packageFile: string;
  #rendered = '';
  /** The number of pods started so far. */
  #started = 0;

  constructor(packageFile: string) {
    this.#packageFile = packageFile;
  }

  readonly stages: Readonly<Record<string, () => Promise<void>>> = {
    install: () => this.#install(),
    'from three pods to five': () => this.#grow(),
    'two of five pods down': () => this.#loseTwo(),
    'backup and restore': () => this.#backUp(),
    'from five pods to three': () => this.#shrink(),
  };

  async #install(): Promise<void> {
    const [, install = ''] = readCodeBlocks('operations/kubernetes.md', 'Install', 2);
    for (const id of [admin, ...pods, job]) {
      copyFileSync(this.#packageFile, this.machines.pathOn(id, '/root/mini-dynamo.tgz'));
      // The Docker image installs the package in /app.
      await this.machines.run(
        id,
        'npm install --global mini-dynamo.tgz; ln -s /usr/local/lib/node_modules/mini-dynamo /app',
      );
    }
    await this.#type(install);
    await this.#rollOut();
    await eventually(() => this.#app.write('mini-dynamo-0'));
    await this.#app.check(founders);
  }

  async #grow(): Promise<void> {
    const [scale = '', plan = '', apply = ''] = readCodeBlocks(
      'operations/kubernetes.md',
      'From three pods to five',
      3,
    );
    await this.#app.writingDuring(founders, async () => {
      await this.#type(scale);
      await this.#rollOut();
      await planAndApply(this.#type, { plan, apply, isDone: () => this.#app.hasOwners(pods) });
    });
    await this.#app.check(pods);
  }

  async #loseTwo(): Promise<void> {
    const { path = '' } = this.#pod.containers[0].readinessProbe?.httpGet ?? {};
    const lost = ['mini-dynamo-2', 'mini-dynamo-4'];
    for (const id of lost) this.machines.setLink(id, 'down');
    for (const id of pods.filter((pod) => !lost.includes(pod))) {
      await eventually(async () => {
        assert.equal((await this.#app.ask(id, '/ready')).status, 503);
        assert.equal((await this.#app.ask(id, path)).status, 200);
      });
    }
    for (const id of lost) this.machines.setLink(id, 'up');
    await this.#app.check(pods);
  }

  async #backUp(): Promise<void> {
    const { spec: pod } = findManifest(this.#rendered, 'CronJob').spec.jobTemplate.spec.template;
    this.#prepare(job, pod);
    await eventually(async () => {
      assert.match(await this.machines.run(job, commandOf(job, pod)), /is a backup of the whole cluster/);
    });
    const [key = ''] = this.#app.acknowledged;
    await eventually(async () =>
      assert.equal((await this.#app.ask('mini-dynamo-0', `/kv/${key}`, { value: 'mistake' })).status, 204),
    );
    const { args } = parse(/^args: .*$/m.exec(ofRepository('docs/operations/kubernetes.md'))?.[0] ?? '') as {
      args: string[];
    };
    await eventually(() =>
      this.machines.run(job, commandOf(job, { ...pod, containers: [{ ...pod.containers[0], args }] })),
    );
    assert.equal(await this.#app.read('mini-dynamo-4', key), key);
  }

  async #shrink(): Promise<void> {
    const [plan = '', apply = '', scale = ''] = readCodeBlocks(
      'operations/kubernetes.md',
      'From five pods to three',
      3,
    );
    const preStop = this.#pod.containers[0].lifecycle?.preStop.exec.command ?? [];
    await this.#app.writingDuring(founders, async () => {
      await planAndApply(this.#type, { plan, apply, isDone: () => this.#app.hasOwners(founders) });
      for (const id of pods.slice(3)) {
        await eventually(() =>
          Promise.resolve(assert.ok(existsSync(this.machines.pathOn(id, '/run/exited')))),
        );
        await this.machines.run(id, inContainer(preStop));
      }
      await this.#type(scale);
    });
    await this.#app.check(founders);
    // The preStop hook returns once the node is safe to stop.
    await this.machines.run('mini-dynamo-2', inContainer(preStop));
  }

  readonly #type = (block: string): Promise<string> => this.machines.run(admin, block);

  get #pod(): Pod {
    return findManifest(this.#rendered, 'StatefulSet').spec.template.spec;
  }

  /** Renders the chart with the `--set` values of all `helm` calls so far, starts the new pods, and waits until they are ready. */
  async #rollOut(): Promise<void> {
    this.#rendered = render(
      this.machines
        .read(admin, '/root/helm-calls')
        .match(/--set \S+/g)
        ?.flatMap((set) => set.split(' ')),
    );
    const { replicas } = findManifest(this.#rendered, 'StatefulSet').spec;
    const pod = this.#pod;
    const added = pods.slice(this.#started, replicas);
    this.#started = replicas;
    for (const id of added) {
      this.#prepare(id, pod);
      // A container that fails is restarted, such as one that could not join yet.
      const supervised = `until ${commandOf(id, pod)}; do sleep 1; done; touch /run/exited`;
      await this.machines.run(id, `(${supervised}) > /var/log/journal 2>&1 < /dev/null &`);
    }
    const { scheme = '', path = '' } = pod.containers[0].readinessProbe?.httpGet ?? {};
    for (const id of added) {
      await eventually(() => this.#type(`curl --fail --insecure --silent '${scheme}://${id}:9001${path}'`));
    }
  }

  /** Mounts the volumes, and writes `/run/in-container`, which runs a command as the container would. */
  #prepare(id: string, { containers: [container], volumes, securityContext }: Pod): void {
    const { runAsUser, runAsGroup, fsGroup } = securityContext;
    for (const { name, mountPath } of container.volumeMounts) {
      const folder = this.machines.pathOn(id, mountPath);
      const volume = volumes.find((each) => each.name === name);
      const files = this.#filesOf(volume);
      mkdirSync(folder, { recursive: true });
      if (files === undefined) chownSync(folder, runAsUser, fsGroup);
      for (const [file, text] of Object.entries(files ?? {})) {
        writeFileSync(`${folder}/${file}`, text, { mode: volume?.secret?.defaultMode ?? 0o644 });
        chownSync(`${folder}/${file}`, 0, fsGroup);
      }
    }
    const variables = container.env.map(({ name, value = id, valueFrom: { secretKeyRef: from } = {} }) =>
      shellQuote(`${name}=${from === undefined ? value : this.#secret(from.name, from.key)}`),
    );
    const user = `setpriv --reuid ${runAsUser} --regid ${runAsGroup} --clear-groups`;
    writeFileSync(
      this.machines.pathOn(id, '/run/in-container'),
      `cd /app && exec ${user} env ${variables.join(' ')} "$@"\n`,
    );
  }

  /** The contents of a volume's files, by file name; undefined for a persistent volume. */
  #filesOf(volume: Pod['volumes'][number] | undefined): Readonly<Record<string, string>> | undefined {
    if (volume?.configMap !== undefined) return findManifest(this.#rendered, 'ConfigMap').data;
    if (volume?.secret === undefined) return undefined;
    const { secretName, items } = volume.secret;
    const all = readdirSync(this.machines.pathOn(admin, `/root/secrets/${secretName}`)).map((key) => ({
      key,
      path: key,
    }));
    return Object.fromEntries((items ?? all).map(({ key, path }) => [path, this.#secret(secretName, key)]));
  }

  #secret(name: string, key: string): string {
    return this.machines.read(admin, `/root/secrets/${name}/${key}`);
  }
}

/** The command line of a pod's container. If the container specifies no command, the image's entry point is used. */
function commandOf(id: string, { containers: [{ command, args }] }: Pod): string {
  const entryPoint = DockerfileParser.parse(ofRepository('Dockerfile'))
    .getInstructions()
    .find((each) => each.getKeyword() === 'ENTRYPOINT');
  const words = [...(command ?? (JSON.parse(entryPoint?.getArgumentsContent() ?? '') as string[])), ...args];
  return inContainer(words.map((word) => word.replaceAll('$(POD_NAME)', id)));
}

function inContainer(words: readonly string[]): string {
  return `sh /run/in-container ${words.map((word) => shellQuote(word)).join(' ')}`;
}
