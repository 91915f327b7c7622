/**
 * Refuses a query parameter of this API on a route that would ignore it, and so give the client less than it has asked for.
 *
 * `openapi/route-descriptions.ts` declares the parameters that each route honours. A parameter of any other route is refused, unless the
 * request meets its value anyway. Foreign names, such as a cache buster, pass. `/kv` is stricter (`kv/request-options.ts`).
 */

import { badRequest } from '../core/errors.ts';
import { quorumSizes } from '../node/quorum/quorum-sizes.ts';
import type { NodeApi } from '../node/node-api.ts';
import { keyPaths, routeDescriptions } from './openapi/route-descriptions.ts';
import type { Route } from './route.ts';

/** What a request gets without asking, as values of query parameters. A count meets every lower count. */
export type ImpliedParameters = Readonly<Record<string, string | number | undefined>>;

/** The node from which the implied parameters of a request follow. */
export type QuorumSource = Pick<NodeApi, 'ring' | 'members'>;

const countNames: ReadonlySet<string> = new Set(['r', 'w', 'regions']);
/** The expiries of `/kv`, and those of `/redis/set/…`. */
const expiryNames: ReadonlySet<string> = new Set(['ttl', 'expires_at', 'ex', 'px', 'exat', 'pxat']);
const apiNames: ReadonlySet<string> = new Set([
  ...expiryNames,
  ...[routeDescriptions, ...Object.values(keyPaths)]
    .flatMap((descriptions) => Object.values(descriptions))
    .flatMap((description) => Object.keys(description?.query?.shape ?? {})),
]);

/**
 * Throws `BAD_REQUEST` if the raw query has a parameter that the route would ignore. `parts` has the implied parameters of the request, or
 * of each request in a batch.
 */
export function refuseIgnoredParameters(
  routeName: Route['name'],
  query: string,
  parts: readonly ImpliedParameters[] = [{}],
): void {
  const honoured = Object.keys(routeDescriptions[routeName]?.query?.shape ?? {});
  for (const [givenName, value] of new URLSearchParams(query)) {
    const name = givenName.toLowerCase();
    if (honoured.includes(givenName) || !apiNames.has(name)) continue;
    const unmet = parts.find((part) =>
      countNames.has(name) ? !(Number(value) <= Number(part[name])) : value !== part[name],
    );
    if (unmet === undefined) continue;
    const problem =
      unmet[name] === undefined
        ? `is not valid for ${routeName}`
        : `is ${JSON.stringify(value.slice(0, 64))}, but this request would run with ${name}=${String(unmet[name]).slice(0, 64)}`;
    throw badRequest(`query parameter "${givenName}" ${problem}; ${advise(routeName, name, honoured)}`);
  }
}

/** The implied parameters of reads and writes that use the cluster's settings. A request that writes nothing meets any durability. */
export function clusterParameters(node: QuorumSource, { isWrite }: { isWrite: boolean }): ImpliedParameters {
  const { quorum, quorumMode } = node.ring();
  return {
    r: quorum.r,
    w: isWrite ? quorum.w : Infinity,
    regions: isWrite ? 1 : Infinity,
    mode: quorumMode,
    read: node.members.regions.home.hasRemoteHomes ? undefined : 'home',
  };
}

/** The implied parameters of a transaction, which uses strict majorities in the home region whatever the cluster's settings. */
export function transactionParameters(
  node: QuorumSource,
  { isWrite }: { isWrite: boolean },
): ImpliedParameters {
  const { quorum } = node.ring();
  return {
    ...clusterParameters(node, { isWrite }),
    r: Math.floor(quorum.n / 2) + 1,
    ...(isWrite && { w: quorumSizes(quorum).accept }),
    mode: 'strict',
    read: 'home',
  };
}

function advise(routeName: Route['name'], name: string, honoured: readonly string[]): string {
  if (honoured.length > 0) return `the valid parameters are ${honoured.join(', ')}`;
  if (routeName === 'POST /keys/batch') return 'put parameters of /kv into the path of each request';
  if (routeDescriptions[routeName]?.queryCheck !== 'handler') return 'this route has no parameters';
  if (!expiryNames.has(name)) return 'for other settings, send a request to /kv/<key> for each key';
  return routeName === 'POST /keys'
    ? 'set "ttl" or "expires_at" in each change'
    : 'put the expiry into the command, as in SET key value PX 60000';
}
