/** A node process that reports its heap after garbage collection, its open files and its disk use. */

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fixedSemiSpaceFlags } from '../../../src/program/process-flags.ts';
import type { TemporaryCluster } from '../../../src/testing/temporary-cluster.ts';
import { startCommand, type RunningCommand } from '../run-command.ts';
import { serveArgs } from '../serve-process.ts';
import { replyPrefix, type ProcessUsage } from './usage-probe.ts';

export interface Usage extends ProcessUsage {
  readonly diskBytes: number;
}

const probePath = join(import.meta.dirname, 'usage-probe.ts');
const weekMs = 7 * 86_400_000;

export class SoakNode {
  readonly #id: string;
  readonly #folder: string;
  readonly #command: RunningCommand;
  #onAnswer: (usage: ProcessUsage) => void = () => {};

  constructor(cluster: TemporaryCluster, id: string) {
    this.#id = id;
    this.#folder = cluster.dataDirectory(id);
    const nodeOptions = [...fixedSemiSpaceFlags, '--expose-gc', '--import', probePath];
    this.#command = startCommand(serveArgs(cluster, id), { nodeOptions, boundMs: weekMs });
    const { stdout } = this.#command.child;
    if (stdout === null) throw new Error('expected the output of the node to be a pipe');
    createInterface({ input: stdout }).on('line', (line) => {
      if (line.startsWith(replyPrefix))
        this.#onAnswer(JSON.parse(line.slice(replyPrefix.length)) as ProcessUsage);
    });
  }

  /** Rejects, with the end of the node's log, if the node has exited. */
  async usage(): Promise<Usage> {
    const answer = new Promise<ProcessUsage>((resolve) => (this.#onAnswer = resolve));
    this.#command.child.kill('SIGUSR2');
    const first = await Promise.race([answer, this.#command.result]);
    if ('stderr' in first)
      throw new Error(`${this.#id} has exited:\n${(first.stdout + first.stderr).slice(-4_000)}`);
    return { ...first, diskBytes: diskBytesOf(this.#folder) };
  }

  async kill(): Promise<void> {
    this.#command.child.kill('SIGKILL');
    await this.#command.result;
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
