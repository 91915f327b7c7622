/**
 * Runs the simulator's mixed workload on real nodes: plain writes (some at `w=1`), deletes, expiries, appends, conditional writes that
 * fail, transactions and scripts, all on the same keys. The simulator's checker verifies the history (`only-later-writes-win.ts`).
 *
 * A lost write is detectable only until the key is overwritten. So the load is sent in waves, and each wave uses fresh keys.
 */

import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

import { requestNode } from '../../../src/program/api-client/node-client.ts';
import { toViolations } from '../../../src/sim/scenarios/fault-phase.ts';
import type { Violation } from '../../../src/sim/checkers/violation.ts';
import {
  describeOperation,
  checkOnlyLaterWritesWin,
} from '../../../src/sim/checkers/only-later-writes-win.ts';
import { MixedClient } from '../../../src/sim/clients/mixed-client.ts';
import type { MixedOperation } from '../../../src/sim/clients/mixed-history.ts';
import { readFinalState, sendMixedRequests } from '../../../src/sim/clients/mixed-workload.ts';
import type { SimRandom } from '../../../src/sim/kernel/sim-random.ts';
import { smallClockOffsetMsMax, type FaultCluster } from './fault-cluster.ts';
import { toWriteOutcome } from './recorded-outcome.ts';
import { RedisConnections } from './redis-connections.ts';

const keysPerWave = 40;
const waveEveryMs = 1_500;
const waveMicros = 3_000_000;
/** Maximum concurrent waves. On a slow machine, more would only prevent restarted nodes from catching up. */
const wavesInFlightMax = 4;
/** The number of keys written by the earlier release that each wave reuses after an upgrade. */
const formerKeysPerWave = 10;
const giveUpAfterMs = 10_000;
const settledReaders = 16;

export class MixedLoad {
  readonly #cluster: FaultCluster;
  readonly #nodes: SimRandom;
  readonly #agent = new Agent({ keepAlive: true });
  readonly #redis = new RedisConnections(giveUpAfterMs);
  readonly #client: MixedClient;
  readonly #keys: string[] = [];
  /** Keys written through a coordinator whose clock was badly skewed. Their timestamps may not follow real-time order. */
  readonly #skewedKeys = new Set<string>();
  readonly #waves: Promise<void>;
  /**
   * The time when all nodes were first seen at the latest compatibility level. The guarantee for mixed writes applies only after this time.
   */
  #guaranteedFromMicros: number;
  #isOver = false;

  /** Starts the load immediately. `story`, the name of the fault scenario, is used as the key prefix. */
  constructor(cluster: FaultCluster, story: string, random: SimRandom) {
    this.#cluster = cluster;
    this.#nodes = random.fork('nodes');
    this.#guaranteedFromMicros = cluster.isUpgraded ? 0 : Infinity;
    this.#client = new MixedClient({
      quorum: cluster.local.settings.config.quorum,
      isSloppy: cluster.isSloppy,
      nowMicros,
      sleep: (micros) => sleep(micros / 1_000),
      sendRedis: (commands) =>
        this.#atSomeNode(commands.flat(), (id) => this.#redis.send(cluster.node(id).address, commands)),
      writeWithW1: (key, value) => this.#atSomeNode([key], (id) => this.#writeAtOne(id, key, value)),
    });
    this.#waves = this.#sendWaves(story, random);
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#waves;
  }

  get summary(): string {
    const { operations } = this.#client;
    const writes = operations.filter(
      ({ kind, outcome }) => outcome === 'acknowledged' && kind !== 'read' && kind !== 'check',
    );
    const plain = writes.filter(isPlainWrite);
    const judged = plain.filter(
      ({ key, startMicros }) => startMicros >= this.#guaranteedFromMicros && !this.#skewedKeys.has(key),
    );
    return (
      `${operations.length} mixed on ${this.#keys.length} keys (${writes.length - plain.length} atomic updates and ` +
      `${plain.length} plain writes acknowledged, ${judged.length} of these at the latest level and with bounded skew)`
    );
  }

  /** Reads all keys and checks the history. Call it only after all hints have been delivered and all replicas have converged. */
  async judge(): Promise<readonly Violation[]> {
    const shares = Array.from({ length: settledReaders }, (_, reader) =>
      this.#keys.filter((_key, index) => index % settledReaders === reader),
    );
    const unread = (await Promise.all(shares.map((keys) => readFinalState(this.#client, keys)))).flat();
    this.#agent.destroy();
    this.#redis.close();
    // At earlier compatibility levels, a plain write may be lost if the key also gets atomic updates. So treat its outcome as unknown.
    const operations = this.#client.operations.map((operation): MixedOperation => {
      const isUncovered = isPlainWrite(operation) && operation.startMicros < this.#guaranteedFromMicros;
      return isUncovered && operation.outcome === 'acknowledged'
        ? { ...operation, outcome: 'unknown' }
        : operation;
    });
    // After a restart, timestamps may be ahead by the tolerated skew.
    const skewMs = 2 * smallClockOffsetMsMax + this.#cluster.local.settings.config.timing.clockSkewMsMax;
    const judge = (isSkewed: boolean): readonly Violation[] =>
      checkOnlyLaterWritesWin({
        operations: operations.filter(({ key }) => this.#skewedKeys.has(key) === isSkewed),
        skewMicros: isSkewed ? Infinity : skewMs * 1_000,
        isLinearizable: this.#cluster.hasLinearizableKeys,
        isEvictable: () => false,
      });
    return [
      ...judge(false),
      ...judge(true),
      ...toViolations(
        'everything-is-served',
        unread.map((key) => `${key} cannot be read`),
      ),
    ];
  }

  /** Describes all operations on a key, one per line. */
  historyOf(key: string): readonly string[] {
    const operations = this.#client.operations.filter((operation) => operation.key === key);
    return operations.map(
      (operation) =>
        `${describeOperation(operation)}${operation.observedList ? ` saw [${operation.observedList.join(' ')}]` : ''}`,
    );
  }

  async #sendWaves(story: string, random: SimRandom): Promise<void> {
    const waves: Promise<void>[] = [];
    let formerKeys: string[] = [];
    while (!this.#isOver) {
      if (this.#guaranteedFromMicros === Infinity && this.#cluster.isUpgraded) {
        this.#guaranteedFromMicros = nowMicros();
        // Reuse only every second key, so that the final reads also cover keys that only the earlier release has written.
        formerKeys = this.#keys.filter((_, index) => index % 2 === 0);
      }
      const fresh = Array.from(
        { length: keysPerWave },
        (_, index) => `${story}-mixed-${waves.length}-${index}`,
      );
      this.#keys.push(...fresh);
      const keys = [...fresh, ...formerKeys.splice(0, formerKeysPerWave)];
      waves.push(
        sendMixedRequests(this.#client, {
          keys,
          durationMicros: waveMicros,
          random: random.fork(`wave ${waves.length}`),
        }),
      );
      await Promise.all([sleep(waveEveryMs), waves.at(-wavesInFlightMax)]);
    }
    await Promise.all(waves);
  }

  /** Sends a request to a random node. `words` must include the request's keys, so that they can be recorded in `#skewedKeys`. */
  async #atSomeNode<Answer>(
    words: readonly string[],
    send: (id: string) => Promise<Answer>,
  ): Promise<Answer> {
    const id = this.#nodes.pick(this.#cluster.ids);
    const startMs = performance.now();
    const answer = await send(id);
    const isRead = words[0] === 'GET';
    if (!isRead && this.#cluster.wasClockFarOff(id, startMs))
      for (const word of words) this.#skewedKeys.add(word);
    return answer;
  }

  async #writeAtOne(id: string, key: string, value: string | undefined): Promise<MixedOperation['outcome']> {
    const reply = await requestNode(this.#cluster.node(id).address, {
      path: `/kv/${key}?w=1`,
      ...(value === undefined ? { method: 'DELETE' } : { method: 'PUT', body: Buffer.from(value) }),
      headers: { accept: 'application/json' },
      agent: this.#agent,
      timeoutMs: giveUpAfterMs,
    });
    const { kind } = toWriteOutcome(reply);
    if (kind === 'stored') return 'acknowledged';
    return kind === 'refused' || kind === 'not-sent' ? 'refused' : 'unknown';
  }
}

function isPlainWrite({ kind }: MixedOperation): boolean {
  return kind === 'set' || kind === 'delete';
}

function nowMicros(): number {
  return Math.round(performance.now() * 1_000);
}
