/** Reads BullMQ queues directly from their keys (https://docs.bullmq.io). */

import { toList, readAll, toText, type Arg, type Reply } from './api-client.ts';

/** The states of a job, each with the type of the key that lists its jobs. */
const stateTypes = {
  failed: 'zset',
  active: 'list',
  wait: 'list',
  paused: 'list',
  prioritized: 'zset',
  delayed: 'zset',
  'waiting-children': 'zset',
  completed: 'zset',
} as const;
export type JobState = keyof typeof stateTypes;
export const jobStates = Object.keys(stateTypes) as readonly JobState[];

export interface QueueCounts extends Readonly<Record<JobState, number>> {
  /** The key prefix of the queue, such as `bull:mails`. */
  readonly name: string;
  /** The jobs that wait only for a worker: `wait`, `paused` and `prioritized`. */
  readonly waiting: number;
  readonly isPaused: boolean;
  /** The queue's library and version, such as `bullmq:5.81.6`; empty if the queue does not record them. */
  readonly version: string;
  /** When the oldest of the next jobs was added; undefined if there is none. A prioritized job further back may be older. */
  readonly oldestMs: number | undefined;
}

export interface Job {
  readonly id: string;
  readonly state: JobState;
  readonly name: string;
  readonly data: string;
  /** The times are 0 if they are unknown. */
  readonly addedMs: number;
  readonly startedMs: number;
  readonly finishedMs: number;
  /** When a delayed job is due. */
  readonly dueMs: number;
  /** What a completed job has returned, as JSON. */
  readonly result: string;
  readonly attempts: number;
  readonly attemptsMax: number;
  readonly failure: string;
  /** The stack traces of failed attempts, newest first. */
  readonly traces: readonly string[];
  readonly worker: string;
  /** Whether this is a child job in a BullMQ flow. */
  readonly hasParent: boolean;
}

export const jobsPerPage = 20;
const waitingStates = ['wait', 'paused', 'prioritized'] as const;
const jobFields = [
  ...['name', 'data', 'timestamp', 'processedOn', 'finishedOn', 'atm', 'attemptsMade', 'opts'],
  ...['failedReason', 'stacktrace', 'pb', 'parentKey', 'returnvalue'],
];

/** Counts the jobs of those queues that exist. Throws if any count is unknown. */
export async function fetchQueueCounts(names: readonly string[]): Promise<readonly QueueCounts[]> {
  const rows = await readForEach(names, (name) => [
    ['EXISTS', `${name}:meta`],
    ['HMGET', `${name}:meta`, 'paused', 'version'],
    ...jobStates.map((state) => [stateTypes[state] === 'list' ? 'LLEN' : 'ZCARD', `${name}:${state}`]),
    ...waitingStates.map((state) => listIds(name, state, 0, 1)),
  ]);
  const queues = rows.filter(({ replies: [exists] }) => exists === 1);
  const withTimes = await readForEach(queues, ({ item: name, replies }) =>
    replies
      .slice(-waitingStates.length)
      .flatMap(toList)
      .map((id) => ['HGET', `${name}:${toText(id)}`, 'timestamp']),
  );
  return withTimes.map(
    ({
      item: {
        item: name,
        replies: [, meta, ...lengths],
      },
      replies: times,
    }) => {
      const [pause, version] = toList(meta);
      const counts = Object.fromEntries(jobStates.map((state, at) => [state, Number(lengths[at])])) as Record<
        JobState,
        number
      >;
      return {
        name,
        ...counts,
        waiting: counts.wait + counts.paused + counts.prioritized,
        isPaused: pause === '1',
        version: toText(version),
        oldestMs: times
          .map(Number)
          .filter(Boolean)
          .sort((left, right) => left - right)[0],
      };
    },
  );
}

/** Reads one page of each state. Finished jobs come newest first, and the others in the order in which they are due. */
export async function fetchJobs(
  queue: string,
  offsets: Partial<Record<JobState, number>> = {},
): Promise<readonly Job[]> {
  const lists = await readAll(
    jobStates.map((state) => listIds(queue, state, offsets[state] ?? 0, jobsPerPage)),
  );
  return await readJobs(
    queue,
    jobStates.flatMap((state, at) => {
      const ids = toList(lists[at]).map(toText);
      return (stateTypes[state] === 'list' ? ids.toReversed() : ids).map((id) => ({ id, state }));
    }),
  );
}

/** Finds a job in any state; undefined if no state lists it. */
export async function findJob(queue: string, id: string): Promise<Job | undefined> {
  const places = await readAll(
    jobStates.map((state) => [stateTypes[state] === 'list' ? 'LPOS' : 'ZSCORE', `${queue}:${state}`, id]),
  );
  const state = jobStates.find((_, at) => places[at] !== null);
  return state && (await readJobs(queue, [{ id, state }]))[0];
}

function listIds(queue: string, state: JobState, offset: number, count: number): readonly Arg[] {
  const key = `${queue}:${state}`;
  // Workers take jobs from the end of a list.
  if (stateTypes[state] === 'list') return ['LRANGE', key, -offset - count, -offset - 1];
  return [
    'ZRANGE',
    key,
    offset,
    offset + count - 1,
    ...(state === 'failed' || state === 'completed' ? ['REV'] : []),
  ];
}

/** Runs the reads of all items together, and returns each item with its replies. */
async function readForEach<Item>(
  items: readonly Item[],
  listReads: (item: Item) => readonly (readonly Arg[])[],
): Promise<readonly { readonly item: Item; readonly replies: readonly Reply[] }[]> {
  const reads = items.map(listReads);
  const replies = [...(await readAll(reads.flat()))];
  return items.map((item, at) => ({ item, replies: replies.splice(0, reads[at]?.length) }));
}

async function readJobs(
  queue: string,
  places: readonly Pick<Job, 'id' | 'state'>[],
): Promise<readonly Job[]> {
  const rows = await readForEach(places, ({ id, state }) => [
    ['HMGET', `${queue}:${id}`, ...jobFields],
    ...(state === 'delayed' ? [['ZSCORE', `${queue}:delayed`, id]] : []),
  ]);
  return rows.map(({ item, replies: [values, score] }) => ({
    ...parseJob(item, toList(values).map(toText)),
    // The lowest 12 bits of the score order the jobs of one millisecond.
    dueMs: Math.floor(Number(score ?? 0) / 0x1000),
  }));
}

function parseJob(place: Pick<Job, 'id' | 'state'>, values: readonly string[]): Omit<Job, 'dueMs'> {
  const field = (name: string): string => values[jobFields.indexOf(name)] ?? '';
  return {
    ...place,
    name: field('name'),
    data: field('data'),
    result: field('returnvalue'),
    addedMs: Number(field('timestamp')),
    startedMs: Number(field('processedOn')),
    finishedMs: Number(field('finishedOn')),
    // BullMQ before version 5 calls this field `attemptsMade`.
    attempts: Number(field('atm') || field('attemptsMade') || 0),
    // BullMQ stores `attempts: 0` for a job without retries.
    attemptsMax: (tryParseJson(field('opts')) as { attempts?: number } | undefined)?.attempts || 1,
    failure: field('failedReason'),
    traces: ((tryParseJson(field('stacktrace')) as readonly string[] | undefined) ?? []).toReversed(),
    worker: field('pb'),
    hasParent: field('parentKey') !== '',
  };
}

function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
