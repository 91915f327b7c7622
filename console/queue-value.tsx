/** Shows the jobs of a BullMQ queue. Failed jobs come first, since they need attention. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { prettyJson } from './json-text.ts';
import { errorMessage } from './api-client.ts';
import { usePolling } from './use-polling.ts';
import { Outcome } from './save-bar.tsx';
import { rulesForVersion, unsupportedMessage } from './queue-actions.ts';
import {
  fetchQueueCounts,
  fetchJobs,
  pauseQueue,
  retryJobs,
  type Job,
  type Jobs,
  type QueueCounts,
} from './queues.ts';
import { formatCount, formatDuration, pluralize, formatTime } from './format.ts';

const refreshMs = 2_000;

interface Queue {
  readonly counts: QueueCounts | undefined;
  readonly jobs: Jobs;
  readonly outcome: string;
  /** Moves failed jobs back to the waiting state. */
  readonly retry: (ids: readonly string[]) => void;
  readonly pause: (state: 'paused' | 'resumed') => void;
}

function useQueue(name: string): Queue {
  const [outcome, setOutcome] = useState('');
  const [changes, setChanges] = useState(0);
  const read = (): Promise<[readonly QueueCounts[], Jobs]> =>
    Promise.all([fetchQueueCounts([name]), fetchJobs(name)]);
  const { value, errorText } = usePolling(read, [name, changes], refreshMs);
  const [[counts], jobs] = value ?? [[], { failed: [], active: [], waiting: [] }];
  /** Shows the result of an action, and reloads the queue. */
  const report = (action: Promise<string>): void => {
    action
      .catch(errorMessage)
      .then((text) => {
        setOutcome(text);
        setChanges((last) => last + 1);
      })
      .catch(() => undefined);
  };
  const retry = (ids: readonly string[]): void =>
    report(retryJobs(name, ids).then((count) => `${pluralize(count, 'job')} moved back to waiting.`));
  const pause = (state: 'paused' | 'resumed'): void =>
    report(
      pauseQueue(name, state).then(() =>
        state === 'paused' ? 'Queue paused: workers start no new jobs.' : 'Queue resumed.',
      ),
    );
  return { counts, jobs, outcome: errorText || outcome, retry, pause };
}

export function QueueValue({
  name,
  canWrite,
}: {
  readonly name: string;
  readonly canWrite: boolean;
}): JSX.Element {
  const { counts, jobs, outcome, retry, pause } = useQueue(name);
  const [selected, setSelected] = useState('');
  const nowMs = Date.now();
  const { failed, active, waiting } = jobs;
  const isPaused = counts?.isPaused === true;
  const rules = canWrite ? rulesForVersion(counts?.version ?? '') : undefined;
  const retryable = failed.filter(
    ({ hasParent }) => rules !== undefined && (rules.retriesInFlows || !hasParent),
  );
  const rows = { selected, onSelect: setSelected };
  return (
    <>
      <div class="facts">
        <p>
          {isPaused && <strong>Paused. </strong>}
          {counts?.oldestMs !== undefined &&
            `The oldest job has waited for ${formatDuration(nowMs - counts.oldestMs)}.`}{' '}
          {!canWrite && 'You have read-only access to this queue.'}
          {canWrite && counts !== undefined && rules === undefined && unsupportedMessage(counts.version)}
          {rules !== undefined &&
            retryable.length < failed.length &&
            'Retrying child jobs in a flow requires BullMQ 5.79.2 or later.'}
        </p>
        {retryable.length > 1 && (
          <button type="button" onClick={() => retry(retryable.map(({ id }) => id).reverse())}>
            Retry {retryable.length === counts?.failed ? 'all' : 'these'} {retryable.length} failed jobs
          </button>
        )}
        {rules !== undefined && (
          <button type="button" onClick={() => pause(isPaused ? 'resumed' : 'paused')}>
            {isPaused ? 'Resume queue' : 'Pause queue'}
          </button>
        )}
      </div>
      <div class="body" tabIndex={0} role="region" aria-label="Jobs">
        <table class="jobs">
          <Group title="Failed" count={counts?.failed} columns={['failed at', 'attempt', 'error']} isAlert>
            {failed.map((job) => (
              <JobRow
                key={job.id}
                {...rows}
                job={job}
                cells={[formatTime(job.finishedMs), `${job.attempts} of ${job.attemptsMax}`, job.failure]}
                onRetry={retryable.includes(job) ? () => retry([job.id]) : undefined}
              />
            ))}
          </Group>
          <Group title="Active" count={counts?.active} columns={['running for', 'attempt', 'worker']}>
            {active.map((job) => (
              <JobRow
                key={job.id}
                {...rows}
                job={job}
                cells={[
                  formatDuration(nowMs - job.startedMs),
                  `${job.attempts + 1} of ${job.attemptsMax}`,
                  job.worker,
                ]}
              />
            ))}
          </Group>
          <Group title="Waiting" count={counts?.waiting} columns={['waiting for', '', 'data']}>
            {waiting.map((job) => (
              <JobRow
                key={job.id}
                {...rows}
                job={job}
                cells={[formatDuration(nowMs - job.addedMs), '', job.data]}
              />
            ))}
          </Group>
          <Group title="Delayed" count={counts?.delayed} columns={['', '', '']} />
          <Group title="Done" count={counts?.done} columns={['', '', 'removed jobs are not counted']} />
        </table>
      </div>
      <Outcome text={outcome} />
    </>
  );
}

/** The jobs in one state. The group's title row also holds the column headers. */
function Group({
  title,
  count,
  columns: [time, attempt, text],
  isAlert = false,
  children,
}: {
  readonly title: string;
  readonly count: number | undefined;
  readonly columns: readonly [string, string, string];
  readonly isAlert?: boolean;
  readonly children?: JSX.Element[];
}): JSX.Element {
  return (
    <tbody>
      <tr class="group">
        <th colSpan={2} scope="rowgroup">
          <strong class={isAlert && (count ?? 0) > 0 ? 'trouble' : ''}>
            {title} {count === undefined ? '' : formatCount(count)}
          </strong>
        </th>
        <td class="n">{time}</td>
        <td class="wide">{attempt}</td>
        <td class="grow">{text}</td>
        <td />
      </tr>
      {children}
    </tbody>
  );
}

/** One row for a job. A click expands its details. */
function JobRow({
  job,
  cells: [time, attempt, text],
  selected,
  onSelect,
  onRetry,
}: {
  readonly job: Job;
  readonly cells: readonly [time: string, attempt: string, text: string];
  readonly selected: string;
  readonly onSelect: (id: string) => void;
  readonly onRetry?: (() => void) | undefined;
}): JSX.Element {
  const isSelected = job.id === selected;
  return (
    <>
      <tr class={isSelected ? 'chosen' : ''}>
        <th scope="row">
          <button
            type="button"
            class="plain"
            aria-expanded={isSelected}
            onClick={() => onSelect(isSelected ? '' : job.id)}
          >
            {job.id}
          </button>
        </th>
        <td>{job.name}</td>
        <td class="n">{time}</td>
        <td class="wide">{attempt}</td>
        <td class="grow">{text}</td>
        <td>
          {onRetry !== undefined && (
            <button type="button" class="plain" aria-label={`Retry job ${job.id}`} onClick={onRetry}>
              Retry
            </button>
          )}
        </td>
      </tr>
      {isSelected && (
        <tr class="job">
          <td colSpan={6}>
            {job.failure !== '' && <p class="trouble">{job.failure}</p>}
            <pre>{prettyJson(job.data) ?? job.data}</pre>
            {job.traces.map((trace, at) => (
              <pre key={at}>{trace}</pre>
            ))}
          </td>
        </tr>
      )}
    </>
  );
}
