/**
 * A client of a simulated cluster, for tests of applications. It acts like an application that uses HTTP.
 *
 * It reaches every node that runs, even during partitions, which exist only between nodes. It never retries,
 * because the code under test must decide that.
 */

import { formatDot, parseDot, type Dot } from '../core/record/dot.ts';
import { StoreError } from '../core/errors.ts';
import type { NodeApi } from '../replica/node-api.ts';
import type { RequestOptions, WriteOutcome } from '../replica/requests/request-outcomes.ts';
import type { WaitingClient } from '../replica/requests/admission-gate.ts';
import type { SimClient } from './clients/sim-client.ts';
import type { SimNode } from './sim-node.ts';

/** Options for one request: a quorum other than the cluster's, and the `context` of an earlier reply. */
export interface SimulatedRequest {
  readonly r?: number;
  readonly w?: number;
  readonly timeoutMs?: number;
  /** The `context` of an earlier read or write of the same key. This write then wins over that version even if clocks are wrong. */
  readonly context?: string | undefined;
}

export interface SimulatedWrite {
  /**
   * - `stored`: durable on W nodes.
   * - `unknown`: some nodes may have it.
   * - `refused`: applied nowhere.
   * - `lost`: the node died or took too long, so the outcome is unknown.
   * - `not-sent`: the node did not run.
   */
  readonly kind: 'stored' | 'unknown' | 'refused' | 'lost' | 'not-sent';
  /** The reason, such as `QUORUM_NOT_MET`; undefined if stored. */
  readonly code: string | undefined;
  /** Names the written version, if it is known. */
  readonly context: string | undefined;
}

export interface SimulatedRead {
  /** `missing` is based on R replies. After `unavailable`, `lost` and `not-sent` the value is unknown. */
  readonly kind: 'found' | 'missing' | 'unavailable' | 'lost' | 'not-sent';
  readonly code: string | undefined;
  readonly context: string | undefined;
  readonly value: Uint8Array | undefined;
  /** The value as UTF-8. */
  readonly text: string | undefined;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export class SimulatedClient {
  readonly #client: SimClient;
  readonly #nodeFor: () => SimNode;

  /** `nodeFor` chooses the node of each request. */
  constructor(client: SimClient, nodeFor: () => SimNode) {
    this.#client = client;
    this.#nodeFor = nodeFor;
  }

  /** Stores a value; text is stored as UTF-8. */
  async put(
    key: string,
    value: string | Uint8Array,
    options: SimulatedRequest = {},
  ): Promise<SimulatedWrite> {
    // Copied, because the caller may reuse its bytes.
    const bytes = typeof value === 'string' ? encoder.encode(value) : value.slice();
    const request = { ...requestOf(key, options), value: bytes };
    return await this.#write((api, client) => api.put({ ...request, client }));
  }

  async delete(key: string, options: SimulatedRequest = {}): Promise<SimulatedWrite> {
    const request = requestOf(key, options);
    return await this.#write((api, client) => api.delete({ ...request, client }));
  }

  async get(key: string, options: SimulatedRequest = {}): Promise<SimulatedRead> {
    const request = requestOf(key, options);
    const outcome = await this.#client.call(this.#nodeFor(), (api, client) =>
      api.get({ ...request, client }),
    );
    const nothing = { code: undefined, context: undefined, value: undefined, text: undefined };
    switch (outcome.kind) {
      case 'found': {
        const { value, dot } = outcome.version;
        return {
          ...nothing,
          kind: 'found',
          context: formatDot(dot),
          value: value.slice(),
          text: decoder.decode(value),
        };
      }
      case 'missing':
        return { ...nothing, kind: 'missing', context: contextOf(outcome.digest?.dot) };
      case 'unavailable':
        return { ...nothing, kind: 'unavailable', code: outcome.code };
      default:
        return { ...nothing, kind: outcome.kind };
    }
  }

  async #write(
    request: (api: NodeApi, client: WaitingClient) => Promise<WriteOutcome>,
  ): Promise<SimulatedWrite> {
    const outcome = await this.#client.call(this.#nodeFor(), request);
    return {
      kind: outcome.kind,
      code: 'code' in outcome ? outcome.code : undefined,
      context: 'dot' in outcome ? formatDot(outcome.dot) : undefined,
    };
  }
}

function contextOf(dot: Dot | undefined): string | undefined {
  return dot === undefined ? undefined : formatDot(dot);
}

function requestOf(
  key: string,
  { context, ...others }: SimulatedRequest,
): RequestOptions & { readonly key: Uint8Array } {
  const request = { ...others, key: encoder.encode(key) };
  if (context === undefined) return request;
  const dot = parseDot(context);
  if (dot === undefined)
    throw new StoreError('BAD_REQUEST', `${context} is not a context from a read or write`);
  return { ...request, context: dot };
}
