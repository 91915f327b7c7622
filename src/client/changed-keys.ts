/**
 * Change notifications for watches. All watches of a client share one event stream, because a browser allows only six connections per
 * server, and some must stay free for writes.
 *
 * If no stream is available (during an outage, or with nodes of earlier releases), all watches poll once a second.
 */

import { readEvents } from './event-stream.ts';
import type { Failover } from './failover.ts';
import type { Key } from './found.ts';
import { StoreError } from './store-error.ts';
import { bytesOfBase64 } from './stored-siblings.ts';
import { watchRequestsOf, type Watched } from './watch-request.ts';

interface Follower {
  readonly watched: Watched;
  /**
   * Called with a key that may have changed, even if this watch does not cover that key. `undefined` means that any key may have changed.
   */
  readonly onNews: (key: Key | undefined) => void;
}

/** The payload of a change event. An event without a key means that any key may have changed. */
interface NewsFields {
  readonly key?: string;
  readonly key_base64?: string;
}

/** Delay before the stream is opened, so that watches registered at about the same time need only one request. */
const gatheringMs = 20;
const lookMs = 1_000;
/** After one of these errors, the request for the stream is retried with broader key prefixes. */
const refusedCodes =
  /^(?:BAD_REQUEST|KEY_TOO_LARGE|LIMIT_EXCEEDED|OVERLOADED|PERMISSION_DENIED|VALUE_TOO_LARGE)$/;

export class ChangedKeys {
  readonly #failover: Failover;
  readonly #followers = new Set<Follower>();
  #present: AbortController | undefined;
  #isDue = false;

  constructor(failover: Failover) {
    this.#failover = failover;
  }

  /** Registers a watch, and returns a function that cancels it. */
  follow(watched: Watched, onNews: Follower['onNews']): () => void {
    const follower = { watched, onNews };
    this.#followers.add(follower);
    if (!this.#isDue) this.#failover.after(gatheringMs, () => this.#renew());
    this.#isDue = true;
    return () => {
      this.#followers.delete(follower);
      if (this.#followers.size === 0) this.#present?.abort();
    };
  }

  /** Replaces the stream with a new stream that covers all current watches. */
  #renew(): void {
    this.#isDue = false;
    const former = this.#present;
    if (this.#followers.size === 0) return former?.abort();
    this.#present = new AbortController();
    void this.#stream(this.#present.signal, () => former?.abort());
  }

  async #stream(signal: AbortSignal, onBegun: () => void): Promise<void> {
    const bodies = watchRequestsOf(Array.from(this.#followers, ({ watched }) => watched));
    if (bodies.length === 0) return onBegun();
    let refusals = 0;
    const request = { method: 'POST', path: '/keys/watch', isStream: true, isRead: true } as const;
    const headers = { Accept: 'text/event-stream', 'Content-Type': 'application/json' };
    while (!signal.aborted) {
      try {
        const body = bodies[refusals % bodies.length];
        const sent = await this.#failover.send({ ...request, headers, body, signal });
        onBegun();
        await readEvents(this.#failover, sent, (data) => this.#tell(JSON.parse(data) as NewsFields), signal);
      } catch (error) {
        // The error is not reported here. If it persists, each watch encounters it on its next read.
        onBegun();
        if (error instanceof StoreError && refusedCodes.test(error.code)) refusals++;
      }
      if (signal.aborted) return;
      this.#tell({});
      await this.#failover.rest(lookMs, signal).catch(() => undefined);
    }
  }

  #tell({ key, key_base64: encoded }: NewsFields): void {
    const changed = encoded === undefined ? key : bytesOfBase64(encoded);
    for (const { onNews } of [...this.#followers]) onNews(changed);
  }
}
