/**
 * Approximates LRU eviction. When a client reads an old value in a cache, the value is renewed (rewritten with a new timestamp), so that
 * keys in use are not evicted.
 *
 * A value is old if it is in the older half of its cache. So a value is renewed at most twice while the cache's contents turn over once.
 * The cache keeps nearly the same keys as with exact LRU.
 *
 * A renewal must lose to every client write, even a write that so far exists only as a hint. A last-write-wins renewal can't guarantee
 * that, since its new timestamp could be later than that of the client's write. So a renewal goes through consensus, which preserves the
 * value's original write time.
 */

import type { Dot } from '../../core/record/dot.ts';
import { originalWriteTime } from '../../core/record/imported-dot.ts';
import { copyKey, keyView, keyToString, type KeyBytes } from '../../core/record/key-bytes.ts';
import type { Observer } from '../../ports/observer.ts';
import type { KeyAccessListener } from '../pubsub/key-notifications.ts';
import { toPutMutation } from '../requests/api/update-request.ts';
import type { CacheTrimmer } from './cache-trimmer.ts';
import type { CacheHost } from './caches-api.ts';

export interface LruRenewerOptions {
  readonly node: Pick<CacheHost, 'update' | 'groupOf' | 'isSaturated'>;
  readonly trimmer: Pick<CacheTrimmer, 'getMidpointMs' | 'hasOldValues'>;
  readonly observer: Observer;
}

/** The maximum number of renewals in flight. Beyond this limit, a value is not renewed until its next use. */
const inFlightMax = 64;

export class LruRenewer implements KeyAccessListener {
  readonly #options: LruRenewerOptions;
  readonly #inFlight = new Set<string>();

  constructor(options: LruRenewerOptions) {
    this.#options = options;
  }

  get isActive(): boolean {
    return this.#options.trimmer.hasOldValues;
  }

  isTracked(key: KeyBytes): boolean {
    return this.#options.trimmer.getMidpointMs(key) > 0;
  }

  onAccess(key: KeyBytes, dot: Dot): void {
    const { node, trimmer } = this.#options;
    if (dot.wallMs >= trimmer.getMidpointMs(key)) return;
    if (node.isSaturated || this.#inFlight.size >= inFlightMax) return;
    const keyId = keyToString(key);
    if (this.#inFlight.has(keyId)) return;
    this.#inFlight.add(keyId);
    // Copies the key, since its bytes may be in a request buffer that will be reused.
    void this.#renew(copyKey(keyView(key)), dot).finally(() => this.#inFlight.delete(keyId));
  }

  /** Renews a value. If the renewal fails, it is retried at the value's next use. */
  async #renew(key: Uint8Array, dot: Dot): Promise<void> {
    const { node, observer } = this.#options;
    // Rewriting a key group's record would not advance the key's own version id. So a key in a group
    // is renewed by setting it to its current value.
    const isInGroup = node.groupOf(key) !== undefined;
    const outcome = await node.update({
      key,
      isRewrite: !isInGroup,
      decide: (current) => {
        const isSameVersion = current?.isVersion(dot) === true;
        return {
          mutation:
            isSameVersion && isInGroup
              ? toPutMutation(current, originalWriteTime(current.dot))
              : { kind: 'keep' },
          result: isSameVersion,
        };
      },
    });
    observer.count(outcome.kind === 'done' && outcome.result ? 'caches.kept' : 'caches.not-kept');
  }
}
