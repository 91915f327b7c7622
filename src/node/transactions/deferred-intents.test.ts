import assert from 'node:assert/strict';
import { test } from 'node:test';

import { bytes } from '../../../test/support/node/sim-harness.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import type { Dot } from '../../core/record/dot.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { toNamedKey, type NamedKey } from '../consensus/pending-update.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { DeferredIntents } from './deferred-intents.ts';

const { intentDeferralMs, intentDeferralMsMax, singleRewritesMax } = replicaLimits;
const toKey = (name: string): NamedKey => toNamedKey(bytes(name), murmur3);
const toDot = (wallMs: number): Dot => ({ wallMs, counter: 0, actor: 'n1.a' });

/** The keys `urgent`, `busy`, `contended` and `down` behave as they are named. */
class Coordinator {
  readonly clock = new ManualClock();
  readonly rewrites: string[] = [];
  readonly busyNames = new Set(['busy', 'contended']);
  readonly intents = new DeferredIntents({
    clock: this.clock,
    isUrgent: ({ name }) => name.includes('urgent'),
    isContended: ({ name }) => name.includes('contended'),
    isBusy: ({ name }) => this.busyNames.has(name),
    rewrite: (keys) => {
      this.rewrites.push(keys.map(({ name }) => name).join(' '));
      return Promise.resolve(keys.every(({ name }) => name !== 'down'));
    },
  });

  commit(names: string, wallMs: number): Promise<boolean> {
    return this.intents.replace(names.split(' ').map(toKey), toDot(wallMs));
  }

  advance(ms: number): void {
    for (let count = 0; count < ms; count++) this.clock.advance(1);
  }
}

test('intents are rewritten later and together, urgent ones at once, and those of busy keys last', async () => {
  const node = new Coordinator();
  const results = Promise.all([node.commit('a urgent', 1), node.commit('b busy', 2)]);
  assert.deepEqual(node.rewrites, ['urgent']);
  node.advance(2 * intentDeferralMs);
  assert.deepEqual(node.rewrites, ['urgent', 'a b']);
  node.advance(intentDeferralMsMax);
  assert.deepEqual(node.rewrites, ['urgent', 'a b', 'busy']);
  assert.deepEqual(await results, [true, true]);
});

test('urgent intents of contended keys are rewritten one by one, unless they are many', () => {
  const node = new Coordinator();
  void node.commit('urgent-1 urgent-contended-1 urgent-2 urgent-contended-2', 1);
  assert.deepEqual(node.rewrites.splice(0), [
    'urgent-contended-1',
    'urgent-contended-2',
    'urgent-1 urgent-2',
  ]);
  const names = Array.from({ length: singleRewritesMax + 1 }, (_, index) => `urgent-contended-${index}`);
  void node.commit(names.join(' '), 2);
  assert.deepEqual(node.rewrites, [names.join(' ')]);
});

test('no intent of a transaction is rewritten while a contended key of it has an update in flight', () => {
  const node = new Coordinator();
  void node.commit('contended a', 1);
  node.advance(5 * intentDeferralMsMax);
  assert.deepEqual(node.rewrites, []);
  node.busyNames.clear();
  node.advance(intentDeferralMs);
  assert.deepEqual(node.rewrites, ['contended a']);
});

test('only a later chosen version makes the rewrite of an intent unnecessary', async () => {
  const node = new Coordinator();
  const result = node.commit('a b c', 2);
  for (const [index, name] of ['a', 'b', 'c'].entries()) node.intents.onChosen(toKey(name), toDot(1 + index));
  node.advance(2 * intentDeferralMs);
  assert.deepEqual([await result, node.rewrites], [true, ['a b']]);
});

test('an unavailable key leaves only its own transaction unresolved', async () => {
  const node = new Coordinator();
  const results = Promise.all([node.commit('a down', 1), node.commit('b c', 2)]);
  node.advance(2 * intentDeferralMs);
  assert.deepEqual(await results, [false, true]);
});
