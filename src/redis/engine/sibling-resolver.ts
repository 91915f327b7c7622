/**
 * Lets Redis commands, which expect one value per key, work on keys that keep siblings.
 *
 * nodes.json sets a policy for each key prefix. Under `refuse`, a read fails if the key has several siblings, and a write adds a new
 * sibling, since the writer has not merged the existing ones. Under `newest`, a read returns the newest sibling, and a write first reads
 * the siblings and then replaces them. A write that only changes the expiry of the value that it read (`originalVersion`) replaces
 * nothing. Requests for all other keys go straight to the node.
 */

import { errorMessageOf } from '../../core/errors.ts';
import { compareDots, noDot, type Dot } from '../../core/record/dot.ts';
import { keyBytes, keyView, keyToString, type KeyBytes } from '../../core/record/key-bytes.ts';
import type { SiblingPrefix } from '../../core/siblings/sibling-keys.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { ReadOutcome, WriteOutcome } from '../../node/requests/api/request-outcomes.ts';
import type {
  ClientRequests,
  KeyRequest,
  ReadRequest,
  WriteRequest,
} from '../../node/requests/api/client-request.ts';
import { toRefusal } from '../../node/requests/api/write-validation.ts';
import type { SiblingsApi } from '../../node/requests/api/siblings-api.ts';

export class SiblingResolver implements ClientRequests {
  readonly #node: NodeApi;
  readonly #siblings: SiblingsApi;
  /** The most recent write in flight for each key with the `newest` policy. */
  readonly #lastWrites = new Map<string, Promise<unknown>>();

  constructor(node: NodeApi) {
    this.#node = node;
    this.#siblings = node.siblings;
  }

  get(reads: readonly ReadRequest[]): void {
    const plainRequests = this.#divertSiblingKeys(reads, (read, prefix) => {
      const onError = (error: unknown): void =>
        read.onOutcome({ kind: 'unavailable', ...toRefusal(error), answered: 0, required: 0 });
      void this.#read({ ...toSiblingRequest(read), memory: read.memory }, prefix).then(
        (outcome) => read.onOutcome(outcome),
        onError,
      );
    });
    if (plainRequests.length > 0) this.#node.requests.get(plainRequests);
  }

  put(writes: readonly WriteRequest[]): void {
    const plainRequests = this.#divertSiblingKeys(writes, (write, prefix) => {
      void this.#write(write, prefix).then(
        (outcome) => write.onOutcome(outcome),
        createWriteErrorHandler(write),
      );
    });
    if (plainRequests.length > 0) this.#node.requests.put(plainRequests);
  }

  flushAfter(work: () => void): void {
    this.#node.requests.flushAfter(work);
  }

  /** Returns the requests for keys without siblings, and passes the remaining requests to `divert`. */
  #divertSiblingKeys<Request extends KeyBytes>(
    requests: readonly Request[],
    divert: (request: Request, prefix: SiblingPrefix) => void,
  ): readonly Request[] {
    const { keys } = this.#siblings;
    if (keys.prefixes.length === 0) return requests;
    return requests.filter((request) => {
      const prefix = keys.findPrefix(request);
      if (prefix !== undefined) divert(request, prefix);
      return prefix === undefined;
    });
  }

  async #read(request: SiblingRequest, { redis }: SiblingPrefix): Promise<ReadOutcome> {
    const outcome = await this.#siblings.read(request);
    if (outcome.kind === 'missing') return { ...outcome, fingerprint: undefined };
    if (outcome.kind === 'unavailable') return outcome;
    // A large collection can only have been written before siblings were enabled for the key, so it is the key's only value.
    if (outcome.isLarge) return await this.#node.get(request);
    const { siblings, answered, required } = outcome;
    const newest = siblings.at(-1);
    if (newest === undefined) return { kind: 'missing', fingerprint: undefined, answered, required };
    if (siblings.length > 1 && redis === 'refuse') {
      const message =
        `this key has ${siblings.length} values (siblings). Read them with GET /kv/<key> over HTTP, then PUT the merged value with the ` +
        'X-Causal-Context header of that response';
      return { kind: 'unavailable', code: 'SIBLINGS', message, answered, required };
    }
    return { kind: 'found', version: { ...newest, tombstone: false, checksum: 0 }, answered, required };
  }

  #write(write: WriteRequest, { redis }: SiblingPrefix): Promise<WriteOutcome> {
    if (write.tombstone === true) return this.#siblings.delete(toSiblingRequest(write));
    const { value, contentType = '', expiresAtMs = 0 } = write;
    const readDot = write.options?.originalVersion;
    if (readDot !== undefined) return this.#updateExpiry(toSiblingRequest(write), readDot, expiresAtMs);
    const request = { ...toSiblingRequest(write), value, contentType, expiresAtMs };
    return redis === 'refuse' ? this.#siblings.write(request) : this.#replace(request);
  }

  /** Sets the expiry of the sibling that was read, and of the older siblings that it hides, which would otherwise appear when it expires. */
  #updateExpiry(request: SiblingRequest, readDot: Dot, expiresAtMs: number): Promise<WriteOutcome> {
    return this.#serialise(request.key, async () => {
      const current = await this.#siblings.read(request);
      const currentDots = current.kind === 'found' ? current.siblings.map(({ dot }) => dot) : [];
      const dots = [...currentDots.filter((dot) => compareDots(dot, readDot) < 0), readDot];
      return await this.#siblings.updateExpiry({ ...request, dots, expiresAtMs });
    });
  }

  /** Reads a key's siblings and replaces them. */
  #replace(write: Parameters<SiblingsApi['write']>[0]): Promise<WriteOutcome> {
    return this.#serialise(write.key, async () => {
      const { value: _, ...read } = write;
      const current = await this.#siblings.read(read);
      // If the read finds no quorum, write without a causal context. Such a write adds a sibling instead of replacing the others. Reads
      // still return it, because it is the newest.
      return await this.#siblings.write(
        current.kind === 'unavailable' ? write : { ...write, context: current.context },
      );
    });
  }

  /** Writes of one key are serialised, so that pipelined writes replace each other in order. */
  async #serialise(key: Uint8Array, write: () => Promise<WriteOutcome>): Promise<WriteOutcome> {
    const keyText = keyToString(keyBytes(key));
    const result = (this.#lastWrites.get(keyText) ?? Promise.resolve()).then(write, write);
    this.#lastWrites.set(keyText, result);
    try {
      return await result;
    } finally {
      if (this.#lastWrites.get(keyText) === result) this.#lastWrites.delete(keyText);
    }
  }
}

/** A request without the options that refer to a dot. One dot is not enough to describe a key with several siblings. */
type SiblingRequest = Omit<KeyRequest, 'context' | 'originalVersion' | 'onDotAssigned'> &
  Pick<WriteRequest, 'client'>;

function toSiblingRequest(request: ReadRequest | WriteRequest): SiblingRequest {
  const {
    context: _context,
    originalVersion: _originalVersion,
    onDotAssigned: _onDotAssigned,
    ...options
  } = request.options ?? {};
  return { ...options, key: keyView(request), client: request.client };
}

function createWriteErrorHandler(write: WriteRequest): (error: unknown) => void {
  return (error) =>
    write.onOutcome({
      kind: 'unknown',
      code: 'QUORUM_NOT_MET',
      message: errorMessageOf(error),
      dot: noDot,
      acknowledged: 0,
      required: 0,
    });
}
