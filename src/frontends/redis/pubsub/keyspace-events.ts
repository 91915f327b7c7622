/**
 * Keyspace notifications: pub/sub messages on the channels `__keyspace@0__:KEY` and `__keyevent@0__:EVENT`. They report expired keys,
 * evicted keys, and writes by this node's Redis clients.
 *
 * A notification is sent once the write has taken effect. Like any pub/sub message, it may be lost. The setting `notify-keyspace-events` is
 * stored in an internal key, so it applies on all nodes and survives restarts.
 */

import { limits } from '../../../core/limits.ts';
import type { NodeApi } from '../../../replica/node-api.ts';
import { newestVersionOf, type WriteOutcome } from '../../../replica/requests/api/request-outcomes.ts';
import { internalPrefix } from '../databases/database.ts';

/** The flags of the event classes, in the order in which Redis' `CONFIG GET` lists them. */
const classFlags = 'g $ l s h z x e t d'.split(' ');
const allFlags = [...classFlags, 'n', 'K', 'E', 'm'];

const genericEvents = /^(?:del|expire|persist|restore|rename_from|rename_to|move_from|move_to|copy_to)$/;
const stringEvents = /^(?:set|append|incrby|incrbyfloat|setrange|setbit|pfadd)$/;

function classifyEvent(event: string): string {
  if (event === 'expired') return 'x';
  if (event === 'evicted') return 'e';
  if (genericEvents.test(event)) return 'g';
  if (stringEvents.test(event)) return '$';
  if (event.startsWith('x')) return 't';
  if (event === 'sortstore') return 'l';
  if (event.startsWith('geo')) return 'z';
  // Hash, set and sorted set events start with their class flag (`hset`, `sadd`, `zadd`). The remaining events are list events.
  return /^[hsz]/.exec(event)?.[0] ?? 'l';
}

const settingKey = Buffer.concat([internalPrefix, Buffer.from('notify-keyspace-events')]);
/** The delay before retrying a read of the setting when no quorum is available. */
const retryMs = 1_000;
/**
 * How long to wait before rereading the setting after the watch on its key fires. The delay limits the read rate when the key is stored in
 * one record with other keys (a key group). In that case the watch may fire immediately, and also fires when any of those keys changes.
 */
const reloadDelayMs = 100;

interface Server {
  readonly node: NodeApi;
  readonly after: (delayMs: number, callback: () => void) => () => void;
}

export class KeyspaceEvents {
  readonly #server: Server;
  /** Called whenever `flags` is assigned. */
  readonly #onFlagsSet: () => void;
  #flags = '';
  /** Whether any events are enabled. */
  isEnabled = false;
  #unwatch = (): void => {};

  constructor(server: Server, onFlagsSet: () => void) {
    this.#server = server;
    this.#onFlagsSet = onFlagsSet;
  }

  /** Loads the stored setting, and reloads it whenever a client changes it on any node. */
  async watchSetting(): Promise<void> {
    const { node, after } = this.#server;
    // Don't read without a quorum: the failure would be counted as a failed client request.
    const read = node.readiness().read ? await node.get({ key: settingKey }) : undefined;
    this.#unwatch();
    if (read === undefined || read.kind === 'unavailable') {
      this.#unwatch = after(retryMs, () => void this.watchSetting());
      return;
    }
    this.flags = read.kind === 'found' ? Buffer.from(read.version.value).toString('latin1') : '';
    let cancelTimer: (() => void) | undefined;
    const unwatch = node.watch(settingKey, newestVersionOf(read), () => {
      cancelTimer ??= after(reloadDelayMs, () => void this.watchSetting());
    });
    this.#unwatch = () => {
      unwatch();
      cancelTimer?.();
    };
  }

  /** Stores the setting for all nodes. On this node it takes effect immediately. */
  async storeFlags(flags: string): Promise<WriteOutcome> {
    const outcome = await this.#server.node.put({
      key: settingKey,
      value: Buffer.from(flags),
      client: undefined,
    });
    if (outcome.kind === 'stored') this.flags = flags;
    return outcome;
  }

  stop(): void {
    this.#unwatch();
  }

  /** Whether the flags enable this event. */
  isEventEnabled(event: 'expired' | 'evicted'): boolean {
    return this.#flags.includes(classifyEvent(event)) && /[KE]/.test(this.#flags);
  }

  /** The flags as `CONFIG GET` shows them. */
  get flags(): string {
    const hasAllClasses = classFlags.every((flag) => this.#flags.includes(flag));
    return hasAllClasses ? this.#flags.replace(/[^KEm]+/, 'A') : this.#flags;
  }

  /** Whether the string contains only flags that Redis accepts. */
  static isValidFlags(flags: string): boolean {
    return /^[Ag$lshzxetdnKEm]*$/.test(flags);
  }

  set flags(flags: string) {
    const expanded = flags.replace('A', () => classFlags.join(''));
    this.#flags = allFlags.filter((flag) => expanded.includes(flag)).join('');
    this.isEnabled = this.#flags !== '';
    this.#onFlagsSet();
  }

  /**
   * Publishes the events of a key. `key` is the name that clients use in `database`, not the internal name under which the key is stored.
   */
  emit(key: Uint8Array, events: readonly string[], database: number): void {
    if (!this.isEnabled) return;
    for (const event of events) {
      if (!this.#flags.includes(classifyEvent(event))) continue;
      if (this.#flags.includes('K')) this.#publish(`__keyspace@${database}__:`, key, Buffer.from(event));
      if (this.#flags.includes('E')) this.#publish(`__keyevent@${database}__:`, Buffer.from(event), key);
    }
  }

  #publish(prefix: string, name: Uint8Array, content: Uint8Array): void {
    const channel = Buffer.concat([Buffer.from(prefix), name]);
    // Drop the notification if the key makes the channel name too long.
    if (channel.length > limits.keyBytesMax) return;
    // Copy the content: it may be a view into the request buffer, which is valid only until the reply is sent.
    void this.#server.node.messages.publish({ channel, content: Buffer.from(content), isSharded: false });
  }
}
