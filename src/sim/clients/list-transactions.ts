/** Clients whose transactions read a few lists, and append their own id to some of them (checkers/lists-are-serializable.ts). */

import type { BackupRecords } from '../../node/backup/backup-records.ts';
import { listRecords } from '../sim-backup.ts';
import { BTree, noPages } from '../../core/btree/btree.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { withPages } from '../../node/pages/tree-pages.ts';
import type { KeyValues, Mutation } from '../../node/requests/api/update-request.ts';
import type { Lists, ListTransaction } from '../checkers/lists-are-serializable.ts';
import type { ListOperation } from '../checkers/updates-are-linearizable.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { tinyPageLimits } from '../plans/planned-cluster.ts';
import { AtomicClient, decodeList, encodeEntry, type AtomicRun } from './atomic-client.ts';

const stringKeys = ['a', 'b', 'c', 'd', 'e', 'f'];
const treeKeys = ['tree a', 'tree b'];
export const listKeys = [...stringKeys, ...treeKeys];

const encoder = new TextEncoder();
const decoder = new TextDecoder();

type Recorded = ListOperation & Pick<ListTransaction, 'writes'> & { reads?: Lists; keyCount?: number };

export class ListTransactions {
  readonly transactions: Recorded[] = [];
  readonly #run: AtomicRun;

  constructor(run: AtomicRun) {
    this.#run = run;
  }

  /** Resolves to whether the transaction has taken effect. All transactions of one `route` go through the same node for a while. */
  async append(
    random: SimRandom,
    route: string,
    { keys, writes }: { readonly keys: readonly string[]; readonly writes: readonly string[] },
  ): Promise<boolean> {
    const operation = this.#begin(route, writes);
    operation.keyCount = keys.length;
    const outcome = await new AtomicClient(this.#run, random).update(operation, 'lists', (api, retry) =>
      api.updateKeys({
        ...toRequestKeys(keys),
        ...retry,
        decide: (values) => ({
          mutations: writes.map((key) => ({
            key: encoder.encode(key),
            mutation: appendId(values, key, operation.id),
          })),
          result: readLists(values, keys),
        }),
      }),
    );
    if (outcome === undefined) return false;
    operation.endMicros = this.#run.world.scheduler.nowMicros;
    if (outcome.kind === 'done') operation.reads = outcome.result;
    return true;
  }

  /** Reads through any node. Resolves to undefined if the read fails. */
  async read(random: SimRandom, keys: readonly string[]): Promise<Lists | undefined> {
    const operation = this.#begin('', []);
    const reply = await new AtomicClient(this.#run, random).client.call(
      random.pick(this.#run.cluster.nodes),
      async (api) => {
        const outcome = await api.readSnapshot(toRequestKeys(keys));
        const read =
          outcome.kind === 'read'
            ? await withPages(outcome.pages, () => readLists(outcome.stored, keys))
            : undefined;
        return { kind: 'lists', lists: read?.result } as const;
      },
    );
    if (reply.kind !== 'lists' || reply.lists === undefined) return undefined;
    operation.endMicros = this.#run.world.scheduler.nowMicros;
    return (operation.reads = reply.lists);
  }

  #begin(route: string, writes: readonly string[]): Recorded {
    const startMicros = this.#run.world.scheduler.nowMicros;
    const operation: Recorded = {
      id: this.transactions.length + 1,
      key: route,
      kind: writes.length > 0 ? 'append' : 'read',
      startMicros,
      writes,
    };
    this.transactions.push(operation);
    return operation;
  }
}

/** The lists in a backup, except those that are B+trees. */
export function readBackedUpLists(records: readonly StoredRecord[]): Lists {
  const values = new Map(
    records
      .filter(({ tombstone }) => !tombstone)
      .map(({ key, version }) => [decoder.decode(key), version.value]),
  );
  return new Map(stringKeys.map((key) => [key, toList(values.get(key))]));
}

/** All lists in a copy for `restore --as-of`. A list whose pages are missing reads as -1. */
export async function readPastLists(backup: BackupRecords): Promise<Lists> {
  const lists = new Map<string, readonly number[]>(listKeys.map((key) => [key, []]));
  for (const record of await listRecords(backup)) {
    for await (const { key, version, pages } of record.tombstone ? [] : backup.listKeys(record)) {
      const read = await withPages(pages, () => toList(version.value, pages?.trees));
      lists.set(decoder.decode(key), read?.result ?? [-1]);
    }
  }
  return lists;
}

function toRequestKeys([first = '', ...others]: readonly string[]): {
  readonly key: Uint8Array;
  readonly keys: readonly Uint8Array[];
} {
  return { key: encoder.encode(first), keys: others.map((key) => encoder.encode(key)) };
}

function toList(value: Uint8Array | undefined, trees?: readonly BTree[]): readonly number[] {
  return value === undefined ? [] : decodeList(value, trees);
}

function readLists(values: KeyValues, keys: readonly string[]): Lists {
  return new Map(
    keys.map((key) => {
      const current = values(encoder.encode(key));
      return [key, toList(current?.value, current?.trees)];
    }),
  );
}

function appendId(values: KeyValues, key: string, id: number): Mutation {
  const current = values(encoder.encode(key));
  if (!treeKeys.includes(key))
    return { kind: 'put', value: encoder.encode([...toList(current?.value), id].join()) };
  const [tree = BTree.of([], noPages, tinyPageLimits)] = current?.trees ?? [];
  return { kind: 'put-trees', trees: [tree.insertAt(tree.length, [encodeEntry(id)])], contentType: 'log' };
}
