/** Reads BullMQ queues directly from their keys (https://docs.bullmq.io). */

import { throwIfError, toList, runAll, toText, type Arg } from './api-client.ts';

export { pauseQueue, retryJobs } from './queue-actions.ts';

export interface QueueCounts {
  /** The key prefix of the queue, such as `bull:mails`. */
  readonly name: string;
  readonly failed: number;
  readonly active: number;
  readonly waiting: number;
  readonly delayed: number;
  readonly done: number;
  readonly isPaused: boolean;
  /** The queue's library and version, such as `bullmq:5.81.6`; empty if the queue does not record them. */
  readonly version: string;
  /** When the oldest waiting job was added; undefined if no job is waiting. */
  readonly oldestMs: number | undefined;
}

export interface Job {
  readonly id: string;
  readonly name: string;
  readonly data: string;
  readonly addedMs: number;
  readonly startedMs: number;
  readonly finishedMs: number;
  readonly attempts: number;
  readonly attemptsMax: number;
  readonly failure: string;
  /** The stack traces of failed attempts, newest first. */
  readonly traces: readonly string[];
  readonly worker: string;
  /** Whether this is a child job in a BullMQ flow. */
  readonly hasParent: boolean;
}

export interface Jobs {
  readonly failed: readonly Job[];
  readonly active: readonly Job[];
  readonly waiting: readonly Job[];
}

const jobsPerStateMax = 20;
const jobFields = [
  ...['name', 'data', 'timestamp', 'processedOn', 'finishedOn', 'atm', 'attemptsMade', 'opts'],
  ...['failedReason', 'stacktrace', 'pb', 'parentKey'],
];

export async function fetchQueueCounts(names: readonly string[]): Promise<readonly QueueCounts[]> {
  const calls = names.flatMap((name): (readonly Arg[])[] => [
    ['ZCARD', `${name}:failed`],
    ['LLEN', `${name}:active`],
    ['LLEN', `${name}:wait`],
    ['LLEN', `${name}:paused`],
    ['ZCARD', `${name}:prioritized`],
    ['ZCARD', `${name}:delayed`],
    ['ZCARD', `${name}:completed`],
    ['HGET', `${name}:meta`, 'paused'],
    ['LINDEX', `${name}:wait`, -1],
    ['LINDEX', `${name}:paused`, -1],
    ['HGET', `${name}:meta`, 'version'],
    ['EXISTS', `${name}:meta`],
  ]);
  const replies = await runAll(calls);
  const repliesPerQueue = calls.length / names.length;
  const rows = names.map((name, at) => ({
    name,
    replies: replies.slice(at * repliesPerQueue, (at + 1) * repliesPerQueue),
  }));
  const queues = rows.filter(({ replies }) => replies.at(-1) === 1);
  const oldest = await runAll(
    queues.map(({ name, replies }) => ['HGET', `${name}:${toText(replies[9] ?? replies[8])}`, 'timestamp']),
  );
  return queues.map(({ name, replies }, at) => {
    const [failed, active, wait, paused, prioritized, delayed, done, pause] = replies.map(
      (reply) => Number(reply) || 0,
    );
    return {
      name,
      failed: failed ?? 0,
      active: active ?? 0,
      waiting: (wait ?? 0) + (paused ?? 0) + (prioritized ?? 0),
      delayed: delayed ?? 0,
      done: done ?? 0,
      isPaused: pause === 1,
      version: toText(replies[10]),
      oldestMs: Number(oldest[at]) || undefined,
    };
  });
}

export async function fetchJobs(queue: string): Promise<Jobs> {
  const lists = await runAll([
    ['ZRANGE', `${queue}:failed`, 0, jobsPerStateMax - 1, 'REV'],
    ['LRANGE', `${queue}:active`, 0, jobsPerStateMax - 1],
    // Workers take jobs from the end of the list.
    ['LRANGE', `${queue}:wait`, -jobsPerStateMax, -1],
    ['LRANGE', `${queue}:paused`, -jobsPerStateMax, -1],
  ]);
  const [failed = [], active = [], waiting = [], paused = []] = lists.map((list) =>
    toList(throwIfError(list)).map(toText),
  );
  const ids = [...failed, ...active, ...[...waiting, ...paused].reverse().slice(0, jobsPerStateMax)];
  const jobReplies = await runAll(ids.map((id) => ['HMGET', `${queue}:${id}`, ...jobFields]));
  const jobs = ids.map((id, at) => parseJob(id, toList(jobReplies[at]).map(toText)));
  return {
    failed: jobs.slice(0, failed.length),
    active: jobs.slice(failed.length, failed.length + active.length),
    waiting: jobs.slice(failed.length + active.length),
  };
}

function parseJob(id: string, values: readonly string[]): Job {
  const field = (name: string): string => values[jobFields.indexOf(name)] ?? '';
  return {
    id,
    name: field('name'),
    data: field('data'),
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
