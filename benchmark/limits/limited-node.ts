/** A node of the built package in a memory cgroup of its own, under cgroup v1 or v2. */

import { existsSync, mkdtempSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import type { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { serveArgs, ServeProcess } from '../../test/e2e/serve-process.ts';

/** The sources would need more memory than the package, to strip their types. */
const program = join(import.meta.dirname, '../../dist/cli/main.js');

/** This process's memory cgroup under v1. Under v2, only the root can have both processes and children with limits. */
export function findOwnCgroup(): string | undefined {
  const path = /^\d+:memory:(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1];
  return path === undefined ? undefined : join('/sys/fs/cgroup/memory', path);
}

export class LimitedNode extends ServeProcess {
  readonly #cgroup: string;

  /** Creates a cgroup below `parent`, and starts the node in it. The caller must call `remove`. */
  constructor(
    cluster: TemporaryCluster,
    id: string,
    limit: { readonly parent: string; readonly bytes: number },
  ) {
    if (!existsSync(program)) throw new Error('run "npm run build" first');
    const cgroup = mkdtempSync(join(limit.parent, 'mini-dynamo-'));
    const has = (file: string): boolean => existsSync(join(cgroup, file));
    const limitFile = ['memory.max', 'memory.limit_in_bytes'].find(has);
    if (limitFile === undefined) {
      rmdirSync(cgroup);
      throw new Error(`the children of ${limit.parent} have no memory controller`);
    }
    writeFileSync(join(cgroup, limitFile), String(limit.bytes));
    for (const file of ['memory.swap.max', 'memory.swappiness'].filter(has))
      writeFileSync(join(cgroup, file), '0');
    const prefix = ['sh', '-ec', 'echo $$ > "$0/cgroup.procs"; exec "$@"', cgroup];
    super(serveArgs(cluster, id), { main: program, prefix, detached: true });
    this.#cgroup = cgroup;
  }

  /** The peak resident memory since the last call, which includes the program's shared pages; undefined if the node has exited. */
  takePeakBytes(): number | undefined {
    if (!this.isRunning) return undefined;
    const { pid } = this.child;
    const kibibytes = /^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1];
    if (kibibytes === undefined) return undefined;
    writeFileSync(`/proc/${pid}/clear_refs`, '5');
    return Number(kibibytes) * 1024;
  }

  /** Kills the node, and removes its cgroup. */
  async remove(): Promise<void> {
    await this.end('SIGKILL');
    rmdirSync(this.#cgroup);
  }
}
