/** A node process that reports its heap after garbage collection, its open files and its disk use. */

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fixedSemiSpaceFlags } from '../../../src/program/process-flags.ts';
import type { TemporaryCluster } from '../../../src/testing/temporary-cluster.ts';
import { serveArgs, ServeProcess } from '../serve-process.ts';
import type { ProcessUsage } from './usage-probe.ts';

export interface Usage extends ProcessUsage {
  readonly diskBytes: number;
}

export class SoakNode extends ServeProcess {
  readonly #folder: string;

  constructor(cluster: TemporaryCluster, id: string) {
    super(serveArgs(cluster, id), {
      nodeOptions: [...fixedSemiSpaceFlags, '--expose-gc'],
      probe: import.meta.resolve('./usage-probe.ts'),
    });
    this.#folder = cluster.dataDirectory(id);
  }

  /** Rejects, with the end of the node's log, if the node has exited. */
  async usage(): Promise<Usage> {
    return { ...(await this.askProbe<ProcessUsage>()), diskBytes: diskBytesOf(this.#folder) };
  }
}

function diskBytesOf(folder: string): number {
  let bytes = 0;
  for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
    // Compaction may remove a file after it was listed.
    bytes += 512 * (statSync(join(folder, name), { throwIfNoEntry: false })?.blocks ?? 0);
  }
  return bytes;
}
