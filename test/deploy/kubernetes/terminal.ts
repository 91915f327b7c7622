/**
 * An operator's terminal, in which the commands of docs/operations/kubernetes.md are typed. It has a private kubeconfig with only the named
 * context, and replaces the page's namespaces with new ones, so that no command reaches anything else.
 */

import { execFile, execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';

import { shellQuote } from '../../../src/program/command-line.ts';
import { repositoryRoot } from '../../e2e/run-command.ts';
import { readCodeBlocks } from '../../e2e/runbooks/manual.ts';

export interface Target {
  readonly context: string;
  readonly image: string;
  readonly previousImage: string;
  /** Replaces the page's image of HAProxy. */
  readonly haproxyImage: string | undefined;
}

/** Longer than a rollout of three pods. */
const commandTimeoutMs = 600_000;

export function readBlocks(heading: string, count: number, language = 'sh'): readonly string[] {
  return readCodeBlocks('operations/kubernetes.md', heading, count, language);
}

export function readChartBlocks(heading: string, count: number): readonly string[] {
  return readCodeBlocks('../deploy/helm/mini-dynamo/README.md', heading, count);
}

export class Terminal {
  readonly target: Target;
  readonly folder = mkdtempSync(join(tmpdir(), 'mini-dynamo-kubernetes-'));
  readonly namespace = `chart-test-${randomBytes(3).toString('hex')}`;
  readonly appNamespace = `${this.namespace}-web`;
  readonly #createdNamespaces: string[] = [];
  readonly #environment = {
    HOME: this.folder,
    KUBECONFIG: join(this.folder, 'kubeconfig'),
    PATH: [join(this.folder, 'bin'), dirname(process.execPath), process.env['PATH']].join(':'),
  };

  constructor(target: Target) {
    this.target = target;
    const config = execFileSync('kubectl', [
      'config',
      'view',
      '--minify',
      '--flatten',
      '--context',
      target.context,
    ]);
    writeFileSync(this.#environment.KUBECONFIG, config, { mode: 0o600 });
    mkdirSync(join(this.folder, 'bin'));
    symlinkSync(join(repositoryRoot, 'bin/mini-dynamo.mjs'), join(this.folder, 'bin/mini-dynamo'));
    symlinkSync(join(repositoryRoot, 'deploy'), join(this.folder, 'deploy'));
  }

  async open(): Promise<void> {
    await this.type('kubectl config set-context --current --namespace store');
    for (const namespace of [this.namespace, this.appNamespace]) {
      await this.type(`kubectl create namespace ${namespace}`);
      this.#createdNamespaces.push(namespace);
      await this.type(`kubectl label namespace ${namespace} pod-security.kubernetes.io/enforce=restricted`);
    }
  }

  async close(): Promise<void> {
    for (const namespace of this.#createdNamespaces)
      await this.type(`kubectl delete namespace ${namespace} --wait=false`);
    rmSync(this.folder, { recursive: true });
  }

  /** Runs commands until one fails, and resolves to their standard output. */
  readonly type = async (block: string, input = ''): Promise<string> => {
    const commands = block
      .replaceAll(/(?<=--(?:namespace|kubernetes) )store\b/g, this.namespace)
      .replaceAll(/(?<=namespace )web\b/g, this.appNamespace)
      .replaceAll(/registry\.example\.org\/mini-dynamo:[\d.]+/g, this.target.image)
      .replaceAll('PREVIOUS_IMAGE', this.target.previousImage);
    const options = { cwd: this.folder, env: this.#environment, timeout: commandTimeoutMs };
    const running = promisify(execFile)('bash', ['-eo', 'pipefail', '-c', commands], options);
    // A command that reads no input may have exited already.
    running.child.stdin?.on('error', () => undefined).end(input);
    return (await running).stdout;
  };

  startInBackground(command: string): ChildProcess {
    return spawn('bash', ['-c', `exec ${command}`], {
      cwd: this.folder,
      env: this.#environment,
      stdio: 'ignore',
    });
  }

  read(objects: string, jsonPath: string): Promise<string> {
    return this.type(`kubectl get ${objects} --output ${shellQuote(`jsonpath={${jsonPath}}`)}`);
  }

  /** Unpacks the chart of a commit, and resolves to its folder. */
  async unpackChart(commit: string): Promise<string> {
    await this.type(
      `mkdir ${commit}; git -C ${shellQuote(repositoryRoot)} archive ${commit} deploy/helm | tar -xC ${commit}`,
    );
    return `./${commit}/deploy/helm/mini-dynamo`;
  }
}
