/**
 * Draws the pipelines of one connection. Each pipeline uses a random subset of the request types and of the keys, so that both long runs of
 * one type and unusual neighbours occur (swarm testing).
 */

import type { SimRandom } from '../../kernel/sim-random.ts';
import {
  createDelete,
  createPublish,
  createRead,
  createSet,
  drawWrite,
  formatValue,
  idBytes,
  isAppendOnly,
  wrapInFunction,
  type KeyCommand,
  type WorkloadKey,
} from './key-commands.ts';
import type { RecordingConnection } from './recording-connection.ts';

const requestsMax = 16;
const largeValueOneIn = 5;
const ownKeyTypes = ['string', 'string', 'string', 'hash', 'log', 'log', 'list', 'list'] as const;
const barriers = [['PING'], ['WAIT', '0', '0'], ['BLPOP', 'empty', '0.001']];

type KeyName = Omit<WorkloadKey, 'database'>;

/** The keys for which all connections compete. */
const sharedKeys: readonly KeyName[] = [
  { name: 'log', type: 'log' },
  { name: 'list', type: 'list' },
  { name: '{shared}log', type: 'log' },
  { name: '{shared}list', type: 'list' },
];

export class RandomPipelines {
  readonly connection: RecordingConnection;
  readonly #random: SimRandom;
  readonly #valueBytesMax: number;
  readonly #ownKeys: readonly KeyName[];
  /** The keys of the current pipeline. */
  #keys: readonly KeyName[] = [];

  constructor(
    connection: RecordingConnection,
    random: SimRandom,
    valueBytesMax: number,
    unorderedPrefix = '',
  ) {
    this.connection = connection;
    this.#random = random;
    this.#valueBytesMax = valueBytesMax;
    const { name } = connection;
    this.#ownKeys = ownKeyTypes.map((type, index) => ({
      name: `${index % 2 === 0 ? unorderedPrefix : ''}${random.below(5) === 0 ? `{${name}}` : name}:${type}${index}`,
      type,
    }));
  }

  /** All keys that this connection may use. */
  get keys(): WorkloadKey[] {
    return [0, 1].flatMap((database) =>
      [...this.#ownKeys, ...sharedKeys].map((key) => ({ ...key, database })),
    );
  }

  /** Sends one pipeline, without waiting for replies. */
  send(): void {
    const random = this.#random;
    this.#keys = [
      ...this.#sample(this.#ownKeys, random.between(2, ownKeyTypes.length)),
      ...this.#sample(sharedKeys, random.below(3)),
    ];
    const senders = this.#sample(this.#senders, random.between(1, 6));
    for (let count = random.between(2, requestsMax); count > 0; count--) random.pick(senders)();
    this.connection.select(0);
  }

  /** One function for each type of request. */
  readonly #senders: readonly (() => void)[] = [
    () => this.connection.sendCommand(createRead(this.#drawKey())),
    () => this.connection.sendCommand(this.#drawWrite(this.#drawKey())),
    () => this.connection.sendCommand(this.#drawWrite(this.#drawKey('list'))),
    () => this.connection.sendCommand(this.#drawWrite(this.#drawKey('log'))),
    () => this.connection.sendCommand(createSet(this.#drawKey('string'), this.#drawValue())),
    () => this.connection.sendCommand(this.#createPublish()),
    () => this.connection.sendScript(this.#drawCommands(1)),
    () => this.connection.sendScript([...this.#drawCommands(1), this.#createPublish()]),
    () => this.connection.sendScript(this.#drawCommands(this.#random.between(2, 3))),
    () => this.#sendUndeclaredScript(),
    () => this.#sendFunctionCalls(),
    () =>
      this.connection.sendTransaction(
        this.#drawCommands(2).map((part, index) => (index === 0 ? part : wrapInFunction(part))),
      ),
    () => this.connection.sendTransaction(this.#drawCommands(this.#random.between(1, 3))),
    () => this.connection.sendOneKeyTransaction(this.#drawCommand(this.#drawKey())),
    () => this.connection.sendMultiKey('MGET', this.#drawStrings().map(createRead)),
    () => this.connection.sendTransaction(this.#drawKeys(4).map(createRead)),
    () => this.#sendWatchedTransaction(),
    () =>
      this.connection.sendMultiKey('MGET', [...this.#drawStrings(), this.#drawKey('log')].map(createRead)),
    () =>
      this.connection.sendMultiKey(
        'MSET',
        this.#drawStrings().map((key) => createSet(key, this.#drawValue())),
      ),
    () => this.connection.sendMultiKey('DEL', this.#drawStrings().map(createDelete)),
    () => this.connection.select(1 - this.connection.database),
    () => this.connection.sendBarrier(this.#random.pick(barriers)),
  ];

  /** The calls share a key, since only a merge within one record is forwarded to another worker. */
  #sendFunctionCalls(): void {
    const key = this.#drawKey();
    for (let count = this.#random.between(1, 4); count > 0; count--)
      this.connection.sendCommand(wrapInFunction(this.#drawCommand(key)));
  }

  /** Only append-only keys are undeclared, because later commands may overtake an unordered script on such a key. */
  #sendUndeclaredScript(): void {
    const keys = this.#drawKeys(3).filter((key, index) => index === 0 || isAppendOnly(key));
    const parts = keys.map((key) => this.#drawCommand(key));
    this.connection.sendScript(
      parts.map((part, index) => ({ ...part, access: { ...part.access, isUndeclared: index > 0 } })),
    );
  }

  /** If the transaction commits, the watched key still had the value that was read. So that read counts as part of the transaction. */
  #sendWatchedTransaction(): void {
    const { connection } = this;
    const key = this.#drawKey('log');
    const watch = connection.sendBarrier(['WATCH', key.name]);
    const read = connection.sendCommand(createRead(key));
    const transaction = connection.sendTransaction(this.#drawCommands(2));
    connection.drained = connection.drained.then(() => {
      if (watch.outcome === 'acknowledged' && transaction.outcome === 'acknowledged')
        transaction.accesses = [...transaction.accesses, ...read.accesses];
    });
  }

  #createPublish(): KeyCommand {
    return createPublish(`channel:${this.connection.name}`, this.connection.nextId);
  }

  #drawCommands(count: number): KeyCommand[] {
    return this.#drawKeys(count).map((key) => this.#drawCommand(key));
  }

  #drawCommand(key: WorkloadKey): KeyCommand {
    return this.#random.below(4) === 0 ? createRead(key) : this.#drawWrite(key);
  }

  #drawWrite(key: WorkloadKey): KeyCommand {
    return drawWrite(key, this.#drawValue(), this.#random);
  }

  #drawValue(): string {
    const isLarge = this.#random.below(largeValueOneIn) === 0;
    return formatValue(
      this.connection.nextId,
      isLarge ? this.#random.between(idBytes, this.#valueBytesMax) : idBytes,
    );
  }

  /** Prefers the keys of the current pipeline. */
  #drawKey(type?: WorkloadKey['type']): WorkloadKey {
    const hasType = (key: KeyName): boolean => type === undefined || key.type === type;
    const keys = this.#keys.some(hasType) ? this.#keys : this.#ownKeys;
    return { ...this.#random.pick(keys.filter(hasType)), database: this.connection.database };
  }

  #drawStrings(): WorkloadKey[] {
    return this.#drawKeys(
      2,
      this.#ownKeys.filter(({ type }) => type === 'string'),
    );
  }

  #drawKeys(count: number, keys = this.#keys): WorkloadKey[] {
    return this.#sample(keys, count).map((key) => ({ ...key, database: this.connection.database }));
  }

  /** Draws up to `count` different items. */
  #sample<Item>(items: readonly Item[], count: number): Item[] {
    const rest = [...items];
    return items.slice(0, count).flatMap(() => rest.splice(this.#random.below(rest.length), 1));
  }
}
