/** BullMQ with a prefix that is no key group, so that each of its scripts is a transaction over undeclared keys. */

import { Queue, Worker } from 'bullmq';

import { exitWithError, workerAddresses } from './fleet.ts';

const jobCount = 2_000;
const options = { prefix: 'shop', connection: { host: '127.0.0.1', port: Number(process.argv[2]) } };
const queue = new Queue<number>('mails', options);
const jobs = Array.from({ length: jobCount }, (_, data) => ({ name: 'send', data, opts: { attempts: 2 } }));

process.on('uncaughtException', exitWithError);
await report('started');
await queue.addBulk(jobs);
await report('added');
await queue.drain();
await report('drained');

await queue.addBulk(jobs);
let attempts = 0;
const workers = workerAddresses.map(
  (connection) =>
    new Worker<number>(
      'mails',
      ({ data, attemptsMade }) => {
        attempts++;
        return data % 100 === 0 && attemptsMade === 0
          ? Promise.reject(new Error('try again'))
          : Promise.resolve(data);
      },
      { ...options, connection, concurrency: 2 },
    ),
);
await new Promise<void>((resolve, reject) => {
  let completed = 0;
  for (const worker of workers)
    worker.on('error', reject).on('completed', () => {
      if (++completed === jobCount) resolve();
    });
});
await Promise.all(workers.map((worker) => worker.close()));
await report(`ran ${attempts} attempts`);
await report(`cleaned ${(await queue.clean(0, 0, 'completed')).length}`);
await queue.obliterate();
await report('obliterated');
await queue.close();

async function report(step: string): Promise<void> {
  console.log(
    `result ${step}: ${JSON.stringify(await queue.getJobCounts('waiting', 'active', 'completed', 'failed'))}`,
  );
}
