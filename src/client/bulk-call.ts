/**
 * One call of `getMany` or `putMany`. It calls `get` or `put` for each key, which a subclass may have overridden, and collects their
 * requests into batches (`batch-request.ts`). Different calls never share a batch, because each may have its own login in its async context.
 *
 * At most `concurrencyMax` writes are in flight, batched or not, because a node that dies leaves the outcome of each unknown.
 */

import { isBatchable, sendBatch } from './batch-request.ts';
import { concurrencyMax, settle, type KeyOutcome } from './bulk.ts';
import type { ClientRequest, ClientResponse, ClientSession } from './failover.ts';

/** Fewer keys gain little, and single requests go straight to their replicas. */
const keysMin = 8;
/** The route's limit. */
const readsMax = 128;
/** A batch waits for its slowest key, and three seconds for a frozen node. With a shorter timeout, one key could fail all the others. */
const timeoutMsMin = 4_000;

type CallOptions = Pick<ClientRequest, 'signal' | 'timeoutMs'>;

interface Part {
  readonly request: ClientRequest;
  readonly resolve: (response: ClientResponse | Promise<ClientResponse>) => void;
  readonly reject: (reason: unknown) => void;
}

/** Set only during the synchronous start of one key's call. */
let collector:
  | ((session: ClientSession, request: ClientRequest) => Promise<ClientResponse> | undefined)
  | undefined;

/** Adds a request to the batch of the bulk call that is making it. Returns undefined if the request must be sent on its own. */
export function joinBatch(
  session: ClientSession,
  request: ClientRequest,
): Promise<ClientResponse> | undefined {
  return collector?.(session, request);
}

export class BulkCall {
  readonly #session: ClientSession;
  readonly #method: 'GET' | 'PUT';
  readonly #options: CallOptions;
  /** The requests of the next batch. */
  readonly #parts: Part[] = [];
  /** The number of keys that are in flight outside a batch. */
  #singleCount = 0;
  #onSingleSettled: (() => void) | undefined;

  constructor(session: ClientSession, method: 'GET' | 'PUT', options: CallOptions) {
    this.#session = session;
    this.#method = method;
    this.#options = options;
  }

  /** Calls `work` for each item, and returns the outcomes in the order of the items. Never rejects. */
  async map<Key, Item extends { readonly key: Key }, Result>(
    items: readonly Item[],
    work: (item: Item) => Promise<Result>,
  ): Promise<KeyOutcome<Key, Result>[]> {
    const { timeoutMs = this.#session.timeoutMs } = this.#options;
    const collect =
      items.length >= keysMin && timeoutMs >= timeoutMsMin ? this.#collect.bind(this) : undefined;
    const inFlightMax = this.#method === 'GET' ? readsMax : concurrencyMax;
    const outcomes: Promise<KeyOutcome<Key, Result>>[] = [];
    for (const item of items) {
      if (this.#singleCount >= concurrencyMax) await this.#waitForSingle();
      const partCount = this.#parts.length;
      collector = collect;
      const outcome = settle(item.key, () => work(item));
      collector = undefined;
      outcomes.push(outcome);
      if (this.#parts.length === partCount) this.#trackSingle(outcome);
      if (this.#parts.length + this.#singleCount >= inFlightMax) await this.#flush();
    }
    await this.#flush();
    return await Promise.all(outcomes);
  }

  #collect(session: ClientSession, request: ClientRequest): Promise<ClientResponse> | undefined {
    const { signal, timeoutMs } = this.#options;
    const isOwn =
      session === this.#session &&
      request.method === this.#method &&
      request.signal === signal &&
      request.timeoutMs === timeoutMs;
    if (!isOwn || !isBatchable(request)) return undefined;
    collector = undefined;
    return new Promise((resolve, reject) => this.#parts.push({ request, resolve, reject }));
  }

  /** Sends the batch, and starts a single request for each key that it has not settled. */
  async #flush(): Promise<void> {
    const session = this.#session;
    const parts = this.#parts.splice(0);
    const requests = parts.map(({ request }) => request);
    const [first] = requests;
    if (first === undefined) return;
    const node = session.chooseNode(first);
    const deadline = session.deadlineAfter(first.timeoutMs);
    const batch = { node, requests, deadline, isWrite: this.#method === 'PUT', signal: first.signal };
    const results = await sendBatch(session, batch).catch((reason: unknown) => {
      for (const { reject } of parts) reject(reason);
      return undefined;
    });
    if (results === undefined) return;
    const timeoutMs = session.remainingMs(deadline);
    for (const [index, { request, resolve }] of parts.entries()) {
      const result = results[index];
      if (result !== undefined && !('error' in result)) {
        resolve(result);
        continue;
      }
      if (this.#singleCount >= concurrencyMax) await this.#waitForSingle();
      const response = session.send({ ...request, timeoutMs, node: result && node }, result);
      this.#trackSingle(response);
      resolve(response);
    }
  }

  #trackSingle(call: Promise<unknown>): void {
    this.#singleCount++;
    const onSettled = (): void => {
      this.#singleCount--;
      this.#onSingleSettled?.();
    };
    call.then(onSettled, onSettled);
  }

  #waitForSingle(): Promise<void> {
    return new Promise((resolve) => (this.#onSingleSettled = resolve));
  }
}
