/** Stops the processes of a node and waits until they have exited. */

import { errnoOf } from '../../platform/disk/disk-error.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { isStillRunning, type RunningProcess } from '../pid-file.ts';
import { waitUntil } from '../../program/wait-until.ts';

/** Maximum time to wait after SIGKILL. The kernel terminates a process immediately, unless the process is blocked on a hung disk. */
const killWaitMs = 5_000;

export type StopOutcome = 'not-running' | 'stopped' | 'killed' | 'still-running';

/** Sends SIGKILL to all processes of a node. */
export async function killNode(processes: readonly RunningProcess[]): Promise<StopOutcome> {
  return processes.length === 0 ? 'not-running' : kill(processes);
}

/**
 * Sends SIGTERM to the main process (the first in `processes`), which stops its workers. Processes that are still running after `timeoutMs` get
 * SIGKILL.
 */
export async function stopNode(
  processes: readonly RunningProcess[],
  timeoutMs: number,
): Promise<StopOutcome> {
  const [mainProcess] = processes;
  if (mainProcess === undefined) return 'not-running';
  sendSignal(mainProcess.pid, 'SIGTERM');
  if (await waitForExit(processes, timeoutMs)) return 'stopped';
  return kill(processes);
}

async function kill(processes: readonly RunningProcess[]): Promise<StopOutcome> {
  for (const { pid } of processes) sendSignal(pid, 'SIGKILL');
  return (await waitForExit(processes, killWaitMs)) ? 'killed' : 'still-running';
}

function waitForExit(processes: readonly RunningProcess[], timeoutMs: number): Promise<boolean> {
  return waitUntil(
    async () => {
      const areRunning = await Promise.all(processes.map(isStillRunning));
      return !areRunning.includes(true);
    },
    { timeoutMs },
  );
}

function sendSignal(pid: number, signal: 'SIGTERM' | 'SIGKILL'): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    // The process exited just before the signal.
    if (errnoOf(error) === 'ESRCH') return;
    if (errnoOf(error) !== 'EPERM') throw error;
    throw new CommandFailure(`process ${pid} belongs to another user: stop it as that user, or as root`, {
      cause: error,
    });
  }
}
