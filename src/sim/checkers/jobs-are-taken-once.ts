/**
 * Guarantees of a job queue whose scripts compute their key names. No job is lost, taken twice or half written, and the stored state agrees
 * with every reply. On a healthy cluster, no request fails and no worker starves.
 */

import { groupBy, type Violation } from './violation.ts';

export interface JobRequest {
  readonly kind: 'add' | 'take';
  readonly client: string;
  /** Unique. The script stores it in the job. */
  readonly token: string;
  /** The reply; undefined after an error, or if no job was waiting. */
  readonly jobId: string | undefined;
  readonly error: string | undefined;
}

/** The fields of a job's hash; null if absent. */
export interface StoredJob {
  readonly id: string;
  readonly add: string | null;
  readonly take: string | null;
  readonly takeCount: number;
}

export interface StoredQueue {
  /** The counter from which jobs get their ids, starting at 1. */
  readonly lastId: number;
  readonly waiting: readonly string[];
  readonly active: readonly string[];
  /** One for each id that a request could have used. */
  readonly jobs: readonly StoredJob[];
}

export function checkJobsAreTakenOnce(requests: readonly JobRequest[], queue: StoredQueue): Violation[] {
  return [
    ...queue.jobs.flatMap((job) => checkJob(job, queue)),
    ...requests.flatMap((request) => checkReply(request, queue)),
  ].map((message) => ({ guarantee: 'jobs-are-taken-once', key: undefined, message }));
}

/** Every worker must get at least half of its fair share of the jobs. */
export function checkWorkersAreServed(requests: readonly JobRequest[]): Violation[] {
  const messages = requests.flatMap(({ token, error }) =>
    error === undefined ? [] : `${token} failed: ${error}`,
  );
  const countJobs = (some: readonly JobRequest[]): number =>
    some.filter(({ jobId }) => jobId !== undefined).length;
  const takes = requests.filter(({ kind }) => kind === 'take');
  const byWorker = groupBy(takes, ({ client }) => client);
  for (const [worker, own] of byWorker) {
    if (countJobs(own) < countJobs(takes) / byWorker.size / 2)
      messages.push(
        `${worker}, one of ${byWorker.size}, took only ${countJobs(own)} of ${countJobs(takes)} jobs`,
      );
  }
  return messages.map((message) => ({ guarantee: 'workers-are-served', key: undefined, message }));
}

function checkJob(job: StoredJob, { lastId, waiting, active }: StoredQueue): string[] {
  const { id, add, take, takeCount } = job;
  const waitingCount = waiting.filter((each) => each === id).length;
  const activeCount = active.filter((each) => each === id).length;
  const isAdded = Number(id) <= lastId;
  if (takeCount > 1 || activeCount > 1) return [`job ${id} was taken twice`];
  if (isAdded && waitingCount + activeCount === 0) return [`job ${id} is lost`];
  const isWhole =
    waitingCount + activeCount === Number(isAdded) &&
    (add !== null) === isAdded &&
    (take !== null) === (activeCount === 1) &&
    takeCount === activeCount;
  return isWhole
    ? []
    : [`job ${id} is half written: ${JSON.stringify({ ...job, lastId, waitingCount, activeCount })}`];
}

function checkReply({ kind, token, jobId, error }: JobRequest, { jobs }: StoredQueue): string[] {
  const ids = jobs.filter((job) => job[kind] === token).map(({ id }) => id);
  const isExplained = ids.length <= 1 && (ids[0] === jobId || error?.startsWith('UNKNOWN') === true);
  return isExplained
    ? []
    : [`${token} got the reply ${error ?? jobId ?? 'nil'}, but is stored in the jobs [${ids.join(', ')}]`];
}
