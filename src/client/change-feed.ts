/**
 * Change notifications for watches. All watches of a client share one event stream, because a browser allows only six connections per
 * server, and some must stay free for writes.
 *
 * If no stream is available (during an outage, or with nodes of earlier releases), all watches poll once a second.
 */

import { readEvents } from './event-stream.ts';
import type { ClientSession } from './failover.ts';
import type { Key } from './read-result.ts';
import { StoreError } from './store-error.ts';
import { decodeBase64 } from './value-encoding.ts';
import { buildWatchRequests, type WatchTarget } from './watch-request.ts';

interface Subscriber {
  readonly target: WatchTarget;
  /**
   * Called with a key that may have changed, even if this watch does not cover that key. `undefined` means that any key may have changed.
   */
  readonly onChange: (key: Key | undefined) => void;
}

/** The payload of a change event. An event without a key means that any key may have changed. */
interface ChangeEvent {
  readonly key?: string;
  readonly key_base64?: string;
}

/** Delay before the stream is opened, so that watches registered at about the same time need only one request. */
const debounceMs = 20;
const pollIntervalMs = 1_000;
/** After one of these errors, the request for the stream is retried with broader key prefixes. */
const rejectionPattern =
  /^(?:BAD_REQUEST|KEY_TOO_LARGE|LIMIT_EXCEEDED|OVERLOADED|PERMISSION_DENIED|VALUE_TOO_LARGE)$/;

export class ChangeFeed {
  readonly #session: ClientSession;
  readonly #subscribers = new Set<Subscriber>();
  #controller: AbortController | undefined;
  #isReopenScheduled = false;

  constructor(session: ClientSession) {
    this.#session = session;
  }

  /** Registers a watch, and returns a function that cancels it. */
  subscribe(target: WatchTarget, onChange: Subscriber['onChange']): () => void {
    const subscriber = { target, onChange };
    this.#subscribers.add(subscriber);
    if (!this.#isReopenScheduled) this.#session.setTimer(debounceMs, () => this.#reopen());
    this.#isReopenScheduled = true;
    return () => {
      this.#subscribers.delete(subscriber);
      if (this.#subscribers.size === 0) this.#controller?.abort();
    };
  }

  /** Replaces the stream with a new stream that covers all current watches. */
  #reopen(): void {
    this.#isReopenScheduled = false;
    const previous = this.#controller;
    if (this.#subscribers.size === 0) return previous?.abort();
    this.#controller = new AbortController();
    void this.#runStream(this.#controller.signal, () => previous?.abort());
  }

  async #runStream(signal: AbortSignal, closePrevious: () => void): Promise<void> {
    const bodies = buildWatchRequests(Array.from(this.#subscribers, ({ target }) => target));
    if (bodies.length === 0) return closePrevious();
    let rejectionCount = 0;
    const request = { method: 'POST', path: '/keys/watch', isStream: true, isRead: true } as const;
    const headers = { Accept: 'text/event-stream', 'Content-Type': 'application/json' };
    while (!signal.aborted) {
      try {
        const body = bodies[rejectionCount % bodies.length];
        const response = await this.#session.send({ ...request, headers, body, signal });
        closePrevious();
        await readEvents(
          this.#session,
          response,
          (data) => this.#notify(JSON.parse(data) as ChangeEvent),
          signal,
        );
      } catch (error) {
        // The error is not reported here. If it persists, each watch encounters it on its next read.
        closePrevious();
        if (error instanceof StoreError && rejectionPattern.test(error.code)) rejectionCount++;
      }
      if (signal.aborted) return;
      this.#notify({});
      await this.#session.sleep(pollIntervalMs, signal).catch(() => undefined);
    }
  }

  #notify({ key, key_base64: encoded }: ChangeEvent): void {
    const changedKey = encoded === undefined ? key : decodeBase64(encoded);
    for (const { onChange } of [...this.#subscribers]) onChange(changedKey);
  }
}
