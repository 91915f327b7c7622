/** Shows the jobs of a BullMQ queue, by state and in pages. Failed jobs come first, since they need attention. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { formatDuration } from '../src/core/text/format-duration.ts';
import { pluralize } from '../src/core/text/pluralize.ts';
import { ActionButton } from './action-button.tsx';
import { askToConfirm } from './confirmation.ts';
import { prettyJson } from './json-text.ts';
import { usePolling } from './use-polling.ts';
import { Outcome } from './save-bar.tsx';
import {
  pauseQueue,
  removeJob,
  retryJobs,
  rulesForVersion,
  unsupportedMessage,
  type QueueRules,
} from './queue-actions.ts';
import {
  fetchQueueCounts,
  fetchJobs,
  findJob,
  jobsPerPage,
  jobStates,
  type Job,
  type JobState,
  type QueueCounts,
} from './queues.ts';
import { formatCount, formatTime } from './format.ts';

const refreshMs = 2_000;

const stateTitles: Readonly<Record<JobState, string>> = {
  failed: 'Failed',
  active: 'Active',
  wait: 'Waiting',
  paused: 'Paused',
  prioritized: 'Prioritized',
  delayed: 'Delayed',
  'waiting-children': 'Waiting for children',
  completed: 'Done',
};

interface Queue {
  readonly name: string;
  readonly counts: QueueCounts | undefined;
  readonly jobs: readonly Job[];
  /** The id for which `jobs` is the result; empty if they are the pages of all states. */
  readonly foundId: string;
  /** Undefined if the console offers no actions. */
  readonly rules: QueueRules | undefined;
  readonly outcome: string;
  readonly offsets: Partial<Record<JobState, number>>;
  readonly turnPage: (state: JobState, offset: number) => void;
  /** Returns the props of a button that runs `action`, and then reads the queue again. */
  readonly act: (action: () => Promise<string>) => Parameters<typeof ActionButton>[0];
}

function useQueue(name: string, searchId: string, canWrite: boolean): Queue {
  const [outcome, setOutcome] = useState('');
  const [wantedOffsets, setOffsets] = useState<Queue['offsets']>({});
  const read = async (): Promise<Pick<Queue, 'counts' | 'jobs' | 'foundId' | 'offsets'>> => {
    const [counts] = await fetchQueueCounts([name]);
    // A page may have lost all its jobs since it was opened.
    const offsets = Object.fromEntries(
      jobStates.map((state) => [
        state,
        Math.min(wantedOffsets[state] ?? 0, findLastOffset(counts?.[state] ?? 0)),
      ]),
    );
    if (jobStates.some((state) => offsets[state] !== (wantedOffsets[state] ?? 0)))
      setOffsets((current) => (current === wantedOffsets ? offsets : current));
    const jobs = await (searchId === '' ? fetchJobs(name, offsets) : findJob(name, searchId));
    return { counts, jobs: [jobs ?? []].flat(), foundId: searchId, offsets };
  };
  const { value, errorText, refresh } = usePolling(read, [wantedOffsets, searchId], refreshMs);
  const act: Queue['act'] = (action) => ({
    action: async () => {
      const text = await action();
      await refresh();
      return text;
    },
    onOutcome: setOutcome,
  });
  return {
    ...{ name, counts: undefined, jobs: [], foundId: '', offsets: {}, act },
    ...value,
    rules: canWrite ? rulesForVersion(value?.counts?.version ?? '') : undefined,
    outcome: errorText === '' ? outcome : `The current jobs are unknown: ${errorText}`,
    turnPage: (state, offset) => setOffsets({ ...value?.offsets, [state]: offset }),
  };
}

function findLastOffset(count: number): number {
  return Math.max(0, Math.ceil(count / jobsPerPage) - 1) * jobsPerPage;
}

export function QueueValue({
  name,
  canWrite,
}: {
  readonly name: string;
  readonly canWrite: boolean;
}): JSX.Element {
  const [searchId, setSearchId] = useState('');
  const queue = useQueue(name, searchId.trim(), canWrite);
  const { counts, jobs, foundId, rules, act } = queue;
  const isPaused = counts?.isPaused === true;
  const failed = jobs.filter(({ state }) => state === 'failed');
  const retryable = failed.filter((job) => canRetry(job, rules));
  const togglePause = async (): Promise<string> => {
    await pauseQueue(name, isPaused ? 'resumed' : 'paused');
    return isPaused ? 'Queue resumed.' : 'Queue paused: workers start no new jobs.';
  };
  return (
    <>
      <div class="facts">
        <p>
          {isPaused && <strong>Paused. </strong>}
          {counts?.oldestMs !== undefined && `The oldest job has waited for ${describeWait(counts)}.`}{' '}
          {!canWrite && 'You have read-only access to this queue.'}
          {canWrite && counts !== undefined && rules === undefined && unsupportedMessage(counts.version)}
          {rules !== undefined &&
            retryable.length < failed.length &&
            'Retrying child jobs in a flow requires BullMQ 5.79.2 or later.'}
        </p>
        <input
          class="field"
          type="search"
          aria-label="Find job by id"
          placeholder="Find job by id"
          value={searchId}
          onInput={({ currentTarget }) => setSearchId(currentTarget.value)}
        />
        {retryable.length > 1 && (
          <ActionButton {...act(() => retry(name, retryable.toReversed()))}>
            Retry {retryable.length === counts?.failed ? 'all' : 'these'} {retryable.length} failed jobs
          </ActionButton>
        )}
        {rules !== undefined && (
          <ActionButton {...act(togglePause)}>{isPaused ? 'Resume queue' : 'Pause queue'}</ActionButton>
        )}
      </div>
      <div class="body" tabIndex={0} role="region" aria-label="Jobs">
        <table class="jobs">
          {jobStates.map((state) => (
            <Group key={state} queue={queue} state={state} />
          ))}
        </table>
        {foundId !== '' && jobs.length === 0 && <p class="facts">No job has the id {foundId}.</p>}
      </div>
      <Outcome text={queue.outcome} />
    </>
  );
}

/** How long the oldest waiting job has waited. */
export function describeWait({ waiting, prioritized, oldestMs }: QueueCounts): string {
  if (oldestMs === undefined) return waiting === 0 ? 'no waiting jobs' : 'unknown';
  return `${prioritized > 1 ? 'at least ' : ''}${formatDuration(Date.now() - oldestMs)}`;
}

function canRetry({ state, hasParent }: Job, rules: QueueRules | undefined): boolean {
  return state === 'failed' && rules !== undefined && (rules.retriesInFlows || !hasParent);
}

async function retry(queue: string, jobs: readonly Job[]): Promise<string> {
  const ids = jobs.map(({ id }) => id);
  return `${pluralize(await retryJobs(queue, ids), 'job')} moved back to waiting.`;
}

async function remove(queue: string, { id, hasParent }: Job): Promise<string> {
  const warning = hasParent ? ' Its parent no longer waits for it.' : '';
  if (!(await askToConfirm(`Remove job ${id}, and its children if it has any?${warning}`))) return '';
  return (await removeJob(queue, id)) ? `Job ${id} removed.` : `Job ${id} was gone already.`;
}

type Cells = readonly [time: string, attempt: string, text: string];

function listTitles(state: JobState): Cells {
  if (state === 'failed') return ['failed at', 'attempt', 'error'];
  if (state === 'active') return ['running for', 'attempt', 'worker'];
  if (state === 'completed') return ['done at', '', 'result'];
  return [state === 'delayed' ? 'due at' : 'added at', '', 'data'];
}

function listCells({ state, attempts, attemptsMax, ...job }: Job): Cells {
  if (job.addedMs === 0 && job.name === '') return ['', '', 'The key of this job is missing.'];
  // A retry by hand goes beyond the job's attempts.
  const formatAttempt = (number: number): string =>
    number > attemptsMax ? `${number}` : `${number} of ${attemptsMax}`;
  if (state === 'failed') return [formatTime(job.finishedMs), formatAttempt(attempts), job.failure];
  if (state === 'active')
    return [formatDuration(Date.now() - job.startedMs), formatAttempt(attempts + 1), job.worker];
  if (state === 'completed') return [formatTime(job.finishedMs), '', job.result];
  return [formatTime(state === 'delayed' ? job.dueMs : job.addedMs), '', job.data];
}

/** The jobs in one state. The group's title row also holds the column headers. */
function Group({ queue, state }: { readonly queue: Queue; readonly state: JobState }): JSX.Element | null {
  const jobs = queue.jobs.filter((job) => job.state === state);
  const [count, offset] = [queue.counts?.[state], queue.offsets[state] ?? 0];
  const isSearch = queue.foundId !== '';
  if (count === undefined || (jobs.length === 0 && (isSearch || (state === 'paused' && count === 0))))
    return null;
  const [time, attempt, text] = jobs.length === 0 ? [] : listTitles(state);
  const pageButton = (title: string, to: number, isDisabled: boolean): JSX.Element => (
    <button
      type="button"
      disabled={isDisabled}
      aria-label={`${title} page of ${stateTitles[state]}`}
      onClick={() => queue.turnPage(state, to)}
    >
      {title}
    </button>
  );
  return (
    <tbody>
      <tr class="group">
        <th colSpan={2} scope="rowgroup">
          <strong class={state === 'failed' && count > 0 ? 'trouble' : ''}>
            {stateTitles[state]} {formatCount(count)}
          </strong>
        </th>
        <td class="n">{time}</td>
        <td class="wide">{attempt}</td>
        <td class="grow">{text}</td>
        <td />
      </tr>
      {jobs.map((job) => (
        <JobRow key={job.id} queue={queue} job={job} />
      ))}
      {!isSearch && (offset > 0 || count > jobsPerPage) && (
        <tr>
          <td colSpan={6}>
            {pageButton('Previous', offset - jobsPerPage, offset === 0)}{' '}
            {pageButton('Next', offset + jobsPerPage, offset + jobsPerPage >= count)} page{' '}
            {offset / jobsPerPage + 1} of {Math.ceil(count / jobsPerPage)}
          </td>
        </tr>
      )}
    </tbody>
  );
}

/** One row for a job. A click expands its details. */
function JobRow({
  queue: { name, rules, act },
  job,
}: {
  readonly queue: Queue;
  readonly job: Job;
}): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  const [time, attempt, text] = listCells(job);
  return (
    <>
      <tr class={isOpen ? 'summary chosen' : 'summary'}>
        <th scope="row">
          <button type="button" class="plain" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
            {job.id}
          </button>
        </th>
        <td>{job.name}</td>
        <td class="n">{time}</td>
        <td class="wide">{attempt}</td>
        <td class="grow">{text}</td>
        <td class="n">
          {canRetry(job, rules) && (
            <ActionButton class="plain" aria-label={`Retry job ${job.id}`} {...act(() => retry(name, [job]))}>
              Retry
            </ActionButton>
          )}
          {rules !== undefined && (
            <ActionButton class="plain" aria-label={`Remove job ${job.id}`} {...act(() => remove(name, job))}>
              Remove
            </ActionButton>
          )}
        </td>
      </tr>
      {isOpen && (
        <tr class="job">
          <td colSpan={6}>
            {job.failure !== '' && <p class="trouble">{job.failure}</p>}
            <JobJson title="Data" json={job.data} />
            {job.state === 'completed' && <JobJson title="Result" json={job.result} />}
            {job.traces.map((trace, at) => (
              <pre key={at}>{trace}</pre>
            ))}
          </td>
        </tr>
      )}
    </>
  );
}

function JobJson({ title, json }: { readonly title: string; readonly json: string }): JSX.Element {
  return (
    <>
      <p class="faint small">{title}</p>
      <pre>{prettyJson(json) ?? json}</pre>
    </>
  );
}
