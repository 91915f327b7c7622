/** A node process whose system calls and heap allocations are counted externally. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface, type Interface } from 'node:readline';
import type { TemporaryCluster } from '../../../src/testing/temporary-cluster.ts';
import { startCommand, type RunningCommand } from '../run-command.ts';
import { replyPrefix } from './allocation-probe.ts';

const probePath = join(import.meta.dirname, 'allocation-probe.ts');

/** The timeout for the node process. It serves all tests in a file, which take minutes on a busy machine. */
const nodeBoundMs = 900_000;

export interface Counts {
  readonly reads: number;
  readonly writes: number;
  readonly heapBytes: number;
}

export class CountedNode {
  readonly #command: RunningCommand;
  readonly #lines: Interface;

  constructor(cluster: TemporaryCluster, id: string) {
    const serve = ['serve', '--id', id, '--config', cluster.local.configPath];
    this.#command = startCommand([...serve, '--data-dir', cluster.dataDirectory(id)], {
      nodeOptions: ['--import', probePath],
      boundMs: nodeBoundMs,
    });
    const { stdout } = this.#command.child;
    if (stdout === null) throw new Error('its output is a pipe');
    this.#lines = createInterface({ input: stdout });
  }

  get pid(): number {
    const { pid } = this.#command.child;
    if (pid === undefined) throw new Error('the node did not start');
    return pid;
  }

  /** Returns the totals since the node started. They include every read and write system call, on any kind of descriptor. */
  async counts(): Promise<Counts> {
    const answer = once(this.#lines, 'line') as Promise<[string]>;
    this.#command.child.kill('SIGUSR2');
    const [line] = await answer;
    const io = readFileSync(`/proc/${this.pid}/io`, 'utf8');
    return {
      reads: Number(/^syscr: (\d+)$/m.exec(io)?.[1]),
      writes: Number(/^syscw: (\d+)$/m.exec(io)?.[1]),
      heapBytes: Number(line.slice(replyPrefix.length)),
    };
  }

  async stop(): Promise<void> {
    this.#command.child.kill('SIGTERM');
    await this.#command.result;
  }
}

/** The counts of all nodes together. */
export async function sumCounts(nodes: readonly CountedNode[]): Promise<Counts> {
  const all = await Promise.all(nodes.map((node) => node.counts()));
  const sum = (field: keyof Counts): number => all.reduce((total, counts) => total + counts[field], 0);
  return { reads: sum('reads'), writes: sum('writes'), heapBytes: sum('heapBytes') };
}
