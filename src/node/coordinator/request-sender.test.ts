/** Requests in flight while the replicas of their keys change. */

import assert from 'node:assert/strict';
import test from 'node:test';

import { placementFor } from '../../../test/support/core/placement-for.ts';
import { createNodeClock } from '../../../test/support/node/replica-harness.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { SiblingKeys } from '../../core/siblings/sibling-keys.ts';
import { defaultTiming, type NodeConfig, type NodeId } from '../../core/config.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import type { ErrorCode } from '../../core/errors.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { InFlightWrites } from '../replica/closed-timestamp.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import type { WriteOutcome } from '../requests/api/request-outcomes.ts';
import type { OnResult } from '../peers/rpc/remote-calls.ts';
import { createWrite } from '../requests/api/client-request.ts';
import { RequestSender } from './request-sender.ts';

const self = 'n1' as NodeId;
const members = ['n2', 'n3', 'n4'].map((id) => ({ id: id as NodeId, weight: 1, zone: id }));
const timeoutMs = 1_000;

/** A node that coordinates for three replicas, which all refuse writes with one code. */
class Harness {
  readonly clock = new ManualClock();
  readonly finished: ((outcome: WriteOutcome | undefined) => void)[] = [];
  isInGroup = false;
  readonly outcomes: (WriteOutcome | undefined)[] = [];
  readonly #calls = { isStopped: false, isEpochStale: false };
  readonly #sender: RequestSender;
  readonly #changeOwners: () => void;

  constructor(code: ErrorCode, answerMs: number) {
    const { clock } = this;
    const quorum = { n: 3, r: 2, w: 2 };
    const config = {
      id: self,
      members,
      partitions: 4,
      quorum,
      timing: defaultTiming,
    } as unknown as NodeConfig;
    const refuse = (peers: readonly NodeId[], _request: unknown, _ms: number, onResult: OnResult): void => {
      const refused = { kind: 'stored', count: 1, refusals: [{ index: 0, code, message: '' }] } as const;
      for (const peer of peers) clock.startTimer(answerMs, () => onResult(peer, refused));
    };
    const nodeContext = {
      config,
      placement: placementFor(config),
      rpc: Object.assign(this.#calls, { call: refuse, batch: (work: () => void) => work() }),
      replica: { hasConsensusVersion: () => false },
      nodeClock: createNodeClock(clock),
      clock,
      checksum: crc32,
      siblingKeys: new SiblingKeys(),
      observer: { count: () => undefined, log: () => undefined },
      isUp: () => true,
      inFlightWrites: new InFlightWrites(),
      consensus: { completePlainWrite: () => new Promise((resolve) => this.finished.push(resolve)) },
    } as unknown as NodeContext;
    this.#sender = new RequestSender(nodeContext, 'n1.a', { has: () => this.isInGroup });
    this.#changeOwners = () => this.#sender.switchEpoch({ ...nodeContext });
  }

  write(): void {
    const key = new TextEncoder().encode('list');
    const write = createWrite(murmur3, { key, value: key, timeoutMs, client: undefined }, () => undefined);
    this.#sender.sendWrites([write], 0, (_, outcome) => this.outcomes.push(outcome));
  }

  changeOwners(): void {
    this.#calls.isStopped = true;
    this.#changeOwners();
  }

  /** Lets time pass in small increments, so that the node can run in between. */
  async pass(stepMs: number, steps = 1): Promise<void> {
    for (let step = 0; step < steps; step++) {
      this.clock.advance(stepMs);
      await new Promise((resolve) => setImmediate(resolve));
    }
  }
}

test('a write that became an atomic update does not restart under a new placement', async () => {
  const harness = new Harness('AGREED', 0);
  harness.write();
  await harness.pass(0);
  assert.equal(harness.finished.length, 1);
  harness.changeOwners();
  // One of its attempts may have taken effect, and only that update knows of them.
  const dot = { wallMs: 1, counter: 0, actor: 'n1.a' };
  const counts = { acknowledged: 0, required: 2 };
  const unknown: WriteOutcome = { kind: 'unknown', code: 'QUORUM_NOT_MET', dot, message: '', ...counts };
  harness.finished[0]?.(unknown);
  await harness.pass(0, 3);
  assert.deepEqual([harness.outcomes, harness.finished.length], [[unknown], 1]);
});

test('a write that restarts under a new placement keeps its deadline', async () => {
  const harness = new Harness('STALE_VERSION', 300);
  harness.write();
  harness.changeOwners();
  await harness.pass(100, 8);
  assert.equal(harness.outcomes.length, 0, 'it was refused, and tries again');
  await harness.pass(100, 2);
  assert.deepEqual(
    harness.outcomes.map((outcome) => outcome?.kind),
    ['unknown'],
  );
});

test('a write whose group was enabled while it was in flight is finished by its replicas, or passed on if none has it', async () => {
  const harness = new Harness('STALE_VERSION', 0);
  harness.write();
  harness.isInGroup = true;
  harness.changeOwners();
  await harness.pass(1, 4);
  assert.equal(harness.finished.length, 1);
  harness.finished[0]?.(undefined);
  await harness.pass(0, 3);
  assert.deepEqual(harness.outcomes, [undefined]);
});
