/** Typed HTTP requests from commands to nodes. `routes.ts` has the schema of each reply. */

import { formatAddress, type Address } from '../address.ts';
import { CommandFailure } from '../command-failure.ts';
import type { InspectedNode } from './health-check.ts';
import { requestNode, type NodeRequest } from './node-client.ts';
import { checkLogin, describeRefusal, foreignReply, parseReply } from './reply-fields.ts';
import { routes, type AnswerTo, type RouteName } from './routes.ts';

/** The timeout for GET requests. It is generous, so that a slow node on a busy machine is not reported as unhealthy. */
const pageTimeoutMs = 5_000;
/** The timeout for POST requests. They may need consensus among the members, which takes several round trips. */
const changeTimeoutMs = 30_000;

export interface Input {
  readonly query?: Readonly<Record<string, string>>;
  /** The request body, which is sent as JSON. */
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  readonly agent?: NodeRequest['agent'];
}

export type Said<Answer> =
  | { readonly kind: 'told'; readonly answer: Answer }
  | { readonly kind: 'refused'; readonly status: number; readonly message: string }
  | { readonly kind: 'unreachable' | 'unanswered'; readonly message: string };

/**
 * Sends a request and returns its outcome: a reply, an error status, or no reply. Throws `LoginFailure` if the credentials are rejected.
 */
export async function tryToAsk<Name extends RouteName>(
  address: Address,
  route: Name,
  { query = {}, body = {}, headers, agent }: Input = {},
): Promise<Said<AnswerTo<Name>>> {
  const [method = '', path = ''] = route.split(' ');
  const isChange = method === 'POST';
  const fields = Object.entries(query).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  const reply = await requestNode(address, {
    method,
    path: fields.length === 0 ? path : `${path}?${fields.join('&')}`,
    headers: { accept: 'application/json', ...headers },
    ...(isChange && { body: Buffer.from(JSON.stringify(body)) }),
    agent,
    timeoutMs: isChange ? changeTimeoutMs : pageTimeoutMs,
  });
  checkLogin(address, reply);
  if (reply.kind !== 'answered') return reply;
  const { status } = reply;
  if (status >= 300) return { kind: 'refused', status, message: describeRefusal(status, reply.body) };
  const answer = parseReply(reply.body, routes[route]);
  return answer === undefined ? { kind: 'refused', status, message: foreignReply } : { kind: 'told', answer };
}

/**
 * Like `ask`, but resolves to undefined if the node returns an error or does not reply. Throws `LoginFailure` if the credentials are
 * rejected.
 */
export async function pageOf<Name extends RouteName>(
  address: Address,
  route: Name,
  input?: Input,
): Promise<AnswerTo<Name> | undefined> {
  const said = await tryToAsk(address, route, input);
  return said.kind === 'told' ? said.answer : undefined;
}

/** Sends a request and returns the reply. Throws `CommandFailure` if the node returns an error or does not reply. */
export async function ask<Name extends RouteName>(
  node: InspectedNode,
  route: Name,
  input?: Input,
): Promise<AnswerTo<Name>> {
  return toldBy(node, await tryToAsk(node.address, route, input));
}

export function toldBy<Answer>(node: InspectedNode, said: Said<Answer>): Answer {
  if (said.kind === 'told') return said.answer;
  const what = said.kind === 'refused' ? ': ' : ' does not answer: ';
  throw new CommandFailure(`${node.name}${what}${said.message}`);
}

/** An `InspectedNode` that uses its address as its name. */
export function nodeAt(address: Address): InspectedNode {
  return { name: formatAddress(address), address };
}
