import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { Member, NodeId } from '../../../core/config.ts';
import { choosePath, twoPhaseReasons, type CommitPath, type PathFacts } from './choose-path.ts';

const member = (id: string): Member => ({ id: id as NodeId, weight: 1, zone: '' });
const members = ['n1', 'n2', 'n3'].map(member);
const config = { members, quorum: { n: 3, r: 2, w: 2 }, quorumMode: 'strict' } as const;
const atTheLimits: PathFacts = {
  ...{
    config,
    level: 8,
    hasRegions: false,
    syncsBeforeAck: true,
    areAllHealthy: true,
    areReplicasSettled: true,
  },
  ...{ isFastPath: true, usesCache: false, recordCount: 1_024, newBytes: 2 ** 20, oldBytes: 2 ** 25 },
  ...{ mustRewrite: false, isPaused: false, hasGrants: true },
};

test('a transaction commits directly only if every condition holds, and each other case has its reason', () => {
  const cases: readonly (readonly [Partial<PathFacts>, CommitPath])[] = [
    [{}, 'direct'],
    [{ level: 7 }, 'level'],
    [{ config: { ...config, members: [...members, member('n4')] } }, 'topology'],
    [{ config: { ...config, members: members.slice(1) } }, 'topology'],
    [
      { config: { ...config, members: members.map((each) => ({ ...each, node: 'n1' as NodeId })) } },
      'topology',
    ],
    [{ hasRegions: true }, 'topology'],
    [{ areReplicasSettled: false }, 'topology'],
    [{ config: { ...config, quorum: { n: 3, r: 1, w: 2 } } }, 'settings'],
    [{ config: { ...config, quorum: { n: 3, r: 2, w: 3 } } }, 'settings'],
    [{ config: { ...config, quorumMode: 'sloppy' } }, 'settings'],
    [{ syncsBeforeAck: false }, 'settings'],
    [{ areAllHealthy: false }, 'health'],
    [{ isFastPath: false }, 'contention'],
    [{ mustRewrite: true }, 'rewrite'],
    [{ usesCache: true }, 'cache'],
    [{ recordCount: 1_025 }, 'size'],
    [{ newBytes: 2 ** 20 + 1 }, 'size'],
    [{ oldBytes: 2 ** 25 + 1 }, 'size'],
    [{ isPaused: true }, 'paused'],
    [{ hasGrants: false }, 'grant'],
  ];
  for (const [facts, path] of cases)
    assert.equal(choosePath({ ...atTheLimits, ...facts }), path, JSON.stringify(facts));
  assert.deepEqual([...new Set(cases.map(([, path]) => path))], ['direct', ...twoPhaseReasons]);
});
