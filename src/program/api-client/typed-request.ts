/** Typed HTTP requests from commands to nodes. `routes.ts` has the schema of each reply. */

import { formatAddress, type Address } from '../address.ts';
import { CommandFailure } from '../command-failure.ts';
import type { InspectedNode } from './health-check.ts';
import { requestNode, type NodeRequest } from './node-client.ts';
import {
  throwIfAuthFailed,
  formatErrorReply,
  replyFields,
  unrecognizedReplyMessage,
  parseReply,
} from './reply-fields.ts';
import { routeSchemas, type RouteReply, type RouteName } from './routes.ts';

/** The timeout for GET requests. It is generous, so that a slow node on a busy machine is not reported as unhealthy. */
const getTimeoutMs = 5_000;
/** The timeout for POST requests. They may need consensus among the members, which takes several round trips. */
const postTimeoutMs = 30_000;

export interface RouteInput {
  readonly query?: Readonly<Record<string, string>>;
  /** The request body, which is sent as JSON. */
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  readonly agent?: NodeRequest['agent'];
  readonly signal?: NodeRequest['signal'];
  /** Replaces the default timeout of the method. */
  readonly timeoutMs?: number;
}

export type RouteOutcome<Body> =
  | { readonly kind: 'ok'; readonly value: Body }
  | {
      readonly kind: 'refused';
      readonly status: number;
      readonly message: string;
      readonly isRetryable?: true;
    }
  | { readonly kind: 'unreachable' | 'unanswered'; readonly message: string };

/**
 * Sends a request and returns its outcome: a reply, an error status, or no reply. Throws `AuthFailure` if the credentials are rejected.
 */
export async function tryCallRoute<Name extends RouteName>(
  address: Address,
  route: Name,
  { query = {}, body = {}, headers, agent, signal, timeoutMs }: RouteInput = {},
): Promise<RouteOutcome<RouteReply<Name>>> {
  const [method = '', path = ''] = route.split(' ');
  const isPost = method === 'POST';
  const fields = Object.entries(query).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  const reply = await requestNode(address, {
    method,
    path: fields.length === 0 ? path : `${path}?${fields.join('&')}`,
    headers: { accept: 'application/json', ...headers },
    ...(isPost && { body: Buffer.from(JSON.stringify(body)) }),
    agent,
    signal,
    timeoutMs: timeoutMs ?? (isPost ? postTimeoutMs : getTimeoutMs),
  });
  throwIfAuthFailed(address, reply);
  if (reply.kind !== 'answered') return reply;
  const { status } = reply;
  if (status >= 300) {
    const isRetryable = replyFields(reply.body).get('retryable') === true;
    return {
      kind: 'refused',
      status,
      message: formatErrorReply(status, reply.body),
      ...(isRetryable && { isRetryable }),
    };
  }
  const value = parseReply(reply.body, routeSchemas[route]);
  return value === undefined
    ? { kind: 'refused', status, message: unrecognizedReplyMessage }
    : { kind: 'ok', value };
}

/**
 * Like `callRoute`, but resolves to undefined if the node returns an error or does not reply. Throws `AuthFailure` if the credentials are
 * rejected.
 */
export async function callRouteOrUndefined<Name extends RouteName>(
  address: Address,
  route: Name,
  input?: RouteInput,
): Promise<RouteReply<Name> | undefined> {
  const outcome = await tryCallRoute(address, route, input);
  return outcome.kind === 'ok' ? outcome.value : undefined;
}

/** Sends a request and returns the reply. Throws `CommandFailure` if the node returns an error or does not reply. */
export async function callRoute<Name extends RouteName>(
  node: InspectedNode,
  route: Name,
  input?: RouteInput,
): Promise<RouteReply<Name>> {
  return unwrapOutcome(node, await tryCallRoute(node.address, route, { agent: node.agent, ...input }));
}

export function unwrapOutcome<Body>(node: InspectedNode, outcome: RouteOutcome<Body>): Body {
  if (outcome.kind === 'ok') return outcome.value;
  const separator = outcome.kind === 'refused' ? ': ' : ' does not answer: ';
  throw new CommandFailure(`${node.name}${separator}${outcome.message}`);
}

/** An `InspectedNode` that uses its address as its name. */
export function toInspectedNode(address: Address): InspectedNode {
  return { name: formatAddress(address), address };
}
