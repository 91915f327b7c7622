import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  checkJobsAreTakenOnce,
  checkWorkersAreServed,
  type JobRequest,
  type StoredQueue,
} from './jobs-are-taken-once.ts';

const take: JobRequest = {
  kind: 'take',
  client: 'a',
  connection: 'A',
  token: 'take-1',
  jobId: '1',
  error: undefined,
};
const job = { id: '1', add: 'add-0', take: 'take-1', takeCount: 1 };
const queue: StoredQueue = { lastId: 1, waiting: [], active: ['1'], jobs: [job] };
const failWith = (error: string): JobRequest => ({ ...take, jobId: undefined, error });

test('a stored job must be whole, and agree with the replies', () => {
  for (const [request, change, expected] of [
    [take, {}, /^$/],
    [failWith('UNKNOWN'), {}, /^$/],
    [failWith('TRYAGAIN'), {}, /is stored in the jobs \[1\]/],
    [{ ...take, token: 'take-2' }, {}, /is stored in the jobs \[\]/],
    [take, { active: [] }, /lost/],
    [take, { jobs: [{ ...job, takeCount: 2 }] }, /taken twice/],
    [take, { jobs: [{ ...job, add: null }] }, /half written/],
    [take, { waiting: ['1'] }, /half written/],
    [take, { lastId: 0 }, /half written/],
  ] as const)
    assert.match(checkJobsAreTakenOnce([request], { ...queue, ...change })[0]?.message ?? '', expected);
});

test('no request may fail, and each worker must get half of its fair share', () => {
  const requests = [take, take, take, { ...take, client: 'b', connection: 'B' }];
  assert.deepEqual(checkWorkersAreServed(requests), []);
  assert.match(JSON.stringify(checkWorkersAreServed([...requests, take])), /only 1 of 5/);
  assert.match(JSON.stringify(checkWorkersAreServed([failWith('TRYAGAIN')])), /failed/);
});

test('small turns excuse a small share, but missed turns and an unfair connection do not', () => {
  const check = (clients: string): string =>
    JSON.stringify(
      checkWorkersAreServed(
        Array.from(clients, (client, index) => ({
          ...take,
          client,
          connection: client >= 'x' ? 'Z' : 'A',
          jobId: String(index + 1),
        })),
      ),
    );
  assert.equal(check('abcdxabcdyabcdzabcd'), '[]');
  assert.match(check('ababababz'), /z on Z took only 1 of 9/);
  assert.match(check('abzbzbzbz'), /a on A took only 1 of 9/);
});
