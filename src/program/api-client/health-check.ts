/** Health and readiness checks of a node. This module has few imports, because health checks are frequent and must start fast. */

import type { Address } from '../address.ts';
import { requestNode, type NodeRequest, type RequestFailure } from './node-client.ts';
import { replyMessage } from './reply-fields.ts';

/**
 * The timeout for a node's reply: half the timeout of a container's health check. A shorter timeout would report a slow node on a busy
 * machine as unhealthy.
 */
const replyTimeoutMs = 5_000;

export type ProbeResult =
  | { readonly kind: 'ok' }
  | { readonly kind: 'failed'; readonly code?: string; readonly message: string }
  /** `isConnected` is true if the port accepted the connection, as that of a paused process does. */
  | {
      readonly kind: 'no-reply';
      readonly message: string;
      readonly isConnected: boolean;
      readonly failure: RequestFailure;
    };

type ProbeOptions = Pick<NodeRequest, 'timeoutMs' | 'signal' | 'agent'>;

/** Whether the node at an address is healthy. */
export function checkHealth(
  address: Address,
  options: ProbeOptions = { timeoutMs: replyTimeoutMs },
): Promise<ProbeResult> {
  return probe(address, '/health', options);
}

/** Whether the node at an address can meet the read and the write quorum. */
export function checkReadiness(
  address: Address,
  options: ProbeOptions = { timeoutMs: replyTimeoutMs },
): Promise<ProbeResult> {
  return probe(address, '/ready', options);
}

async function probe(address: Address, path: string, options: ProbeOptions): Promise<ProbeResult> {
  const reply = await requestNode(address, {
    method: 'GET',
    path,
    headers: { accept: 'text/plain' },
    ...options,
  });
  if (reply.kind !== 'answered')
    return {
      kind: 'no-reply',
      message: reply.message,
      isConnected: reply.kind === 'unanswered' || reply.isInHandshake === true,
      failure: reply.failure,
    };
  if (reply.status === 200) return { kind: 'ok' };
  const message = replyMessage(reply.body) || `status ${reply.status}`;
  // The plain-text error body of `/health` has the form `<code>: <message>`.
  const [, code] = /^([A-Z_]+): /.exec(message) ?? [];
  return { kind: 'failed', message, ...(code && { code }) };
}

/** A node that a command inspects. `name` identifies it in messages. */
export interface InspectedNode {
  readonly name: string;
  readonly address: Address;
  /** If this is a worker, the id of the node that it belongs to. */
  readonly node?: string | undefined;
  /** The agent for `callRoute` and for jobs, if their requests must share a connection. */
  readonly agent?: NodeRequest['agent'];
}
