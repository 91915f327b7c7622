/**
 * Samples the load of every node, for the checker `resource-bounds.ts`.
 *
 * It keeps only the maximum sample of each metric, so its memory does not grow with the length of the run.
 */

import type { LoadSample } from './checkers/resource-bounds.ts';
import type { NodeLoad } from './node-load.ts';
import type { SimCluster } from './sim-cluster.ts';
import type { World } from './kernel/simulation.ts';

const sampleIntervalMicros = 200_000;
const metrics: readonly (keyof NodeLoad)[] = [
  'requests',
  'calls',
  'timers',
  'openFiles',
  'waiting',
  'hintBytes',
  'logBytes',
  'segments',
];

export class LoadSampler {
  readonly #world: World;
  readonly #cluster: SimCluster;
  readonly #peaks = new Map<string, LoadSample>();
  #stopped = false;

  constructor(options: { readonly world: World; readonly cluster: SimCluster }) {
    this.#world = options.world;
    this.#cluster = options.cluster;
  }

  /** For each node and metric, the sample with the maximum value. */
  get peakSamples(): LoadSample[] {
    return [...this.#peaks.values()];
  }

  /** Takes samples until `stop` is called. */
  async run(): Promise<void> {
    while (!this.#stopped) {
      for (const sample of this.sampleNow()) this.#recordPeak(sample);
      await this.#world.sleep(sampleIntervalMicros);
    }
  }

  stop(): void {
    this.#stopped = true;
  }

  /** The current load of every serving node. */
  sampleNow(): LoadSample[] {
    const micros = this.#world.scheduler.nowMicros;
    return this.#cluster.nodes.flatMap(({ id, load }) =>
      load === undefined ? [] : [{ node: id, micros, load }],
    );
  }

  #recordPeak(sample: LoadSample): void {
    for (const metric of metrics) {
      const peak = this.#peaks.get(`${sample.node} ${metric}`);
      if (peak !== undefined && peak.load[metric] >= sample.load[metric]) continue;
      this.#peaks.set(`${sample.node} ${metric}`, sample);
    }
  }
}
