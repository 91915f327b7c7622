/** Refuses `w` and `regions` in the query of a write that would ignore them, and so be less durable than the client has asked. */

import { badRequest } from '../../core/errors.ts';
import { quorumSizes } from '../../replica/consensus/quorum-sizes.ts';
import type { NodeApi } from '../../replica/node-api.ts';

interface RouteDurability {
  readonly node: Pick<NodeApi, 'ring'>;
  /** Whether every write is an atomic update, which waits for an accept quorum even if W is lower. */
  readonly isAtomic?: boolean;
  /** Whether each write of the request asks for at least `count` itself, with a parameter that it honours. */
  readonly isOverridden?: (name: string, count: number) => boolean;
  readonly advice?: string;
}

/** Throws `BAD_REQUEST` if the raw query asks for more copies or regions than the route waits for. */
export function refuseIgnoredDurability(
  query: string,
  {
    node,
    isAtomic = false,
    isOverridden,
    advice = 'for more, write each key with PUT or DELETE /kv/<key>',
  }: RouteDurability,
): void {
  for (const [name, value] of new URLSearchParams(query)) {
    const isW = name.toLowerCase() === 'w';
    if (!isW && name.toLowerCase() !== 'regions') continue;
    if (isOverridden?.(name, Number(value)) === true) continue;
    const { quorum } = node.ring();
    const w = isAtomic ? quorumSizes(quorum).accept : quorum.w;
    const metCount = isW ? w : 1;
    if (Number(value) <= metCount) continue;
    throw badRequest(
      `query parameter "${name}" is ${JSON.stringify(value.slice(0, 64))}, but this route always writes with ` +
        `${name.toLowerCase()}=${metCount}; ${advice}`,
    );
  }
}
