/** The decisions of a quorum write. The replicas are a, b and c; x, y and z are other nodes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../core/config.ts';
import { jointReplicaSet, voteWeight } from '../../core/ring/quorum.ts';
import { WriteTally, type WriteAction, type WriteQuorums } from './write-tally.ts';

const ids = (names: string): NodeId[] => names.split(' ') as NodeId[];

type Options = Partial<WriteQuorums> & { readonly strict?: true; readonly mustBeSafe?: false };

const moving: Options = { replicaSet: jointReplicaSet(ids('a b c'), ids('a b x')) };
const workers: Options = { machines: new Map(ids('x y').map((id) => [id, 'x' as NodeId])) };

/**
 * Runs a list of events. `a+` means that a has stored the write, `a-` that it has failed, `a!` that it has refused because the key is
 * under consensus, and `a~` that it has replied late. `xc?` asks x to store a hint for c, and `xc+` or `xc-` is its reply. `a*` plans the
 * safety hints, with a as the coordinator.
 */
function tallyAfter(events: string, options: Options = {}): WriteTally {
  const quorums = {
    replicaSet: jointReplicaSet(ids('a b c')),
    w: 2,
    plainWriteQuorum: 2,
    machines: undefined,
    ...options,
  };
  const tally = new WriteTally(quorums);
  for (const event of events.split(' ')) {
    const [nodeId = assert.fail(), hintFor] = event.slice(0, -1).split('') as NodeId[];
    const isCounted = hintFor === undefined || options.strict !== true;
    const target = {
      nodeId,
      hintFor,
      weight: isCounted ? voteWeight(quorums.replicaSet, hintFor ?? nodeId) : 0,
    };
    const sign = event.at(-1);
    if (sign === '?') tally.expect(target);
    if (sign === '+') tally.addAck(target);
    if (sign === '!') tally.noteRefusal({ target, code: 'AGREED', message: '' });
    if (sign === '!' || sign === '-') tally.addFailure(target);
    if (sign === '~') tally.noteLateCopy(nodeId);
    if (sign === '*') tally.planSafetyHints(nodeId);
  }
  return tally;
}

const decisions: readonly (readonly [
  title: string,
  events: string,
  action: WriteAction,
  options?: Options,
])[] = [
  ['one copy is not enough', 'a+', 'wait'],
  ['W replicas acknowledge a write', 'a+ b+', 'acknowledge'],
  ['one replica may fail', 'a+ b- c+', 'acknowledge'],
  ['two may not', 'a+ b- c-', 'fail'],
  ['a write fails only after the last reply', 'a- b-', 'wait'],
  ['W = 3 waits for every replica', 'a+ b+', 'wait', { w: 3 }],
  ['a late copy does not count toward W', 'a+ b- b~ c-', 'fail'],

  ['a hint in flight keeps a write open', 'a+ b- xc? c-', 'wait'],
  ['a strict quorum counts no hints', 'a+ b- xc? c- xc+', 'fail', { strict: true }],
  ['a replica and a hint are not safe', 'a+ xc? c- xc+', 'hint soon'],
  ['a second replica makes them safe', 'a+ xc? c- xc+ b+', 'acknowledge'],
  ['so does a late copy', 'a+ xc? c- xc+ c~', 'acknowledge'],
  ['without a second replica they need a safety hint', 'a+ xc? c- xc+ b-', 'hint now'],
  ['safety hints are requested once', 'a+ xc? c- xc+ b- a* aa?', 'wait'],
  ['a safety hint makes a write safe', 'a+ xc? c- xc+ b- a* aa? aa+', 'acknowledge'],
  ['W copies without it fail', 'a+ xc? c- xc+ b- a* aa? aa-', 'fail'],
  ['W hints are safe', 'xb? b- yc? c- xb+ yc+', 'acknowledge'],
  ['hints on one machine count once', 'xb? b- yc? c- xb+ yc+', 'hint soon', workers],
  ['W = 1 needs a hint, and waits for no replica', 'a+', 'hint now', { w: 1 }],
  ['a write outside Paxos needs only W', 'a+', 'acknowledge', { w: 1, mustBeSafe: false }],

  ['one replica under consensus decides nothing', 'a!', 'wait'],
  ['a quorum outvotes it', 'a! b+ c+', 'acknowledge'],
  ['Paxos starts once W is out of reach', 'a! b-', 'run paxos'],
  ['hints do not outvote it', 'a! xb? b- yc? c- xb+ yc+', 'run paxos'],
  ['Paxos replaces safety hints', 'a+ xc? c- xc+ b!', 'run paxos'],

  ['W former owners are not enough', 'a+ c+', 'wait', moving],
  ['nor are W new owners', 'a+ x+', 'wait', moving],
  ['W of each are enough', 'a+ c+ x+', 'acknowledge', moving],
  ['a hint counts in the sets of its replica', 'a+ c+ yb? b- yb+', 'hint soon', moving],
  ['an owner that stays counts in both sets', 'a+ b+', 'acknowledge', moving],
];

for (const [title, events, action, options] of decisions) {
  test(`${title}: ${events} → ${action}`, () =>
    assert.equal(tallyAfter(events, options).next({ mustBeSafe: options?.mustBeSafe ?? true }), action));
}

const plans: readonly (readonly [
  title: string,
  events: string,
  coordinator: string,
  hints: string,
  options?: Options,
])[] = [
  ['a replica stores a safety hint for itself', 'a+ xc? c- xc+', 'a', 'aa'],
  ['another coordinator stores it for a replica with a copy', 'b+ xc? c- xc+', 'z', 'zb'],
  ['a machine stores no second hint', 'a+ xc? c- xc+', 'y', 'aa', workers],
  ['safety hints add up to W', 'a+ b+', 'z', 'za aa', { plainWriteQuorum: 3 }],
];

for (const [title, events, coordinator, hints, options] of plans) {
  test(title, () => {
    const planned = tallyAfter(events, options).planSafetyHints(coordinator as NodeId);
    assert.equal(planned.map(({ nodeId, hintFor }) => `${nodeId}${hintFor}`).join(' '), hints);
  });
}

test('a reply that was not expected is a bug', () =>
  assert.throws(() => tallyAfter('a+ b+ c+ xc+'), /outstanding/));

test('safety hints for a write without W copies, or for a second time, are a bug', () => {
  for (const events of ['a+ a*', 'a+ xc? c- xc+ a* a*'])
    assert.throws(() => tallyAfter(events), /planned once/);
});
