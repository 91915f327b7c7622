/**
 * Runs a long job on a node: one request starts it, and further requests poll it until it finishes.
 *
 * The job continues if this command is interrupted. While it runs, the node rejects another job of the same kind.
 */

import { errorMessageOf } from '../../core/errors.ts';
import { setTimeout as sleep } from 'node:timers/promises';

import { CommandFailure } from '../command-failure.ts';
import { callRoute, unwrapOutcome, tryCallRoute, type RouteInput } from './typed-request.ts';
import type { InspectedNode } from './health-check.ts';
import { reportSchemas, type JobName, type JobReport } from './routes.ts';

const pollMs = 200;
const silenceTimeoutMs = 60_000;

/** Starts a job and resolves to its report. Throws `CommandFailure` if the job is rejected or fails. */
export async function runJob<Name extends JobName>(
  node: InspectedNode,
  job: Name,
  input: RouteInput = {},
  onProgress: (report: JobReport<Name>) => void = () => undefined,
): Promise<JobReport<Name>> {
  return await pollJob(node, job, await callRoute(node, `POST /debug/${job}`, input), onProgress);
}

/** Polls a running job and resolves to its final report. Throws `CommandFailure` if the job fails. */
export async function pollJob<Name extends JobName>(
  node: InspectedNode,
  job: Name,
  startReply: { readonly number: number },
  onProgress: (report: JobReport<Name>) => void = () => undefined,
): Promise<JobReport<Name>> {
  for (let lastReplyMs = performance.now(); ;) {
    const outcome = await tryCallRoute(node.address, `GET /debug/${job}`, { agent: node.agent });
    // Keep polling: the node may be too busy to answer while the job is still running.
    if (outcome.kind === 'unanswered' && performance.now() < lastReplyMs + silenceTimeoutMs) {
      await sleep(pollMs);
      continue;
    }
    lastReplyMs = performance.now();
    const status = unwrapOutcome(node, outcome);
    if (status.number !== startReply.number)
      throw new CommandFailure(`${node.name} restarted while the job was running`);
    if (status.state === 'failed') throw new CommandFailure(`${node.name}: ${status.error}`);
    if (status.state !== 'running') return reportSchemas[job].parse(status);
    // Some jobs report only when they finish.
    const report = reportSchemas[job].safeParse(status);
    if (report.success) onProgress(report.data);
    await sleep(pollMs);
  }
}

/** Throws one `CommandFailure` with the failures of all nodes, if any node failed. */
export function throwIfAnyFailed(results: readonly PromiseSettledResult<unknown>[]): void {
  const reasons = results.flatMap((result) =>
    result.status === 'fulfilled' ? [] : [errorMessageOf(result.reason)],
  );
  if (reasons.length > 0) throw new CommandFailure(reasons.join('\n'));
}
