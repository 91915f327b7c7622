/**
 * Detects when keys expire, even if no client reads them. This drives the keyspace event `expired` and the invalidation of client-side
 * caches.
 *
 * While `expired` events or broadcast tracking are enabled, the node tracks the expiry of every key. It starts with one scan for all keys
 * that have an expiry, and then follows the change notifications of all nodes. If it may have missed notifications (a gap), it scans again,
 * but only for recently written keys.
 *
 * Each node invalidates the caches of its own clients, but only one node raises the event. That node is the key's first live replica. It
 * then announces to all other nodes that it has raised the event. If the announcement does not arrive in time, the next replica takes over.
 * So, except during a network partition, the event is raised once even if a node stalls or crashes.
 */

import { keyBytes, keyText } from '../../../core/record/key-bytes.ts';
import type { KeyNewsListener } from '../../../replica/pubsub/key-notifications.ts';
import type { NodeApi } from '../../../replica/node-api.ts';
import type { ScanOutcome, ScanPosition } from '../../../replica/requests/api/request-outcomes.ts';
import { clientLimits } from '../../client-limits.ts';
import { KeyDeadlines } from './key-deadlines.ts';

interface Server {
  readonly node: NodeApi;
  readonly wallNow: () => number;
  readonly after: (delayMs: number, callback: () => void) => () => void;
}

export interface ExpiredKeysOptions {
  /** Whether the expiries of all keys need to be tracked. */
  readonly isWanted: () => boolean;
  /** Called on every node when a key expires. The key includes its database prefix, if any. */
  readonly onExpired: (key: Uint8Array) => void;
  /** Whether the `expired` event is enabled. If so, one node calls `tell` to raise it. */
  readonly isEventWanted: () => boolean;
  readonly tell: (key: Uint8Array) => void;
}

const channel = Buffer.from('expired-keys');
/** Before a replica raises the event itself, it waits this long for each live replica that precedes it in the key's preference list. */
const delayPerRankMs = 1_000;
const retryMs = 500;
/** When rescans are needed back to back, the pause after each scan is this multiple of the scan's duration, capped at `restMsMax`. */
const restFactor = 9;
const restMsMax = 10_000;
/** The maximum number of tracked keys. Each uses about 200 bytes. */
const keysMax = 1_000_000;

export class ExpiredKeys implements KeyNewsListener {
  readonly #server: Server;
  readonly #options: ExpiredKeysOptions;
  /** The keys that have not expired yet. */
  readonly #deadlines: KeyDeadlines;
  /** The expiry time of each key that is due, until its expiry has been confirmed and announced. */
  readonly #due = new Map<string, number>();
  #followsAll = false;
  #isScanning = false;
  /** The next scan must cover all keys written at or after this timestamp. Undefined if no scan is pending. */
  #dueFromMs: number | undefined;

  constructor(server: Server, options: ExpiredKeysOptions) {
    this.#server = server;
    this.#options = options;
    this.#deadlines = new KeyDeadlines({
      wallNow: () => server.wallNow(),
      after: (delayMs, callback) => server.after(delayMs, callback),
      onDue: (name, atMs) => {
        this.#due.set(name, atMs);
        void this.#look(name, atMs);
      },
    });
    server.node.messages.subscribe('nodes', channel, {
      receive: ({ content }) => {
        const [key, atMs] = JSON.parse(Buffer.from(content).toString()) as [string, number];
        if ((this.#due.get(key) ?? this.#deadlines.get(key)) === atMs) this.#forget(key);
      },
    });
  }

  /** Starts or stops tracking the expiries of all keys, according to `isWanted`. */
  follow(isWanted = this.#options.isWanted()): void {
    if (isWanted === this.#followsAll) return;
    this.#followsAll = isWanted;
    if (!isWanted) {
      this.#deadlines.clear();
      this.#due.clear();
      return this.#server.node.messages.keyNews.end(this);
    }
    void this.#server.node.messages.keyNews.listen(this);
    this.onGap(0);
  }

  onChange(key: Uint8Array, expiresAtMs: number | undefined): void {
    if (expiresAtMs === undefined || expiresAtMs === 0) this.#forget(keyText(keyBytes(key)));
    else this.#expect(key, expiresAtMs);
  }

  onGap(fromMs: number): void {
    this.#dueFromMs = Math.min(fromMs, this.#dueFromMs ?? Infinity);
    if (!this.#isScanning) void this.#scanWhileDue();
  }

  /** Tracks a key, and schedules a check at its expiry time. */
  #expect(key: Uint8Array, expiresAtMs: number): void {
    const name = keyText(keyBytes(key));
    if (!this.#followsAll || this.#due.get(name) === expiresAtMs) return;
    this.#due.delete(name);
    if (!this.#isFull || this.#deadlines.get(name) !== undefined) this.#deadlines.set(name, expiresAtMs);
  }

  #forget(name: string): void {
    this.#deadlines.delete(name);
    this.#due.delete(name);
  }

  get #isFull(): boolean {
    return this.#deadlines.size + this.#due.size >= keysMax;
  }

  /** Confirms with a quorum read that a key has expired, since a write through another node may have changed its value or expiry. */
  async #look(name: string, atMs: number): Promise<void> {
    const key = Buffer.from(name, 'latin1');
    const read = await this.#server.node.get({ key });
    if (this.#due.get(name) !== atMs) return;
    if (read.kind === 'unavailable') {
      this.#server.after(retryMs, () => void this.#look(name, atMs));
      return;
    }
    const isGone = read.kind === 'missing' && read.digest?.tombstone !== true;
    if (!isGone) {
      this.#due.delete(name);
      if (read.kind === 'found' && read.version.expiresAtMs !== 0)
        this.#expect(key, read.version.expiresAtMs);
      return;
    }
    const { onExpired, isEventWanted } = this.#options;
    onExpired(key);
    if (isEventWanted()) this.#announceByRank(name, atMs);
    else this.#due.delete(name);
  }

  #announceByRank(name: string, atMs: number): void {
    const { node, after, wallNow } = this.#server;
    const key = Buffer.from(name, 'latin1');
    const up = new Set(node.peers().flatMap((peer) => (peer.up ? [peer.id] : [])));
    const owners = node.placementOf(key).owners.filter((owner) => owner === node.id || up.has(owner));
    const rank = owners.includes(node.id) ? owners.indexOf(node.id) : owners.length;
    // If this node has stalled, another node may already have raised the event. Wait longer, so that the other node's announcement can
    // arrive.
    const isLate = wallNow() - atMs > delayPerRankMs / 2;
    const tell = (): void => {
      if (this.#due.get(name) !== atMs) return;
      const content = Buffer.from(JSON.stringify([name, atMs]));
      void node.messages.publish({ channel, content, isSharded: false, isForNodes: true });
      this.#options.tell(key);
    };
    if (rank === 0 && !isLate) tell();
    else after(delayPerRankMs * rank + (isLate ? delayPerRankMs / 2 : 0), tell);
  }

  get #isDue(): boolean {
    return this.#dueFromMs !== undefined;
  }

  /**
   * Scans until no scan is pending. If notifications are missed during a scan, another scan follows, because the first scan may already
   * have passed the changed keys.
   */
  async #scanWhileDue(): Promise<void> {
    const { wallNow } = this.#server;
    this.#isScanning = true;
    while (this.#dueFromMs !== undefined && this.#followsAll) {
      const [fromMs, beganAtMs] = [this.#dueFromMs, wallNow()];
      this.#dueFromMs = undefined;
      await this.#scan(fromMs);
      const restMs = Math.min(restMsMax, Math.max(0, restFactor * (wallNow() - beganAtMs)));
      if (fromMs > 0 && this.#isDue) await this.#sleep(restMs);
    }
    this.#isScanning = false;
  }

  /**
   * Finds and tracks the keys that have an expiry and were written at or after `expiringFromMs`. Stops early once `keysMax` keys are
   * tracked. Yields between pages.
   */
  async #scan(expiringFromMs: number): Promise<void> {
    const request = { expiringFromMs, limit: clientLimits.keysPageMax, splitsGroups: true };
    let from: ScanPosition | undefined = { high: 0, low: 0 };
    while (from !== undefined && this.#followsAll && !this.#isFull) {
      const page: ScanOutcome = await this.#server.node.scan({ ...request, from });
      if (page.kind === 'page') {
        const nowMs = this.#server.wallNow();
        for (const { key, digest } of page.entries) {
          if (!digest.tombstone && digest.expiresAtMs > nowMs) this.#expect(key, digest.expiresAtMs);
        }
        from = page.next;
      }
      if (from !== undefined) await this.#sleep(page.kind === 'page' ? 0 : retryMs);
    }
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => void this.#server.after(delayMs, resolve));
  }
}
