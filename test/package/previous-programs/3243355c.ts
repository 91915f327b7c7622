/**
 * A program written against release 3243355c (0.6.0), with its subclasses and test doubles. It must keep compiling and running unchanged,
 * so add to it but never edit existing code.
 */

import assert from 'node:assert/strict';
import {
  Client,
  connect,
  type AddOptions,
  type ConnectOptions,
  type Key,
  type Limited,
  type LimitOptions,
  type ListEntry,
  type ListOptions,
  type ListPage,
  type Message,
  type ReadOutcome,
  type SubscribeOptions,
  type Subscription,
  type Sum,
  type Transaction,
  type WatchOptions,
  type WriteOutcome,
} from '../../../src/client/client.ts';
import type { ApplicationNode } from '../../../src/server/start-node.ts';
import type { TestCluster } from '../../../src/testing/test-cluster.ts';

const binaryKey = Uint8Array.of(255);
const idleSubscription: Subscription = { end: () => undefined, ended: Promise.resolve(undefined) };

class RecordingClient extends Client {
  readonly calls: string[] = [];

  override async *keys(options: { readonly prefix?: Key } = {}): AsyncGenerator<Key, void> {
    this.calls.push('keys');
    yield* super.keys(options);
  }

  override list<Value = unknown>(options: ListOptions): Promise<ListPage<Value>> {
    return super.list<Value>(options);
  }

  override getMany<Value = unknown>(keys: Iterable<Key>): Promise<ReadOutcome<Value>[]> {
    return super.getMany<Value>([...keys, binaryKey]);
  }

  override putMany(entries: Iterable<readonly [Key, unknown]>): Promise<WriteOutcome[]> {
    return super.putMany(entries);
  }

  override watchMany<Value = unknown>(
    keys: Iterable<Key> | { readonly prefix: string },
    options: WatchOptions = {},
  ): AsyncGenerator<ReadOutcome<Value>, void> {
    return super.watchMany<Value>(keys, options);
  }

  override add(key: Key, by?: number, options?: AddOptions): Promise<Sum<number>>;
  override add(key: Key, by: bigint, options?: AddOptions): Promise<Sum<bigint>>;
  override add(key: Key, by: number | bigint = 1, options?: AddOptions): Promise<Sum<number | bigint>> {
    this.calls.push(`add ${by}`);
    return typeof by === 'bigint' ? super.add(key, by, options) : super.add(key, by, options);
  }

  override limit(key: Key, options: LimitOptions): Promise<Limited> {
    return super.limit(key, options);
  }

  override async subscribe(
    channels: Key | readonly Key[],
    listener: (message: Message) => void,
    options?: SubscribeOptions,
  ): Promise<Subscription> {
    const subscription = await super.subscribe(channels, listener, options);
    return { end: () => subscription.end(), ended: subscription.ended };
  }
}

export class FakeBus implements Pick<Client, 'subscribe' | 'keys'> {
  subscribe(): Promise<Subscription> {
    return Promise.resolve(idleSubscription);
  }

  async *keys(): AsyncGenerator<Key, void> {
    yield binaryKey;
  }
}

export class FakeNode implements ApplicationNode {
  readonly url = 'http://127.0.0.1:9001';

  client(options?: ConnectOptions): Client {
    return connect(this.url, options);
  }

  async stop(): Promise<void> {}

  async [Symbol.asyncDispose](): Promise<void> {}
}

// The parameters of these doubles have no annotations, so their types must be inferred.
export const doubles: {
  readonly connect: typeof connect;
  readonly node: Pick<ApplicationNode, 'client'>;
  readonly cluster: Pick<TestCluster, 'client'>;
  readonly bus: Pick<Client, 'subscribe'>;
  readonly transaction: Pick<Transaction, 'add'>;
  readonly subscription: Awaited<ReturnType<Client['subscribe']>>;
  readonly entry: ListEntry<number>;
} = {
  connect: (nodes, options) => new RecordingClient([nodes].flat(), options ?? {}),
  node: { client: (options) => connect('http://a', options) },
  cluster: { client: (node, options) => connect(`http://${node ?? 'n1'}`, options) },
  bus: {
    subscribe: (channels, listener) => {
      listener({ channel: String(channels), text: '', bytes: binaryKey });
      return Promise.resolve(idleSubscription);
    },
  },
  transaction: { add: (key, by) => assert.ok(key.length > 0 && by !== 0) },
  subscription: idleSubscription,
  entry: { key: binaryKey, value: 1, version: '' },
};

export function replaceSubscribe(db: Client): void {
  db.subscribe = () => Promise.resolve(idleSubscription);
}

/** TypeScript can call a union of overloaded generic methods only if they share an overload, so the union needs this annotation. */
export function openEither(either: ApplicationNode | TestCluster): Client {
  const store: { client(): Client } = either;
  return store.client();
}

/** A shared overload would break these doubles: it would have too few parameters for one method, or too many for the other. */
export function wrapClients(
  node: ApplicationNode,
  cluster: TestCluster,
): [Pick<ApplicationNode, 'client'>[], Pick<TestCluster, 'client'>[]] {
  return [
    [
      { client: (...args) => node.client(...args) },
      { client: (options: ConnectOptions) => node.client(options) },
    ],
    [
      { client: (...args) => cluster.client(...args) },
      { client: (id: string, options: ConnectOptions) => cluster.client(id, options) },
    ],
  ];
}

/** Options of type `any` must not narrow the type of the keys. */
export async function countBinaryKeys(
  cluster: TestCluster,
  node: ApplicationNode,
  json: string,
): Promise<number> {
  const scans = [
    connect(node.url, JSON.parse(json)).keys(),
    cluster.client('n1', JSON.parse(json)).keys(),
    node.client(JSON.parse(json)).keys(),
  ] as const;
  let count = 0;
  for await (const key of scans[0]) if (key instanceof Uint8Array) count++;
  for await (const key of scans[1]) if (key instanceof Uint8Array) count++;
  for await (const key of scans[2]) if (key instanceof Uint8Array) count++;
  return count;
}

export async function run(url: string): Promise<void> {
  const parameters: Parameters<typeof connect> = [url];
  const clients: ReturnType<typeof connect>[] = [
    connect(...parameters),
    await Promise.resolve(url).then(connect),
    ...[url].map<Client>(connect as (nodes: string) => Client),
    doubles.connect(url),
  ];
  // Fields of the application that resemble the options of later releases.
  const settings = { timeoutMs: 60_000, keyAs: 'id', onRead: true, Cost: 5, MOST: 0 };
  let db = connect(url, settings);
  await db.put(binaryKey, 1);
  for (db of clients) assert.deepEqual((await db.keys().next()).value, binaryKey);

  const recording: InstanceType<typeof Client> & RecordingClient = new RecordingClient([url], {});
  await recording.add('a', 1, settings);
  assert.equal((await recording.limit('limit', { ...settings, count: 2, perMs: 60_000 })).left, 1);
  for await (const { key } of recording.watchMany({ prefix: 'a' }, settings)) if (key === 'a') break;
  assert.deepEqual(recording.calls, ['add 1', 'add -1', 'keys']);
  assert.deepEqual((await recording.getMany([]))[0]?.key, binaryKey);
  const subscription = await recording.subscribe('news', () => undefined);
  subscription.end();
  assert.equal(await subscription.ended, undefined);
}
