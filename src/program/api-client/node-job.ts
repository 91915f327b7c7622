/**
 * Runs a long job on a node: one request starts it, and further requests poll it until it finishes.
 *
 * The job continues if this command is interrupted. While it runs, the node rejects another job of the same kind.
 */

import { errorMessageOf } from '../../core/errors.ts';
import { setTimeout as sleep } from 'node:timers/promises';

import { CommandFailure } from '../command-failure.ts';
import { ask, toldBy, tryToAsk, type Input } from './typed-request.ts';
import type { InspectedNode } from './health-check.ts';
import { reports, type JobName, type Report } from './routes.ts';

const pollMs = 200;
const giveUpAfterMs = 60_000;

/** Starts a job and resolves to its report. Throws `CommandFailure` if the job is rejected or fails. */
export async function runJob<Name extends JobName>(
  node: InspectedNode,
  job: Name,
  input: Input = {},
  onProgress: (report: Report<Name>) => void = () => undefined,
): Promise<Report<Name>> {
  return await followJob(node, job, await ask(node, `POST /debug/${job}`, input), onProgress);
}

/** Polls a running job and resolves to its final report. Throws `CommandFailure` if the job fails. */
export async function followJob<Name extends JobName>(
  node: InspectedNode,
  job: Name,
  begun: { readonly number: number },
  onProgress: (report: Report<Name>) => void = () => undefined,
): Promise<Report<Name>> {
  for (let heardMs = performance.now(); ;) {
    const said = await tryToAsk(node.address, `GET /debug/${job}`);
    // Keep polling: the node may be too busy to answer while the job is still running.
    if (said.kind === 'unanswered' && performance.now() < heardMs + giveUpAfterMs) {
      await sleep(pollMs);
      continue;
    }
    heardMs = performance.now();
    const told = toldBy(node, said);
    if (told.number !== begun.number)
      throw new CommandFailure(`${node.name} restarted while the job was running`);
    if (told.state === 'failed') throw new CommandFailure(`${node.name}: ${told.error}`);
    if (told.state !== 'running') return reports[job].parse(told);
    // Some jobs report only when they finish.
    const report = reports[job].safeParse(told);
    if (report.success) onProgress(report.data);
    await sleep(pollMs);
  }
}

/** Throws one `CommandFailure` with the failures of all nodes, if any node failed. */
export function failIfAny(results: readonly PromiseSettledResult<unknown>[]): void {
  const reasons = results.flatMap((result) =>
    result.status === 'fulfilled' ? [] : [errorMessageOf(result.reason)],
  );
  if (reasons.length > 0) throw new CommandFailure(reasons.join('\n'));
}
