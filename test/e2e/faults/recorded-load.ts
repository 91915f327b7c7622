/**
 * Clients that run while faults are injected. Each client uses one node, and puts, gets and deletes a small set of shared keys.
 *
 * Each client issues its requests sequentially and independently, so a client that waits for an isolated node does not block the others.
 */

import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

import type { Dot } from '../../../src/core/record/dot.ts';
import { acknowledgedDot, returnedDot, History, type Operation } from '../../../src/sim/clients/history.ts';
import type { SimRandom } from '../../../src/sim/kernel/sim-random.ts';
import type { FaultCluster } from './fault-cluster.ts';
import { RecordedClient, type RecordedNode } from './recorded-client.ts';

const clientsPerNode = 2;
const keyCount = 12;
const valueBytesMin = 20;
/** The largest values span about forty packets, so a connection can break in the middle of a frame. */
const valueBytesMax = 60_000;
const putPerMillion = 450_000;
const deletePerMillion = 100_000;
/** The fraction of writes that send the client's last seen version as their causal context. */
const contextPerMillion = 500_000;
/** The mean pause between requests. It keeps three nodes and their clients well below two cores, so that faults are injected on time. */
const pauseMs = 20;
/** The pause between requests while the client's node is down. */
const pauseWhileDownMs = 50;

export class RecordedLoad {
  readonly history = new History();
  readonly keys: readonly string[];
  readonly client: RecordedClient;
  readonly #agent = new Agent({ keepAlive: true });
  readonly #clients: readonly Promise<void>[];
  #stopped = false;

  /** Starts the clients immediately. `name` is the key prefix, and `quorum` overrides R and W for every request. */
  constructor(
    cluster: FaultCluster,
    { name, quorum }: { readonly name: string; readonly quorum?: number },
    random: SimRandom,
  ) {
    this.keys = Array.from({ length: keyCount }, (_, index) => `${name}-${index}`);
    this.client = new RecordedClient(this.history, this.#agent, quorum);
    this.#clients = cluster.ids.flatMap((id) =>
      Array.from({ length: clientsPerNode }, (_, index) =>
        this.#work(cluster.node(id), random.fork(`client ${index} of ${id}`)),
      ),
    );
  }

  /** Stops the clients, and waits for their current operations to finish. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#clients);
  }

  /** Closes the connections. No requests may be sent afterwards. */
  close(): void {
    this.#agent.destroy();
  }

  /** The id of the next operation. Pass it to `outcomes` to count only operations that start from now on. */
  get mark(): number {
    return this.history.nextId;
  }

  /** Counts the outcomes of a node's operations, by kind and by error code. `since` is an earlier value of `mark`. */
  outcomes(id: string, since: number): ReadonlyMap<string, number> {
    const counts = new Map<string, number>();
    for (const operation of this.history.operations.slice(since - 1)) {
      const outcome = operation.end?.outcome;
      if (operation.node !== id || outcome === undefined) continue;
      for (const name of 'code' in outcome ? [outcome.kind, outcome.code] : [outcome.kind]) {
        counts.set(name, (counts.get(name) ?? 0) + 1);
      }
    }
    return counts;
  }

  async #work(node: RecordedNode, random: SimRandom): Promise<void> {
    const seen = new Map<string, Dot>();
    while (!this.#stopped) {
      const key = random.pick(this.keys);
      const context = random.chance(contextPerMillion) ? seen.get(key) : undefined;
      const operation = await this.#operate(node, key, context, random);
      const dot = returnedDot(operation) ?? acknowledgedDot(operation);
      if (dot !== undefined) seen.set(key, dot);
      const isDown = operation.end?.outcome.kind === 'not-sent';
      await sleep(isDown ? pauseWhileDownMs : random.between(1, 2 * pauseMs));
    }
  }

  #operate(node: RecordedNode, key: string, context: Dot | undefined, random: SimRandom): Promise<Operation> {
    const kind = random.below(1_000_000);
    if (kind < putPerMillion) {
      return this.client.put(node, key, random.skewed(valueBytesMin, valueBytesMax), context);
    }
    if (kind < putPerMillion + deletePerMillion) return this.client.delete(node, key, context);
    return this.client.get(node, key);
  }
}
