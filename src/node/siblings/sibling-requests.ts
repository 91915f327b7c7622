/**
 * Coordinates reads and writes of keys that keep concurrent values as siblings (DeCandia et al. 2007, §4.4).
 *
 * A sibling write is an ordinary write whose value also lists the versions that the client has seen. Each replica merges the write with the
 * siblings that it stores (storage/write/sibling-merger.ts), so any node can coordinate the write without reading first.
 */

import type { Checksum } from '../../core/bytes/crc32.ts';
import { parseDot, type Dot } from '../../core/record/dot.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import { compareTimes, type HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import { encodeContextToken, parseContextToken } from '../../core/siblings/context-token.ts';
import {
  joinContexts,
  latestTimestamp,
  emptyContext,
  contextForDot,
  contextForLww,
  contextForTime,
  type CausalContext,
} from '../../core/siblings/causal-context.ts';
import {
  encodeSiblings,
  siblingsContentType,
  patchPreviousWriteTime,
} from '../../core/siblings/sibling-codec.ts';
import type { SiblingKeys } from '../../core/siblings/sibling-keys.ts';
import { joinedActor, readSiblings } from '../../core/siblings/sibling-record.ts';
import { formatSize } from '../../core/text/format-size.ts';
import { storageLimits } from '../../storage/storage-limits.ts';
import type { WriteOutcome } from '../requests/api/request-outcomes.ts';
import { createWrite } from '../requests/api/client-request.ts';
import { LastWrites } from './last-writes.ts';
import type { SiblingsApi, SiblingsOutcome, SiblingWriteOutcome } from '../requests/api/siblings-api.ts';
import type { KeyValueApi, ClockApi } from '../requests/api/client-api.ts';

type SiblingWrite = Parameters<SiblingsApi['write']>[0];

/** A placeholder for the version id of a sibling that is being written. The real id is in the enclosing record. */
const placeholderDot = { wallMs: 0, counter: 0, actor: '' };

export class SiblingRequests implements SiblingsApi {
  readonly keys: SiblingKeys;
  readonly #node: Pick<KeyValueApi & ClockApi, 'partitioner' | 'get' | 'requests' | 'wallNow'>;
  readonly #checksum: Checksum;
  readonly #valueBytesMax: number;
  readonly #lastWrites = new LastWrites();
  /**
   * The value of the invalidation counter `SiblingKeys.lwwGeneration` at the last write. `#lastWrites` is cleared when the counter changes.
   */
  #lwwGeneration = 0;

  constructor(options: {
    readonly node: Pick<KeyValueApi & ClockApi, 'partitioner' | 'get' | 'requests' | 'wallNow'>;
    readonly keys: SiblingKeys;
    readonly valueBytesMax: number;
    readonly checksum: Checksum;
  }) {
    this.keys = options.keys;
    this.#node = options.node;
    this.#checksum = options.checksum;
    this.#valueBytesMax = Math.floor(options.valueBytesMax / storageLimits.siblingWritersMax);
  }

  async read(request: Parameters<SiblingsApi['read']>[0]): Promise<SiblingsOutcome> {
    const outcome = await this.#node.get(request);
    if (outcome.kind === 'unavailable') return outcome;
    const { record, answered, required } = outcome;
    if (record === undefined) return { kind: 'missing', answered, required };
    const nowMs = this.#node.wallNow();
    const { siblings, causalContext } = readSiblings(record);
    const liveSiblings = siblings.filter(({ expiresAtMs }) => expiresAtMs === 0 || expiresAtMs > nowMs);
    if (siblings.length === 0) return { kind: 'missing', answered, required };
    if (outcome.kind === 'missing' || liveSiblings.length === 0) {
      const context = encodeContextToken(request.key, causalContext, this.#checksum, siblings);
      return { kind: 'missing', context, answered, required };
    }
    const context = encodeContextToken(request.key, causalContext, this.#checksum, liveSiblings);
    return { kind: 'found', siblings: liveSiblings, context, isLarge: record.isTree, answered, required };
  }

  async write(request: SiblingWrite): Promise<SiblingWriteOutcome> {
    const causalContext = this.#parseContext(request);
    if ('kind' in causalContext) return causalContext;
    if (request.value.length > this.#valueBytesMax) {
      const message = `the value is too large: for a key that keeps siblings, the limit is ${formatSize(this.#valueBytesMax)}`;
      return { kind: 'refused', code: 'VALUE_TOO_LARGE', message };
    }
    return await this.#write(request, causalContext, false);
  }

  updateExpiry({ dots, ...request }: Parameters<SiblingsApi['updateExpiry']>[0]): Promise<WriteOutcome> {
    const { expiresAtMs } = request;
    const expiryUpdates = dots.map((siblingDot) => ({ siblingDot, time: placeholderDot, expiresAtMs }));
    const value = encodeSiblings({ siblings: [], causalContext: emptyContext, expiryUpdates }, true);
    // The update must be later than its siblings, so that they have arrived by the time the tombstone floor passes it.
    const write = { ...request, value, contentType: siblingsContentType, context: dots.at(-1) };
    return new Promise((resolve) =>
      this.#node.requests.put([createWrite(this.#node.partitioner, write, resolve)]),
    );
  }

  async delete({ context, ...request }: Parameters<SiblingsApi['delete']>[0]): Promise<SiblingWriteOutcome> {
    let contextToken = context;
    if (contextToken === undefined) {
      const readOutcome = await this.read(request);
      if (readOutcome.kind === 'unavailable')
        return { kind: 'refused', code: readOutcome.code, message: readOutcome.message };
      contextToken = readOutcome.context;
    } else if (parseEtags(contextToken).some((dot) => dot && this.#namesNoSibling(request.key, dot))) {
      const message =
        'this ETag names none of the siblings of this key, so the delete would have no effect: read the key again, and send the ' +
        'X-Causal-Context of that read';
      return { kind: 'refused', code: 'BAD_REQUEST', message };
    }
    const write = { ...request, value: new Uint8Array(0), context: contextToken };
    const causalContext = this.#parseContext(write);
    return 'kind' in causalContext ? causalContext : await this.#write(write, causalContext, true);
  }

  #parseContext({
    key,
    context,
  }: SiblingWrite): CausalContext | Extract<WriteOutcome, { readonly kind: 'refused' }> {
    if (context === undefined || context.trim() === '') return emptyContext;
    const causalContext =
      parseContextToken(key, context.trim(), this.#checksum) ?? this.#contextForEtags(key, context);
    const message =
      'this is not a causal context of this key: send the context from your last read of the key, unchanged';
    return causalContext ?? { kind: 'refused', code: 'BAD_REQUEST', message };
  }

  /** Records a write. Returns a time since which this node has made no other write to the key, or undefined if no such time is known. */
  #recordWrite(key: Uint8Array, time: HlcTime): HlcTime | undefined {
    const { lwwGeneration } = this.keys;
    if (this.#lwwGeneration !== lwwGeneration) this.#lastWrites.clear();
    this.#lwwGeneration = lwwGeneration;
    return this.#lastWrites.record(key, time);
  }

  /**
   * Interprets a list of ETags as a causal context. Clients may still have the ETag of the single value that the key had before siblings
   * were enabled for it. A write with that ETag replaces all values from before siblings were enabled.
   */
  #contextForEtags(key: Uint8Array, etags: string): CausalContext | undefined {
    const sinceMs = this.keys.sinceMs(keyBytes(key));
    const contexts = parseEtags(etags).map((dot) => {
      if (dot === undefined) return undefined;
      if (this.#namesNoSibling(key, dot)) return contextForTime(dot);
      return dot.wallMs < sinceMs ? contextForLww(dot) : contextForDot(dot);
    });
    return contexts.reduce((joined, next) => joined && next && joinContexts(joined, next));
  }

  /**
   * Whether an ETag is that of a joined record from after siblings were enabled. A node that has not yet learned of that change returns
   * such an ETag with the newest sibling. It does not tell which sibling that was, so it covers none.
   */
  #namesNoSibling(key: Uint8Array, dot: Dot): boolean {
    return dot.actor === joinedActor && dot.wallMs >= this.keys.sinceMs(keyBytes(key));
  }

  async #write(
    request: SiblingWrite,
    causalContext: CausalContext,
    isDelete: boolean,
  ): Promise<SiblingWriteOutcome> {
    const { key, value, contentType = '', expiresAtMs = 0, context: _, ...options } = request;
    const sibling = { dot: placeholderDot, contentType, expiresAtMs, value };
    const encoded = encodeSiblings({ siblings: isDelete ? [] : [sibling], causalContext }, true);
    // The write's timestamp must be later than the time at which siblings were enabled for its key. Otherwise it could lose to a
    // last-write-wins write from before that time.
    const enabledAt = { wallMs: this.keys.sinceMs(keyBytes(key)), counter: 0 };
    const latestTime = [latestTimestamp(causalContext) ?? enabledAt, enabledAt].reduce((left, right) =>
      compareTimes(left, right) > 0 ? left : right,
    );
    let previousWriteTime: HlcTime | undefined;
    const outcome = await new Promise<WriteOutcome>((resolve) => {
      const write = createWrite(
        this.#node.partitioner,
        {
          ...options,
          key,
          value: encoded,
          contentType: siblingsContentType,
          expiresAtMs,
          ...(latestTime.wallMs === 0 ? {} : { context: { ...latestTime, actor: '' } }),
          onDotAssigned: (dot) => {
            previousWriteTime = this.#recordWrite(key, dot);
            if (previousWriteTime !== undefined) patchPreviousWriteTime(encoded, previousWriteTime);
          },
        },
        resolve,
      );
      this.#node.requests.put([{ ...write, tombstone: isDelete }]);
    });
    if (outcome.kind === 'refused') return outcome;
    const context = encodeContextToken(
      key,
      joinContexts(causalContext, contextForDot(outcome.dot, previousWriteTime)),
      this.#checksum,
    );
    return { ...outcome, context };
  }
}

/** Parses a comma-separated list of ETags. An item that is no ETag becomes undefined. */
function parseEtags(etags: string): (Dot | undefined)[] {
  return etags.split(',').map((etag) => parseDot(etag.trim().replace(/^(W\/)?"|"$/g, '')));
}
