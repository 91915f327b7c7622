/**
 * Keeps the nodes of a `dev` from outliving it. `dev` stops the nodes whose pid files it finds, but `start` may launch another at any
 * moment, even while `dev` is exiting. So each node also watches the process of its `dev`, which it learns from the environment.
 */

import { isRunning, type ProcessIdentity } from '../../platform/disk/process-identity.ts';

const devProcessVariable = 'MINI_DYNAMO_DEV_PROCESS';
const pollIntervalMs = 250;

/** Makes every node that this process launches from now on exit when `dev` has exited. */
export function tieNodesToDev({ pid, startTime, realm }: ProcessIdentity): void {
  process.env[devProcessVariable] = [pid, startTime, realm].join(' ');
}

/** In a node that is tied to a `dev`, calls `exit` once that process has exited. In any other node, does nothing. */
export function watchDev(exit: () => void): void {
  const [pid, startTime, realm] = process.env[devProcessVariable]?.split(' ') ?? [];
  if (startTime === undefined || realm === undefined) return;
  const check = (): void => {
    if (!isRunning({ pid: Number(pid), startTime, realm })) exit();
  };
  check();
  setInterval(check, pollIntervalMs).unref();
}
