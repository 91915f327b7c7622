/**
 * Batches the reads and writes of all connections within one tick of the event loop, and passes them to the node together.
 *
 * A client's pipelined requests arrive together, and on a busy node many connections have input in the same tick. One RPC to each peer then
 * carries all their requests. This adds no latency, since RPCs are sent at the end of the tick anyway.
 *
 * The timers, promises and messages of a request cost more than its storage operations. Batching only the messages would leave half of that
 * cost. Waiting for more requests would delay an idle node, and a busy one has enough. Outcomes stay per key, because a replica with a full
 * disk or a wrong clock refuses only some records.
 *
 * A message has at most 128 keys and 48 KiB. A request that is large, is traced or has its own timeout gets its own message.
 */

import { limits } from '../../core/limits.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import type { KeyValueApi } from '../../node/requests/api/client-api.ts';
import {
  createRead,
  type KeyRequest,
  type ReadRequest,
  type WriteRequest,
} from '../../node/requests/api/client-request.ts';
import type { ReadOutcome } from '../../node/requests/api/request-outcomes.ts';

/** Cached in a constant for speed: `limits` has so many fields that one property lookup takes as long as the rest of the `read` method. */
const { keysPerMessageMax } = limits;

interface BatchedRequest {
  /** Called if the node threw an exception. The outcome of a write is then unknown. Does nothing if the request has already completed. */
  onThrown(error: unknown): void;
}

export type BatchedRead = ReadRequest & BatchedRequest;
export type BatchedWrite = WriteRequest & BatchedRequest;

export class RequestBatcher {
  readonly #nodeRequests: KeyValueApi['requests'];
  readonly #partitioner: Partitioner;
  readonly #scheduleFlush: (send: () => void) => unknown;
  readonly #reads: BatchedRead[] = [];
  readonly #writes: BatchedWrite[] = [];
  #isScheduled = false;

  constructor(
    requests: KeyValueApi['requests'],
    partitioner: Partitioner,
    scheduleFlush: (send: () => void) => unknown = setImmediate,
  ) {
    this.#nodeRequests = requests;
    this.#partitioner = partitioner;
    this.#scheduleFlush = scheduleFlush;
  }

  /** Queues a read until the end of this tick, or until the batch is large enough to fill an RPC. */
  read(read: BatchedRead): void {
    if (this.#reads.push(read) >= keysPerMessageMax) this.#sendReads();
    else this.#sendLater();
  }

  /** Promise-based variant of `read`. */
  get(request: KeyRequest): Promise<ReadOutcome> {
    return new Promise((onOutcome, onThrown) =>
      this.read(Object.assign(createRead(this.#partitioner, request, onOutcome), { onThrown })),
    );
  }

  /** Queues a write, like `read`. */
  write(write: BatchedWrite): void {
    if (this.#writes.push(write) >= keysPerMessageMax) this.#sendWrites();
    else this.#sendLater();
  }

  #sendLater(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#scheduleFlush(() => {
      this.#isScheduled = false;
      this.#nodeRequests.flushAfter(this.#sendAll);
    });
  }

  readonly #sendAll = (): void => {
    this.#sendWrites();
    this.#sendReads();
  };

  #sendReads(): void {
    sendBatch(this.#reads.splice(0), (reads) => this.#nodeRequests.get(reads));
  }

  #sendWrites(): void {
    sendBatch(this.#writes.splice(0), (writes) => this.#nodeRequests.put(writes));
  }
}

function sendBatch<Request extends BatchedRequest>(
  requests: Request[],
  send: (requests: Request[]) => void,
): void {
  try {
    if (requests.length > 0) send(requests);
  } catch (error) {
    for (const request of requests) request.onThrown(error);
  }
}
