/** A pod with the page's spec and the page's client, which writes five keys a second by each way, and remembers those acknowledged. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

import { buildSync } from 'esbuild';
import { parse } from 'yaml';

import { eventually } from '../../support/wait.ts';
import { readBlocks, type Terminal } from './terminal.ts';

export interface WriterReport {
  readonly name: string;
  readonly acknowledged: number;
  readonly lost: number;
  /** The longest time without an acknowledgement, since the previous report. */
  readonly gapMs: number;
}

interface PodSpec {
  readonly containers: readonly [{ readonly volumeMounts: readonly object[] }];
  readonly initContainers: readonly [{ readonly image: string }];
  readonly volumes: readonly object[];
}

export class Application {
  readonly #terminal: Terminal;
  readonly #kubectl: string;
  readonly #isQualified: boolean;

  /** Without qualified addresses, it runs in the store's namespace, and uses only Sentinel. */
  constructor(terminal: Terminal, { isQualified }: { readonly isQualified: boolean }) {
    this.#terminal = terminal;
    this.#isQualified = isQualified;
    this.#kubectl = `kubectl --namespace ${isQualified ? 'web' : 'store'}`;
  }

  async start(): Promise<void> {
    const { type, target, namespace } = this.#terminal;
    const example = readBlocks('Connect', 1, 'js')
      .join('')
      .replace('.store.svc', this.#isQualified ? `.${namespace}.svc` : '');
    const contents = readFileSync(new URL('writer.mjs.in', import.meta.url), 'utf8').replace(
      '{{example}}',
      example,
    );
    const { outputFiles } = buildSync({
      stdin: { contents, resolveDir: import.meta.dirname },
      bundle: true,
      minify: true,
      platform: 'node',
      write: false,
    });
    await type(
      `cat > writer.cjs; ${this.#kubectl} create configmap writer --from-file writer.cjs`,
      outputFiles[0]?.text,
    );

    const {
      containers: [app],
      initContainers: [proxy],
      volumes,
    } = parse(readBlocks('Connect', 1, 'yaml').join('')) as PodSpec;
    const shared = {
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
      resources: { requests: { cpu: '200m' } },
    };
    const volumeMounts = [...app.volumeMounts, { name: 'writer', mountPath: '/writer' }];
    const spec = {
      restartPolicy: 'Never',
      terminationGracePeriodSeconds: 1,
      securityContext: { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: 'RuntimeDefault' } },
      containers: [
        { ...app, ...shared, image: target.image, command: ['node', '/writer/writer.cjs'], volumeMounts },
      ],
      initContainers: this.#isQualified
        ? [{ ...proxy, ...shared, image: target.haproxyImage ?? proxy.image }]
        : [],
      volumes: [...volumes, { name: 'writer', configMap: { name: 'writer' } }],
    };
    await type(
      `${this.#kubectl} create --filename -`,
      JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'app' }, spec }),
    );
    assert.equal((await this.check()).length, this.#isQualified ? 2 : 1);
  }

  /** Waits until all clients are writing, and reads back every acknowledged key. */
  async check(): Promise<readonly WriterReport[]> {
    const ask = `${this.#kubectl} exec app -- node -e 'http.get("http://127.0.0.1:8080", (reply) => reply.pipe(process.stdout))'`;
    const reports = await eventually(
      async () => JSON.parse(await this.#terminal.type(ask)) as WriterReport[],
    );
    for (const { name, acknowledged, lost, gapMs } of reports) {
      console.log(
        `  ${name}: ${lost} of ${acknowledged} keys lost, longest pause ${(gapMs / 1_000).toFixed(1)} s`,
      );
      assert.equal(lost, 0);
    }
    return reports;
  }
}
