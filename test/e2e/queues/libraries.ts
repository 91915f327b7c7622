/**
 * A worker or producer process that uses an unmodified job queue or pub/sub library from npm:
 *
 *   node libraries.ts <library> work <port>       does the jobs that it gets from this node
 *   node libraries.ts <library> add <port> …      adds the jobs whose numbers it reads, at these nodes in turn
 *   node libraries.ts <library> left <port>       prints how many jobs are not done, by their state
 *
 * It prints one line per event, with the job number and a timestamp, such as `began 7 1766318400000`. Errors go to stderr. Job locks expire
 * quickly, so that the jobs of a crashed worker are retried soon.
 */

import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

import BeeQueue from 'bee-queue';
import Bull from 'bull';
import { Queue, Worker } from 'bullmq';
import { RedisPubSub } from 'graphql-redis-subscriptions';
import { Redis } from 'ioredis';

import { openChat } from '../chat-server.ts';

interface Library {
  /** Returns a function that adds a job. If that function rejects, the caller may retry the same job. */
  readonly add: (port: number) => (job: number) => Promise<unknown>;
  readonly work: (port: number) => unknown;
  /** Counts the unfinished jobs in each state. Absent for pub/sub libraries, which do not store messages. */
  readonly left?: (port: number) => Promise<object>;
}

const host = '127.0.0.1';
const name = 'mails';
const lockMs = 5_000;
const jobMs = 20;
const workersAtOnce = 4;
/** How often a job may stall. It is above the default of one, since several faults may interrupt the same job. */
const stallsMax = 100;
/** Maximum attempts per job. An isolated node refuses to record a job's completion, and the libraries then treat the job as failed. */
const attempts = 100;
const complain = (error: unknown): void => console.error(String(error));

function tell(event: string, job: unknown): void {
  console.log(event, job, Date.now());
}

/** A job's payload. The number is wrapped in an object, because some libraries treat a bare 0 as no payload. */
interface Mail {
  readonly job: number;
}

async function send({ job }: Mail): Promise<void> {
  tell('began', job);
  await sleep(jobMs);
}

function bull(port: number): Bull.Queue<Mail> {
  const settings = { lockDuration: lockMs, stalledInterval: lockMs, maxStalledCount: stallsMax };
  return new Bull<Mail>(name, { redis: { host, port }, settings }).on('error', complain);
}

function beeQueue(port: number): BeeQueue<Mail> {
  const options = { prefix: '{bq}', redis: { host, port }, stallInterval: lockMs };
  return new BeeQueue<Mail>(name, options).on('error', complain);
}

const libraries: Readonly<Record<string, Library>> = {
  bullmq: {
    add: (port) => {
      const queue = new Queue<Mail>(name, { connection: { host, port } });
      queue.on('error', complain);
      return (job) => queue.add('send', { job }, { jobId: `mail-${job}`, attempts });
    },
    work: (port) =>
      new Worker<Mail>(name, ({ data }) => send(data), {
        connection: { host, port, maxRetriesPerRequest: null },
        concurrency: workersAtOnce,
        lockDuration: lockMs,
        stalledInterval: lockMs,
        maxStalledCount: stallsMax,
      })
        .on('error', complain)
        .on('failed', (_, error) => complain(error))
        .on('completed', ({ data }) => tell('completed', data.job)),
    left: async (port) => {
      const queue = new Queue(name, { connection: { host, port } });
      return await queue.getJobCounts('waiting', 'active', 'delayed', 'failed');
    },
  },
  bull: {
    add: (port) => {
      const queue = bull(port);
      return (job) => queue.add({ job }, { jobId: `mail-${job}`, attempts });
    },
    work: (port) => {
      const queue = bull(port)
        .on('failed', (_, error) => complain(error))
        .on('completed', ({ data }) => tell('completed', data.job));
      void queue.process(workersAtOnce, ({ data }) => send(data));
    },
    left: async (port) => {
      const { waiting, active, delayed, failed } = await bull(port).getJobCounts();
      return { waiting, active, delayed, failed };
    },
  },
  'bee-queue': {
    add: (port) => {
      const queue = beeQueue(port);
      return (job) => queue.createJob({ job }).setId(`mail-${job}`).save();
    },
    work: (port) => {
      const queue = beeQueue(port).on('succeeded', ({ data }) => tell('completed', data.job));
      queue.process(workersAtOnce, ({ data }: BeeQueue.Job<Mail>) => send(data));
      queue.checkStalledJobs(lockMs, (error) => void (error !== null && complain(error)));
    },
    left: async (port) => {
      const { waiting, active, delayed, failed } = await beeQueue(port).checkHealth();
      return { waiting, active, delayed, failed };
    },
  },
  'socket.io': {
    add: (port) => {
      const chat = openChat(
        () => new Redis({ host, port }),
        () => {},
      );
      return async (job) => (await chat).server.emit('news', job);
    },
    work: async (port) => {
      const { heard } = await openChat(
        () => new Redis({ host, port }),
        () => {},
      );
      for (let told = 0; ; await sleep(1)) while (told < heard.length) tell('began', heard[told++]);
    },
  },
  'graphql-redis-subscriptions': {
    add: (port) => {
      const messages = new RedisPubSub({ connection: { host, port } });
      return (job) => messages.publish('news', job);
    },
    work: (port) =>
      new RedisPubSub({ connection: { host, port } }).subscribe('news', (job) => tell('began', job)),
  },
};

// Bee-Queue causes unhandled rejections during faults, but recovers by itself.
process.on('unhandledRejection', complain);

const [libraryName = '', role, ...ports] = process.argv.slice(2);
const library = libraries[libraryName];
if (library === undefined) throw new Error(`one of ${Object.keys(libraries).join(', ')} is wanted`);
const [port = 0] = ports.map(Number);
if (role === 'work') await library.work(port);
else if (role === 'left') {
  console.log(JSON.stringify(await library.left?.(port)));
  process.exit();
} else {
  const adding = ports.map((each) => library.add(Number(each)));
  createInterface(process.stdin).on('line', (line) => {
    const job = Number(line);
    const add = adding[job % adding.length];
    const failed = (error: unknown): void => {
      console.error(String(error));
      tell('failed', job);
    };
    add?.(job).then(() => tell('added', job), failed);
  });
}
