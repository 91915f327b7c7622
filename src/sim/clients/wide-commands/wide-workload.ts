/**
 * Clients that send commands on many keys (`wide-forms.ts`), each through a random node, beside a client that sends small requests.
 *
 * A command takes one or two key sets, which are shared or belong to its client. So commands meet on all of their keys, on some, or on
 * none. One shared key set has a single key, on which plain writes meet the transactions.
 */

import type { SimRandom } from '../../kernel/sim-random.ts';
import type { Workload } from '../../plans/swarm-plan.ts';
import { classifyReply, type MixedCluster } from '../mixed-client.ts';
import { findErrorText } from '../sim-redis-client.ts';
import { mget, mset, overLimitForms, smallForms, wideForms, type WideForm } from './wide-forms.ts';
import { isBusy, type KeySet, type Observed, type WideRequest } from './wide-history.ts';

const commandsPerOverLimit = 100;
const attemptsMax = 12;
const backoffMicros = { first: 50_000, max: 5_000_000 };
const smallPauseMicrosMax = 400_000;

export class WideWorkload {
  /** In the order of their replies. Each retry is a request of its own. */
  readonly requests: WideRequest[] = [];
  /** The last attempt of each command that got `BUSY` every time. */
  readonly starved: WideRequest[] = [];
  readonly #cluster: MixedCluster;
  readonly #random: SimRandom;
  readonly #sharedKey = createKeySet('shared-key', { width: 1, isShared: true });
  readonly #smallKey = createKeySet('small-key', { width: 1, isShared: false });
  readonly #sharedSets: readonly KeySet[];
  /** One for each client. */
  readonly #ownSets: readonly KeySet[];
  #lastId = 0;

  /** `workload.keys` is the width of the widest key sets. */
  constructor(cluster: MixedCluster, workload: Workload, random: SimRandom) {
    this.#cluster = cluster;
    this.#random = random;
    const widthMax = Math.max(2, workload.keys);
    const drawWidth = (): number => random.skewed(2, widthMax);
    this.#sharedSets = [
      createKeySet('shared', { width: widthMax, isShared: true }),
      createKeySet(random.pick(['other', '{grouped}']), { width: drawWidth(), isShared: true }),
    ];
    this.#ownSets = Array.from({ length: workload.clients }, (_, index) =>
      createKeySet(`own${index}`, { width: random.pick([widthMax, drawWidth()]), isShared: false }),
    );
  }

  /** Each client sends `commandCount` commands, one after another. All start at once. */
  async sendBurst(commandCount: number): Promise<void> {
    const random = this.#random;
    const runClient = async (ownSet: KeySet): Promise<void> => {
      for (let sent = 0; sent < commandCount; sent++) await this.#sendWide(ownSet);
    };
    const state = { isDone: false };
    const runSmallClient = async (): Promise<void> => {
      while (!state.isDone) {
        await this.#sendUntilAdmitted(random.pick(smallForms), [
          random.pick([this.#sharedKey, this.#smallKey]),
        ]);
        await this.#cluster.sleep(random.below(smallPauseMicrosMax));
      }
    };
    await Promise.all([
      Promise.all(this.#ownSets.map(runClient)).then(() => (state.isDone = true)),
      runSmallClient(),
    ]);
  }

  /** Sets the shared keys, so that the first deletes and reads have something to find. */
  async fill(): Promise<void> {
    await Promise.all(this.#sharedSets.map((keySet) => this.#sendUntilAdmitted(mset, [keySet])));
  }

  async readAll(): Promise<void> {
    const keySets = [this.#sharedKey, this.#smallKey, ...this.#sharedSets, ...this.#ownSets];
    await Promise.all(keySets.map((keySet) => this.#sendUntilAdmitted(mget, [keySet])));
  }

  async #sendWide(ownSet: KeySet): Promise<void> {
    const random = this.#random;
    const form = random.pick(random.below(commandsPerOverLimit) === 0 ? overLimitForms : wideForms);
    const first = random.pick([ownSet, ownSet, ...this.#sharedSets]);
    const second = random.pick([ownSet, this.#sharedKey, ...this.#sharedSets]);
    // A count over two key sets would not say which of them exists.
    const keySets = form.isCount === true || random.below(2) === 0 ? [first] : [...new Set([first, second])];
    const { outcome } = await this.#sendUntilAdmitted(form, keySets);
    // The next write would hide what a failed one has left behind.
    if (form.kind !== 'read' && outcome !== 'acknowledged') await this.#sendUntilAdmitted(mget, keySets);
  }

  /** Retries after `BUSY`, with exponential backoff. Resolves to the last attempt. */
  async #sendUntilAdmitted(form: WideForm, keySets: readonly KeySet[]): Promise<WideRequest> {
    for (let attempt = 1; ; attempt++) {
      const request = await this.#send(form, keySets);
      if (!isBusy(request)) return request;
      if (attempt === attemptsMax) {
        this.starved.push(request);
        return request;
      }
      const pauseMicros = Math.min(backoffMicros.max, backoffMicros.first * 2 ** attempt);
      await this.#cluster.sleep(this.#random.between(pauseMicros / 2, pauseMicros));
    }
  }

  async #send(form: WideForm, keySets: readonly KeySet[]): Promise<WideRequest> {
    const [id, startMicros] = [++this.#lastId, this.#cluster.nowMicros()];
    const keys = keySets.flatMap((keySet) => keySet.keys);
    // Commands that name the same keys in opposite orders must not deadlock.
    if (this.#random.below(2) === 0) keys.reverse();
    const reply = await this.#cluster.sendRedis(form.build(keys, String(id)));
    const outcome = classifyReply(reply);
    const hasRead = form.kind === 'read' && outcome === 'acknowledged';
    const request: WideRequest = {
      id,
      kind: form.kind,
      text: `${form.name} [${keySets.map(({ name, keys }) => `${keys.length} of ${name}`).join(', ')}]`,
      keySets,
      startMicros,
      endMicros: this.#cluster.nowMicros(),
      outcome,
      error: findErrorText(reply),
      observed: hasRead ? groupByKeySet(keySets, parseRead(form, keys, reply)) : new Map(),
      isOverLimit: form.isOverLimit === true,
    };
    this.requests.push(request);
    return request;
  }
}

function createKeySet(
  name: string,
  { width, isShared }: { readonly width: number; readonly isShared: boolean },
): KeySet {
  return { name, isShared, keys: Array.from({ length: width }, (_, index) => `${name}:${index}`) };
}

/** What a read found, by key. A malformed value becomes NaN, which is the id of no write. */
function parseRead(form: WideForm, keys: readonly string[], reply: unknown): ReadonlyMap<string, Observed> {
  const values: readonly unknown[] = Array.isArray(reply) ? reply : [reply];
  const parse = (index: number): Observed => {
    if (form.isCount === true) return index < Number(reply) ? 'present' : 'absent';
    return values[index] === null ? 'absent' : Number(values[index]);
  };
  return new Map(keys.map((key, index) => [key, parse(index)]));
}

function groupByKeySet(
  keySets: readonly KeySet[],
  byKey: ReadonlyMap<string, Observed>,
): WideRequest['observed'] {
  return new Map(
    keySets.map((keySet) => [keySet, [...new Set(keySet.keys.map((key) => byKey.get(key) ?? NaN))]]),
  );
}
