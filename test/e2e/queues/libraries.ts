/**
 * One process of a program that uses a queue library, or one for messages, as it comes from npm:
 *
 *   node libraries.ts <library> work <port>       does the jobs that it gets from this node
 *   node libraries.ts <library> add <port> …      adds the jobs whose numbers it reads, at these nodes in turn
 *   node libraries.ts <library> left <port>       prints how many jobs are not done, by their state
 *
 * It prints events as lines, such as `began 7 1766318400000`: the job, and when. Errors go to stderr. Locks of jobs are
 * short, so that those of a lost worker begin again soon.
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
  /** Adds a job. The same job may be sent again if it rejects. */
  readonly add: (port: number) => (job: number) => Promise<unknown>;
  readonly work: (port: number) => unknown;
  /** Absent for messages, which nobody keeps. */
  readonly left?: (port: number) => Promise<object>;
}

const host = '127.0.0.1';
const name = 'mails';
const lockMs = 5_000;
const jobMs = 20;
const workersAtOnce = 4;
/** Above the default of one, since a node may be hit several times during the same job. */
const stallsMax = 100;
/** A node that is cut off refuses to record a job's completion, which these libraries treat as a failed job. */
const attempts = 100;
const complain = (error: unknown): void => console.error(String(error));

function tell(event: string, job: unknown): void {
  console.log(event, job, Date.now());
}

/** The content of a job. Some libraries take a bare 0 for none. */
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

// Bee-Queue leaves promises that nobody awaits, and recovers automatically.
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
