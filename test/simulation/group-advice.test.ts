/** Which workloads make a node propose a key group. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { createAdviceLogger } from '../../src/frontends/http/monitoring/group-advice.ts';
import { withWorkers } from '../support/redis/simulated-workers.ts';
import { second } from '../support/replica/sim-harness.ts';

const limit = (prefix: string): string =>
  `EVAL "for _, key in ipairs(KEYS) do redis.call('INCR', key) end" 2 ${prefix}settings ${prefix}running`;
const addJob = `EVAL "return redis.call('HSET', 'mq:mail:job:' .. redis.call('INCR', KEYS[1]), 'a', 1)" 1 mq:mail:id`;

interface Workload {
  readonly request: string;
  /** The member of each client. */
  readonly members?: readonly number[];
  readonly workers?: number;
  readonly groups?: string;
}

const workloads: Readonly<Record<string, Workload>> = {
  'scripts that conflict across nodes get a key group proposed, once': {
    request: limit('b_api_'),
    groups: '{},b_api_',
  },
  'undeclared keys count for the proposed key group': { request: addJob, groups: '{},mq:mail:' },
  'the workers of one node get no key group proposed': {
    request: limit('b_api_'),
    members: [0, 1],
    workers: 2,
  },
  'keys that have a group get no other proposed': { request: limit('app:{api}') },
};

for (const [title, { request, members = [0, 1, 2], workers = 1, groups }] of Object.entries(workloads)) {
  test(`${title} [slow]`, () =>
    withWorkers(workers, {}, async ({ nodes, connect }) => {
      const clients = members.map((index) => connect(nodes[index] ?? assert.fail()));
      const { node, history } = clients[0]?.session.server ?? assert.fail();
      const logged: (string | undefined)[] = [];
      const logAdvice = createAdviceLogger(node, history.traffic.prefixes, {
        log: (_level, _event, message) => void logged.push(/settings --groups '(.*)'$/.exec(message)?.[1]),
        count: () => {},
      });
      for (const nowMs of [5_000, 10_000]) {
        assert.equal(logged.length, 0, 'one burst is not enough');
        // A node keeps its lease for several scripts, so the number of conflicts depends on time.
        const endMs = node.wallNow() + (groups === undefined ? 200 : 1_200);
        await Promise.all(
          clients.map(async (client) => {
            while (node.wallNow() < endMs) await client.call(request);
          }),
        );
        history.traffic.endInterval(nowMs);
        logAdvice();
      }
      logAdvice();
      assert.deepEqual(logged, groups === undefined ? [] : [groups]);
      assert.deepEqual(node.members.settings.groups, ['{}']);
    }));
}

test('a script gets its reply if it has not loaded a large value of its key group', () =>
  withWorkers(1, { nodes: 5 }, async ({ world, nodes, machine, connect }) => {
    assert.equal(await connect(machine(1)).call('SETRANGE {a}large 19999 x'), 20_000);
    const script = `"return redis.call('INCRBY', KEYS[1], redis.call('EXISTS', KEYS[2]))"`;
    for (const [index, node] of nodes.entries()) {
      await world.sleep(second);
      assert.equal(await connect(node).call(`EVAL ${script} 2 {a}count {a}large`), index + 1);
    }
  }));
