/** Health and readiness checks of a node. This module has few imports, because health checks are frequent and must start fast. */

import type { Address } from '../address.ts';
import { requestNode, type NodeRequest } from './node-client.ts';
import { replyMessage } from './reply-fields.ts';

/**
 * The timeout for a node's reply: half the timeout of a container's health check. A shorter timeout would report a slow node on a busy
 * machine as unhealthy.
 */
const answerTimeoutMs = 5_000;

export type NodeAnswer =
  | { readonly kind: 'yes' }
  | { readonly kind: 'no'; readonly code?: string; readonly message: string }
  | { readonly kind: 'silent'; readonly message: string };

type Bounds = Pick<NodeRequest, 'timeoutMs' | 'signal'>;

/** Whether the node at an address is healthy. */
export function healthOf(
  address: Address,
  bounds: Bounds = { timeoutMs: answerTimeoutMs },
): Promise<NodeAnswer> {
  return ask(address, '/health', bounds);
}

/** Whether the node at an address can meet the read and the write quorum. */
export function readinessOf(address: Address): Promise<NodeAnswer> {
  return ask(address, '/ready', { timeoutMs: answerTimeoutMs });
}

async function ask(address: Address, path: string, bounds: Bounds): Promise<NodeAnswer> {
  const reply = await requestNode(address, {
    method: 'GET',
    path,
    headers: { accept: 'text/plain' },
    ...bounds,
  });
  if (reply.kind !== 'answered') return { kind: 'silent', message: reply.message };
  if (reply.status === 200) return { kind: 'yes' };
  const message = replyMessage(reply.body) || `status ${reply.status}`;
  // The plain-text error body of `/health` has the form `<code>: <message>`.
  const [, code] = /^([A-Z_]+): /.exec(message) ?? [];
  return { kind: 'no', message, ...(code && { code }) };
}

/** A node that a command inspects. `name` identifies it in messages. */
export interface InspectedNode {
  readonly name: string;
  readonly address: Address;
  /** If this is a worker, the id of the node that it belongs to. */
  readonly node?: string | undefined;
}
