/**
 * A small HTTP client for `smoke`, `demo` and the end-to-end tests. It puts, gets and deletes keys, and can read a node's local copy of a
 * key.
 */

import type { Agent } from 'node:http';

import type { Address } from '../address.ts';
import { keyPath, requestNode, type NodeReply } from './node-client.ts';
import { callRoute, toInspectedNode } from './typed-request.ts';

const defaultTimeoutMs = 10_000;

/** One node's local copy of a key. */
export type LocalRecord =
  | { readonly kind: 'nothing' }
  | { readonly kind: 'value'; readonly value: Buffer }
  | { readonly kind: 'tombstone' };

export class KeyClient {
  readonly #address: Address;
  readonly #agent: Agent | undefined;
  readonly #timeoutMs: number;

  constructor(address: Address, agent?: Agent, timeoutMs = defaultTimeoutMs) {
    this.#address = address;
    this.#agent = agent;
    this.#timeoutMs = timeoutMs;
  }

  put(key: Uint8Array | string, value: Uint8Array | string, query = ''): Promise<NodeReply> {
    return this.request('PUT', `${keyPath(toBytes(key))}${query}`, toBytes(value));
  }

  get(key: Uint8Array | string, query = ''): Promise<NodeReply> {
    return this.request('GET', `${keyPath(toBytes(key))}${query}`);
  }

  delete(key: Uint8Array | string): Promise<NodeReply> {
    return this.request('DELETE', keyPath(toBytes(key)));
  }

  request(method: string, path: string, body?: Uint8Array): Promise<NodeReply> {
    return requestNode(this.#address, {
      method,
      path,
      headers: { accept: 'application/json' },
      ...(body === undefined ? {} : { body }),
      ...(this.#agent === undefined ? {} : { agent: this.#agent }),
      timeoutMs: this.#timeoutMs,
    });
  }

  /** Reads the node's local copy of a key with `POST /internal/get`, which contacts no other node. */
  async fetchLocalRecord(key: string): Promise<LocalRecord> {
    const reply = await callRoute(toInspectedNode(this.#address), 'POST /internal/get', { body: { key } });
    if (!reply.found) return { kind: 'nothing' };
    if (reply.record.deleted) return { kind: 'tombstone' };
    return { kind: 'value', value: Buffer.from(reply.record.value, 'base64') };
  }

  /** The number of hints that this node stores for other nodes. */
  async fetchHintCount(): Promise<number> {
    return (await callRoute(toInspectedNode(this.#address), 'GET /debug/hints')).count;
  }

  async fetchLivePeers(): Promise<readonly string[]> {
    const { peers } = await callRoute(toInspectedNode(this.#address), 'GET /debug/peers');
    return peers.filter((peer) => peer.up).map((peer) => peer.id);
  }
}

/** Formats a reply's status for a message, including the reason if the request failed. */
export function formatStatus(reply: NodeReply): string {
  if (reply.kind !== 'answered') return reply.message;
  const body = reply.status >= 400 ? ` ${reply.body.toString('utf8').trim().slice(0, 200)}` : '';
  return `${reply.status}${body}`;
}

/** Whether the node answered with this status. */
export function hasStatus(
  reply: NodeReply,
  status: number,
): reply is NodeReply & { readonly kind: 'answered' } {
  return reply.kind === 'answered' && reply.status === status;
}

function toBytes(content: Uint8Array | string): Uint8Array {
  return typeof content === 'string' ? Buffer.from(content) : content;
}
