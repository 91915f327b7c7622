/** GroupMQ, whose scripts declare only the queue's namespace, and compute all key names. Each worker also adds jobs. */

import { setTimeout as sleep } from 'node:timers/promises';

import { Queue, Worker } from 'groupmq';
import { Redis } from 'ioredis';

import { exitWithError, runBatches, workerAddresses } from './fleet.ts';

const groupsPerWorker = 5;
const jobsPerGroup = 10;
const jobCount = workerAddresses.length * groupsPerWorker * jobsPerGroup;
/** The numbers of each group's jobs, in the order in which they ran. */
const runs = new Map<string, readonly number[]>();

const queues = workerAddresses.map((address) => {
  const queue = new Queue<number>({ redis: new Redis(address), namespace: 'orders' });
  new Worker<number>({
    queue,
    handler: ({ groupId, data }) =>
      Promise.resolve(void runs.set(groupId, [...(runs.get(groupId) ?? []), data])),
    onError: exitWithError,
  }).on('error', exitWithError);
  return queue;
});

await runBatches(async () => {
  runs.clear();
  await Promise.all(queues.map(addJobs));
  while ([...runs.values()].flat().length < jobCount || (await queues[0]?.getActiveCount()) !== 0)
    await sleep(10);
  const orders = new Set([...runs.values()].map((numbers) => numbers.join()));
  return `${runs.size} groups ran ${[...orders].join(' or ')}, ${await queues[0]?.getWaitingCount()} waiting`;
});

async function addJobs(queue: Queue<number>, worker: number): Promise<void> {
  const groupIds = Array.from({ length: groupsPerWorker }, (_, index) => `customer-${worker}-${index}`);
  for (let data = 0; data < jobsPerGroup; data++)
    await Promise.all(groupIds.map((groupId) => queue.add({ groupId, data })));
}
