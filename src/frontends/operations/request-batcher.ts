/**
 * Batches the reads and writes of all connections within one tick of the event loop, and passes them to the node together.
 *
 * A client's pipelined requests arrive together, and on a busy node many connections have input in the same tick. One RPC to each peer then
 * carries all their requests. This adds no latency, since RPCs are sent at the end of the tick anyway.
 */

import { limits } from '../../core/limits.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import type { KeyValueApi } from '../../replica/node-api.ts';
import {
  readFor,
  type KeyRequest,
  type ReadRequest,
  type WriteRequest,
} from '../../replica/requests/api/client-request.ts';
import type { ReadOutcome } from '../../replica/requests/api/request-outcomes.ts';

/** Cached in a constant for speed: `limits` has so many fields that one property lookup takes as long as the rest of the `read` method. */
const { keysAtOnceMax } = limits;

interface Gathered {
  /** Called if the node threw an exception. The outcome of a write is then unknown. Does nothing if the request has already completed. */
  onThrown(error: unknown): void;
}

export type GatheredRead = ReadRequest & Gathered;
export type GatheredWrite = WriteRequest & Gathered;

export class RequestGathering {
  readonly #requests: KeyValueApi['requests'];
  readonly #partitioner: Partitioner;
  readonly #atEndOfTurn: (send: () => void) => unknown;
  readonly #reads: GatheredRead[] = [];
  readonly #writes: GatheredWrite[] = [];
  #isDue = false;

  constructor(
    requests: KeyValueApi['requests'],
    partitioner: Partitioner,
    atEndOfTurn: (send: () => void) => unknown = setImmediate,
  ) {
    this.#requests = requests;
    this.#partitioner = partitioner;
    this.#atEndOfTurn = atEndOfTurn;
  }

  /** Queues a read until the end of this tick, or until the batch is large enough to fill an RPC. */
  read(read: GatheredRead): void {
    if (this.#reads.push(read) >= keysAtOnceMax) this.#sendReads();
    else this.#sendLater();
  }

  /** Promise-based variant of `read`. */
  get(request: KeyRequest): Promise<ReadOutcome> {
    return new Promise((onOutcome, onThrown) =>
      this.read(Object.assign(readFor(this.#partitioner, request, onOutcome), { onThrown })),
    );
  }

  /** Queues a write, like `read`. */
  write(write: GatheredWrite): void {
    if (this.#writes.push(write) >= keysAtOnceMax) this.#sendWrites();
    else this.#sendLater();
  }

  #sendLater(): void {
    if (this.#isDue) return;
    this.#isDue = true;
    this.#atEndOfTurn(() => {
      this.#isDue = false;
      this.#requests.flushAfter(this.#send);
    });
  }

  readonly #send = (): void => {
    this.#sendWrites();
    this.#sendReads();
  };

  #sendReads(): void {
    passOn(this.#reads.splice(0), (reads) => this.#requests.get(reads));
  }

  #sendWrites(): void {
    passOn(this.#writes.splice(0), (writes) => this.#requests.put(writes));
  }
}

function passOn<Request extends Gathered>(requests: Request[], send: (requests: Request[]) => void): void {
  try {
    if (requests.length > 0) send(requests);
  } catch (error) {
    for (const request of requests) request.onThrown(error);
  }
}
