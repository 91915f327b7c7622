/** Stops the processes of a node and waits until they have exited. */

import { errnoOf } from '../../platform/disk/disk-error.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { stillRuns, type RunningProcess } from '../pid-file.ts';
import { waitUntil } from '../../program/wait-until.ts';

/** Maximum time to wait after SIGKILL. The kernel terminates a process immediately, unless the process is blocked on a hung disk. */
const killWaitMs = 5_000;

export type EndOutcome = 'not-running' | 'ended' | 'killed' | 'still-running';

/** Sends SIGKILL to all processes of a node. */
export async function killNode(running: readonly RunningProcess[]): Promise<EndOutcome> {
  return running.length === 0 ? 'not-running' : kill(running);
}

/**
 * Sends SIGTERM to the main process (the first in `running`), which stops its workers. Processes that are still running after `boundMs` get
 * SIGKILL.
 */
export async function stopNode(running: readonly RunningProcess[], boundMs: number): Promise<EndOutcome> {
  const [first] = running;
  if (first === undefined) return 'not-running';
  signal(first.pid, 'SIGTERM');
  if (await goneWithin(running, boundMs)) return 'ended';
  return kill(running);
}

async function kill(running: readonly RunningProcess[]): Promise<EndOutcome> {
  for (const { pid } of running) signal(pid, 'SIGKILL');
  return (await goneWithin(running, killWaitMs)) ? 'killed' : 'still-running';
}

function goneWithin(running: readonly RunningProcess[], boundMs: number): Promise<boolean> {
  return waitUntil(
    async () => {
      const run = await Promise.all(running.map(stillRuns));
      return !run.includes(true);
    },
    { timeoutMs: boundMs },
  );
}

function signal(pid: number, name: 'SIGTERM' | 'SIGKILL'): void {
  try {
    process.kill(pid, name);
  } catch (error) {
    // The process exited just before the signal.
    if (errnoOf(error) === 'ESRCH') return;
    if (errnoOf(error) !== 'EPERM') throw error;
    throw new CommandFailure(`process ${pid} belongs to another user: stop it as that user, or as root`, {
      cause: error,
    });
  }
}
