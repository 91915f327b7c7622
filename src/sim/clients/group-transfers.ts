/**
 * Clients that transfer amounts between the accounts of a bank, through any node. Each transfer is one transaction that updates two
 * accounts and appends to the bank's transfer log. The log's key is sometimes renamed, and unrelated keys are created, deleted and left to
 * expire. The keys of a bank are in one key group (keys that share a `{hash tag}`), in several groups, or in no group.
 *
 * A read-only transaction on the log and the accounts checks the invariant: every balance follows from the transfers in the log. If the
 * invariant holds, each transfer took effect exactly once, and no client saw a partial transaction.
 */

import { noPages, BTree } from '../../core/btree/btree.ts';
import type { Dot } from '../../core/record/dot.ts';
import { withPages } from '../../replica/pages/tree-pages.ts';
import type { NodeApi } from '../../replica/node-api.ts';
import type {
  Mutation,
  UpdateOutcome,
  UpdateRequest,
  MultiKeyUpdateRequest,
  KeyValues,
} from '../../replica/requests/api/update-request.ts';
import type { Violation } from '../checkers/broken-promise.ts';
import { changesFormOneLine, type ListOperation } from '../checkers/changes-form-one-line.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { shortPages } from '../plans/planned-cluster.ts';
import { AgreeingClient, entryOf, listIn, type AgreeingRun } from './atomic-client.ts';
import { SimClient } from './sim-client.ts';

/**
 * The four banks. The first stores its log as a string, and the second as a B+tree nested in the B+tree of its key group. The keys of the
 * third bank are in no key group, and each account of the fourth bank is in a key group of its own.
 */
export const transferGroups = ['{bank}', '{long bank}', 'loose bank', 'spread bank'] as const;
type Group = (typeof transferGroups)[number];

const accounts = 4;
const amountAtFirst = 100;
const openAgainMicros = 500_000;
const triedAgainMicrosMax = 200_000;
/** One transfer in this many renames the log, which alternates between two keys. */
const renamedOneIn = 7;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** A snapshot of a bank. */
interface Seen {
  readonly dot: Dot;
  readonly list: readonly number[];
  readonly amounts: readonly number[];
}

export class Transfers {
  readonly operations: ListOperation[] = [];
  readonly #options: AgreeingRun;
  readonly #seen: { readonly id: number; readonly key: string; readonly seen: Seen }[] = [];

  constructor(options: AgreeingRun) {
    this.#options = options;
  }

  /** Creates all accounts, before key groups are enabled. */
  async open(): Promise<void> {
    const { world, cluster } = this.#options;
    const client = new SimClient({ ...this.#options, random: world.random.fork('first amounts') });
    const value = encoder.encode(String(amountAtFirst));
    const decide: UpdateRequest<undefined>['decide'] = () => ({
      mutation: { kind: 'put', value },
      result: undefined,
    });
    for (const group of transferGroups) {
      for (let account = 0; account < accounts; account++) {
        const key = keyIn(group, `account ${account}`);
        const open = (api: NodeApi): Promise<UpdateOutcome<undefined>> => api.update({ key, decide });
        while ((await client.call(world.random.pick(cluster.nodes), open)).kind !== 'done')
          await world.sleep(openAgainMicros);
      }
    }
  }

  /** Waits until key groups are enabled on some node. Resolves to false on timeout. */
  async whenBegun(withinMicros: number): Promise<boolean> {
    const [group] = transferGroups;
    const { cluster } = this.#options;
    const hasBegun = (): boolean =>
      cluster.nodes.some(({ api }) => api?.groupOf(keyIn(group, 'log')) !== undefined);
    return await cluster.waitUntil(hasBegun, withinMicros);
  }

  client(random: SimRandom): TransferClient {
    return new TransferClient(this.#options, random, {
      begin: (key, kind) => {
        const startMicros = this.#options.world.scheduler.nowMicros;
        const operation: ListOperation = { id: this.operations.length + 1, key, kind, startMicros };
        this.operations.push(operation);
        return operation;
      },
      end: (operation, seen) => {
        operation.endMicros = this.#options.world.scheduler.nowMicros;
        if (seen === undefined) return;
        operation.shown = seen;
        this.#seen.push({ id: operation.id, key: operation.key, seen });
      },
    });
  }

  judge(): Violation[] {
    const halves = this.#seen.flatMap(({ id, key, seen: { list, amounts } }) => {
      const expected = amountsAfter(list);
      if (amounts.every((amount, account) => amount === expected[account])) return [];
      const message = `#${id} saw the balances ${amounts.join(' ')} after the transfers [${list.join(' ')}]; expected ${expected.join(' ')}`;
      return [{ guarantee: 'nobody-sees-half-a-change', key, message }];
    });
    return [...changesFormOneLine(this.operations), ...halves];
  }
}

interface Notes {
  readonly begin: (key: Group, kind: 'append' | 'read') => ListOperation;
  readonly end: (operation: ListOperation, seen: Seen | undefined) => void;
}

export class TransferClient {
  readonly #options: AgreeingRun;
  readonly #random: SimRandom;
  readonly #notes: Notes;
  readonly #agreeing: AgreeingClient;

  constructor(options: AgreeingRun, random: SimRandom, notes: Notes) {
    this.#options = options;
    this.#random = random;
    this.#notes = notes;
    this.#agreeing = new AgreeingClient(options, random);
  }

  /** Sends a random request to a random bank. */
  async step(): Promise<void> {
    const group = this.#random.pick(transferGroups);
    const kind = this.#random.below(8);
    const isDone =
      kind < 4
        ? await this.transfer(group)
        : kind < 7
          ? await this.read(group)
          : await this.#disturb(group).then(() => true);
    // While a node is unreachable, refusals may be immediate, so back off before the next request.
    if (!isDone) await this.#options.world.sleep(this.#random.between(1, triedAgainMicrosMax));
  }

  /** Performs one transfer. Resolves to true if it definitely took effect. */
  async transfer(group: Group): Promise<boolean> {
    const operation = this.#notes.begin(group, 'append');
    const decide: MultiKeyUpdateRequest<Seen>['decide'] = (held, _, dot) =>
      transferOn(held, { operation, group, dot });
    const outcome = await this.#agreeing.change(operation, 'groups', (api, retry) =>
      api.updateKeys({ ...this.#keysFor(group), decide, ...retry }),
    );
    if (outcome === undefined) return false;
    this.#notes.end(operation, outcome.kind === 'done' ? outcome.result : undefined);
    return true;
  }

  async read(group: Group): Promise<boolean> {
    const operation = this.#notes.begin(group, 'read');
    let seen: Seen | undefined;
    const outcome = await this.#agreeing.client.call(
      this.#random.pick(this.#options.cluster.nodes),
      async (api) => {
        // Key groups are unavailable until the cluster has raised its compatibility level.
        if (!areTogether(api)) return { kind: 'not-sent' } as const;
        const read = await api.readSnapshot(this.#keysFor(group));
        if (read.kind !== 'read') return read;
        const found = await withPages(read.pages, () => seenIn(read.stored, group));
        seen = found?.result;
        return read;
      },
    );
    if (outcome.kind !== 'read' || seen === undefined) return false;
    this.#notes.end(operation, seen);
    return true;
  }

  /** Picks the keys that a transaction declares in advance. It discovers the remaining keys while it runs. */
  #keysFor(group: Group): Pick<MultiKeyUpdateRequest<never>, 'key' | 'keys'> {
    const keys = wantedKeys(group);
    const count = this.#random.below(2) === 0 ? 0 : this.#random.below(keys.length + 1);
    return { key: keyIn(group, 'log'), keys: keys.slice(0, count) };
  }

  /** Writes or deletes an unrelated key in the bank's key group. Some of the writes have an expiry. */
  async #disturb(group: Group): Promise<void> {
    const key = keyIn(group, `other ${this.#random.below(20)}`);
    const value = encoder.encode('x'.repeat(this.#random.below(100)));
    const isExpiring = this.#random.below(2) === 0;
    const leftMs = this.#random.between(1, 5_000);
    await this.#agreeing.client.call(this.#agreeing.nodeFor(group), async (api) => {
      if (!areTogether(api)) return { kind: 'not-sent' } as const;
      if (this.#random.below(4) === 0) return await api.delete({ key });
      return await api.put({ key, value, ...(isExpiring ? { expiresAtMs: api.wallNow() + leftMs } : {}) });
    });
  }
}

/** Whether key groups are enabled on this node. They are enabled once the cluster has raised its compatibility level. */
function areTogether(api: NodeApi): boolean {
  return api.groupOf(keyIn('{bank}', 'log')) !== undefined;
}

function keyIn(group: Group, name: string): Uint8Array {
  const isSpread = group === 'spread bank' && name.startsWith('account');
  return encoder.encode(isSpread ? `${group} {${name}}` : `${group}${name}`);
}

/** The keys that each transfer and each read needs. */
function wantedKeys(group: Group): readonly Uint8Array[] {
  const names = [...logNames, ...Array.from({ length: accounts }, (_, account) => `account ${account}`)];
  return names.map((name) => keyIn(group, name));
}

/** Derives a transfer's two accounts and its amount from its id. */
function partsOf(id: number): { readonly from: number; readonly to: number; readonly amount: number } {
  const from = id % accounts;
  return { from, to: (from + 1 + (id % (accounts - 1))) % accounts, amount: 1 + (id % 9) };
}

function amountsAfter(list: readonly number[]): number[] {
  const amounts = Array.from({ length: accounts }, () => amountAtFirst);
  for (const { from, to, amount } of list.map(partsOf)) {
    amounts[from] = (amounts[from] ?? 0) - amount;
    amounts[to] = (amounts[to] ?? 0) + amount;
  }
  return amounts;
}

function amountIn(held: KeyValues, group: Group, account: number): number {
  const value = held(keyIn(group, `account ${account}`))?.value;
  // Every account was created at the start.
  return value === undefined ? 0 : Number(decoder.decode(value));
}

const logNames = ['log', 'log under its other name'] as const;

function transferOn(
  held: KeyValues,
  {
    operation: { id },
    group,
    dot,
  }: { readonly operation: ListOperation; readonly group: Group; readonly dot: Dot },
): ReturnType<MultiKeyUpdateRequest<Seen>['decide']> {
  const { from, to, amount } = partsOf(id);
  const before = seenIn(held, group);
  const amounts = [...before.amounts];
  amounts[from] = (amounts[from] ?? 0) - amount;
  amounts[to] = (amounts[to] ?? 0) + amount;
  const list = [...before.list, id];
  const put = (account: number): { readonly key: Uint8Array; readonly mutation: Mutation } => ({
    key: keyIn(group, `account ${account}`),
    mutation: { kind: 'put', value: encoder.encode(String(amounts[account])) },
  });
  const isAt = logNames.find((name) => held(keyIn(group, name)) !== undefined) ?? 'log';
  const goesTo = id % renamedOneIn === 0 ? logNames.find((name) => name !== isAt) : isAt;
  const log = { key: keyIn(group, goesTo ?? isAt), mutation: logChange(held, { group, isAt, list }) };
  const gone = goesTo === isAt ? [] : [{ key: keyIn(group, isAt), mutation: { kind: 'delete' } as const }];
  return { mutations: [put(from), put(to), log, ...gone], result: { dot, list, amounts } };
}

function logChange(
  held: KeyValues,
  { group, isAt, list }: { readonly group: Group; readonly isAt: string; readonly list: readonly number[] },
): Mutation {
  if (group === '{bank}') return { kind: 'put', value: encoder.encode(list.join(',')) };
  const [tree = BTree.of([], noPages, shortPages)] = held(keyIn(group, isAt))?.trees ?? [];
  return {
    kind: 'put-trees',
    trees: [tree.insertAt(tree.length, list.slice(-1).map(entryOf))],
    contentType: 'log',
  };
}

function seenIn(held: KeyValues, group: Group): Seen {
  const amounts = Array.from({ length: accounts }, (_, account) => amountIn(held, group, account));
  const log = logNames.map((name) => held(keyIn(group, name))).find((each) => each !== undefined);
  if (log === undefined) return { dot: { wallMs: 0, counter: 0, actor: '' }, list: [], amounts };
  return { dot: log.dot, list: listIn(log.value, log.trees), amounts };
}
