/**
 * Writes old values of a cache again when they are read, so that used keys stay.
 *
 * A value is old if it lies in the older half of its cache. So it is written at most twice while all others are
 * replaced, and the cache keeps nearly the same keys as one that evicts by last use.
 *
 * Such a write must lose against every other write, even if the reader has not seen that write. So all owners that
 * are up are asked first. Then the value is written as of some seconds ago, like a value from a backup
 * (core/record/former-dot.ts). Where the owners agree on changes, they agree on this one too.
 */

import { compareDots, type Dot } from '../../core/record/dot.ts';
import { writtenTime } from '../../core/record/former-dot.ts';
import { copyOf, keyOf, keyText, type KeyBytes } from '../../core/record/key-bytes.ts';
import type { Observer } from '../../ports/observer.ts';
import type { UsedKeysListener } from '../messages/key-news.ts';
import type { NodeApi } from '../node-api.ts';
import { changeTo } from '../requests/change-request.ts';
import type { CacheTrimmer } from './cache-trimmer.ts';

export interface UsedKeysOptions {
  readonly node: Pick<
    NodeApi,
    'id' | 'get' | 'put' | 'change' | 'groupOf' | 'peers' | 'placementOf' | 'ring' | 'wallNow' | 'isCrowded'
  >;
  readonly trimmer: Pick<CacheTrimmer, 'oldBefore' | 'hasOldValues'>;
  readonly observer: Observer;
}

/** Values that are written at the same time. Others are written at their next use. */
const underWayMax = 64;

export class UsedKeys implements UsedKeysListener {
  readonly #options: UsedKeysOptions;
  readonly #underWay = new Set<string>();

  constructor(options: UsedKeysOptions) {
    this.#options = options;
  }

  get wantsAny(): boolean {
    return this.#options.trimmer.hasOldValues;
  }

  wants(key: KeyBytes): boolean {
    return this.#options.trimmer.oldBefore(key) > 0;
  }

  onUse(key: KeyBytes, dot: Dot): void {
    const { node, trimmer } = this.#options;
    if (dot.wallMs >= trimmer.oldBefore(key)) return;
    if (node.isCrowded || this.#underWay.size >= underWayMax) return;
    const name = keyText(key);
    if (this.#underWay.has(name)) return;
    this.#underWay.add(name);
    // The bytes may belong to a request, whose buffer is used again.
    void this.#renew(copyOf(keyOf(key)), dot).finally(() => this.#underWay.delete(name));
  }

  /** Writes a value again. If that fails, its next use tries it. */
  async #renew(key: Uint8Array, dot: Dot): Promise<void> {
    const { node, observer } = this.#options;
    const up = new Set<string>(node.peers().flatMap((peer) => (peer.up ? [peer.id] : [])));
    const r = node.placementOf(key).owners.filter((owner) => owner === node.id || up.has(owner)).length;
    if (r < node.ring().quorum.r) return;
    let isRenewed = false;
    if (node.groupOf(key) === undefined) {
      const read = await node.get({ key, r, quorumMode: 'strict' });
      if (read.kind !== 'found' || compareDots(read.version.dot, dot) !== 0) return;
      if (read.record?.agreed !== true) {
        const { value, contentType, expiresAtMs } = read.version;
        const outcome = await node.put({
          key,
          value,
          contentType,
          expiresAtMs,
          writtenAs: dot,
          context: dot,
        });
        isRenewed = outcome.kind === 'stored';
        observer.count(isRenewed ? 'caches.kept' : 'caches.not-kept');
        return;
      }
    }
    const outcome = await node.change({
      key,
      decide: (held) => {
        const change =
          held !== undefined && held.isVersion(dot) ? changeTo(held, writtenTime(held.dot)) : undefined;
        return { change: change ?? { kind: 'keep' }, answer: change !== undefined };
      },
    });
    isRenewed = outcome.kind === 'done' && outcome.answer;
    observer.count(isRenewed ? 'caches.kept' : 'caches.not-kept');
  }
}
