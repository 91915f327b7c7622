/** Waits for a node to finish its copy. A copy may take any time, so only a node that falls silent is given up on. */

import { setTimeout as sleep } from 'node:timers/promises';

import { checkHealth, type InspectedNode } from '../../program/api-client/health-check.ts';
import { reportSchemas, type JobReport } from '../../program/api-client/routes.ts';
import { tryCallRoute } from '../../program/api-client/typed-request.ts';
import { CopyFailure, NodeBusy, toCopyFailure } from './copy-failure.ts';

const pollMs = 200;
/** A busy node may miss many polls while its copy is still running. */
const silenceTimeoutMsDefault = 60_000;

export interface AwaitCopyOptions {
  /** The number that the node gave the copy's job. */
  readonly jobNumber: number;
  /** Whether other nodes wait for this copy. If so, a stalled disk counts as silence, because the node keeps reporting the job as running. */
  readonly isCoordinated: boolean;
  /** Whether another request has already timed out on the node. */
  readonly isKnownSilent: () => boolean;
  readonly isInterrupted?: (() => boolean) | undefined;
  readonly silenceTimeoutMs?: number | undefined;
}

/** Resolves to the report of the finished copy. Throws `CopyFailure` if the copy fails or the node falls silent. */
export async function awaitCopy(
  node: InspectedNode,
  {
    jobNumber,
    isCoordinated,
    isKnownSilent,
    isInterrupted,
    silenceTimeoutMs = silenceTimeoutMsDefault,
  }: AwaitCopyOptions,
): Promise<JobReport<'backup'>> {
  for (let deadlineMs = performance.now() + silenceTimeoutMs; ; await sleep(pollMs)) {
    if (isInterrupted?.() === true) throw new CopyFailure('Interrupted.', []);
    const outcome = await tryCallRoute(node.address, 'GET /debug/backup');
    const isOverdue = isKnownSilent() || performance.now() >= deadlineMs;
    if (outcome.kind === 'unanswered' && !isOverdue) continue;
    if (outcome.kind !== 'ok') throw toCopyFailure(node, outcome);
    const status = outcome.value;
    if (status.number > jobNumber) throw new NodeBusy(node);
    if (status.number < jobNumber)
      throw new CopyFailure(`${node.name} restarted while the job was running`, [[node.name, 'failed']]);
    if (status.state === 'failed')
      throw new CopyFailure(`${node.name}: ${status.error}`, [[node.name, 'failed']]);
    if (status.state !== 'running') return reportSchemas.backup.parse(status);
    const health = isCoordinated ? await checkHealth(node.address) : undefined;
    if (health?.kind !== 'failed' || health.code !== 'DISK_SLOW')
      deadlineMs = performance.now() + silenceTimeoutMs;
    else if (isOverdue) throw new CopyFailure(`${node.name}: ${health.message}`, [[node.name, 'silent']]);
  }
}
