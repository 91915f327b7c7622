/**
 * Keyspace notifications: pub/sub messages on the channels `__keyspace@0__:KEY` and `__keyevent@0__:EVENT` about writes by this node's
 * Redis clients, and about keys that expire or are evicted.
 *
 * A notification is sent once the write has taken effect, and like any pub/sub message it may be lost. The setting `notify-keyspace-events`
 * is stored as a key, so it applies on all nodes and survives restarts.
 */

import { limits } from '../../../core/limits.ts';
import type { NodeApi } from '../../../replica/node-api.ts';
import { newestOf, type WriteOutcome } from '../../../replica/requests/request-outcomes.ts';
import { keptPrefix } from '../database.ts';

/** The classes of events, in the order in which Redis shows them. */
const classes = 'g $ l s h z x e t d'.split(' ');
const known = [...classes, 'n', 'K', 'E', 'm'];

const genericEvents = /^(?:del|expire|persist|restore|rename_from|rename_to|move_from|move_to|copy_to)$/;
const stringEvents = /^(?:set|append|incrby|incrbyfloat|setrange|setbit|pfadd)$/;

function classOf(event: string): string {
  if (event === 'expired') return 'x';
  if (event === 'evicted') return 'e';
  if (genericEvents.test(event)) return 'g';
  if (stringEvents.test(event)) return '$';
  if (event.startsWith('x')) return 't';
  if (event === 'sortstore') return 'l';
  if (event.startsWith('geo')) return 'z';
  // `hset`, `sadd`, `zadd` and so on. List events start with `l` or `r`.
  return /^[hsz]/.exec(event)?.[0] ?? 'l';
}

const settingKey = Buffer.concat([keptPrefix, Buffer.from('notify-keyspace-events')]);
/** The delay before the setting is read again after a missed quorum. */
const retryMs = 1_000;
/**
 * The delay between a notification from the watch on the setting's key and the next read of that key. If the key is stored in one record
 * with other keys (a key group), the watch may fire immediately, and also for changes of those other keys.
 */
const newsMs = 100;

interface Server {
  readonly node: NodeApi;
  readonly after: (delayMs: number, callback: () => void) => () => void;
}

export class KeyEvents {
  readonly #server: Server;
  /** Called when the flags have been set. */
  readonly #onFlags: () => void;
  #flags = '';
  /** Whether any events are enabled. */
  isOn = false;
  #endWatch = (): void => {};

  constructor(server: Server, onFlags: () => void) {
    this.#server = server;
    this.#onFlags = onFlags;
  }

  /** Loads the stored setting, now and whenever a client changes it at any node. */
  async follow(): Promise<void> {
    const { node, after } = this.#server;
    // Don't read without a quorum: the failure would be counted as a failed client request.
    const read = node.readiness().read ? await node.get({ key: settingKey }) : undefined;
    this.#endWatch();
    if (read === undefined || read.kind === 'unavailable') {
      this.#endWatch = after(retryMs, () => void this.follow());
      return;
    }
    this.flags = read.kind === 'found' ? Buffer.from(read.version.value).toString('latin1') : '';
    let endWait: (() => void) | undefined;
    const endWatch = node.watch(settingKey, newestOf(read), () => {
      endWait ??= after(newsMs, () => void this.follow());
    });
    this.#endWatch = () => {
      endWatch();
      endWait?.();
    };
  }

  /** Stores the setting for all nodes. On this node it applies at once. */
  async change(flags: string): Promise<WriteOutcome> {
    const outcome = await this.#server.node.put({ key: settingKey, value: Buffer.from(flags) });
    if (outcome.kind === 'stored') this.flags = flags;
    return outcome;
  }

  stop(): void {
    this.#endWatch();
  }

  /** Whether the flags enable this event. */
  tells(event: 'expired' | 'evicted'): boolean {
    return this.#flags.includes(classOf(event)) && /[KE]/.test(this.#flags);
  }

  /** The flags as `CONFIG GET` shows them. */
  get flags(): string {
    const isAll = classes.every((flag) => this.#flags.includes(flag));
    return isAll ? this.#flags.replace(/[^KEm]+/, 'A') : this.#flags;
  }

  /** Returns false for flags that Redis doesn't know. */
  static areFlags(flags: string): boolean {
    return /^[Ag$lshzxetdnKEm]*$/.test(flags);
  }

  set flags(flags: string) {
    const wanted = flags.replace('A', () => classes.join(''));
    this.#flags = known.filter((flag) => wanted.includes(flag)).join('');
    this.isOn = this.#flags !== '';
    this.#onFlags();
  }

  /** Publishes the events of a key, given by its name in a database. */
  tell(key: Uint8Array, events: readonly string[], database: number): void {
    if (!this.isOn) return;
    for (const event of events) {
      if (!this.#flags.includes(classOf(event))) continue;
      if (this.#flags.includes('K')) this.#publish(`__keyspace@${database}__:`, key, Buffer.from(event));
      if (this.#flags.includes('E')) this.#publish(`__keyevent@${database}__:`, Buffer.from(event), key);
    }
  }

  #publish(prefix: string, name: Uint8Array, content: Uint8Array): void {
    const channel = Buffer.concat([Buffer.from(prefix), name]);
    // A key may be too long for the name of a channel.
    if (channel.length > limits.keyBytesMax) return;
    // Copy the content: it is a view into a request, which does not outlive its reply.
    void this.#server.node.messages.publish({ channel, content: Buffer.from(content), isSharded: false });
  }
}
