/**
 * The connections of `status` to one node. A TLS handshake costs a busy machine far more than a request, so the requests share a few
 * connections, in the order of their calls. The probes go first, so that no route can hold them up.
 *
 * On a slow link, waiting for a connection costs more than a handshake, so each request gets its own.
 */

import type { Agent } from 'node:http';

import type { HostResolver } from '../../platform/network/host-resolver.ts';
import type { Address } from '../../program/address.ts';
import { checkHealth, checkReadiness, type ProbeResult } from '../../program/api-client/health-check.ts';
import type { NodeRequest } from '../../program/api-client/node-client.ts';
import type { RouteName, RouteReply } from '../../program/api-client/routes.ts';
import { callRouteOrUndefined, type RouteInput } from '../../program/api-client/typed-request.ts';

/** `/cluster`, `/debug/traffic` and `/spare` may all wait for a sick peer. That leaves one connection for the other routes. */
const connectionsMax = 4;
/** Below this round-trip time, even one connection has time for all routes. */
const slowLinkMsMin = 100;

type RequestLimits = Pick<NodeRequest, 'timeoutMs' | 'agent'>;

export class NodeConnections {
  readonly health: Promise<ProbeResult>;
  readonly readiness: Promise<ProbeResult>;
  readonly #address: Address;
  readonly #agent: Agent;
  readonly #endMs: number;
  /** Requests wait here, because the agent's own queue would open a connection even for a request that has timed out. */
  readonly #waiters: (() => void)[] = [];
  #runningCount = 0;
  #isSending = true;
  #isLinkSlow = false;

  /** Starts the probes. All requests end when `performance.now()` reaches `endMs`. */
  constructor(address: Address, resolver: Pick<HostResolver, 'createAgent'>, endMs: number) {
    this.#address = address;
    this.#endMs = endMs;
    this.#agent = resolver.createAgent(address, { keepAlive: true });
    watchRoundTrips(this.#agent, (roundTripMs) => {
      this.#isLinkSlow ||= roundTripMs >= slowLinkMsMin;
      if (this.#isLinkSlow) for (const start of this.#waiters.splice(0)) start();
    });
    this.health = this.#probe(checkHealth);
    this.readiness = this.#probe(checkReadiness);
  }

  /** Like `callRouteOrUndefined`, through `send`. */
  call<Name extends RouteName>(
    route: Name,
    input?: Pick<RouteInput, 'query'>,
  ): Promise<RouteReply<Name> | undefined> {
    return this.send((limits) => callRouteOrUndefined(this.#address, route, { ...input, ...limits }));
  }

  /** Runs `request` once a connection is free. Resolves to undefined instead if time has run out, or the node cannot be reached. */
  send<Reply>(request: (limits: RequestLimits) => Promise<Reply>): Promise<Reply | undefined> {
    return this.#enqueue(async (limits) =>
      this.#isSending && performance.now() < this.#endMs ? await request(limits) : undefined,
    );
  }

  /** Ends the running requests, and drops those that wait. */
  close(): void {
    this.#isSending = false;
    this.#agent.destroy();
  }

  #probe(check: typeof checkHealth): Promise<ProbeResult> {
    return this.#enqueue(async (limits) => {
      const result = await check(this.#address, limits);
      if (result.kind === 'no-reply' && (!result.isConnected || result.failure === 'timeout'))
        this.#isSending = false;
      return result;
    });
  }

  async #enqueue<Reply>(request: (limits: RequestLimits) => Promise<Reply>): Promise<Reply> {
    if (this.#isLinkSlow || this.#runningCount < connectionsMax) this.#runningCount++;
    else await new Promise<void>((resolve) => this.#waiters.push(resolve));
    try {
      return await request({
        timeoutMs: Math.max(1, Math.ceil(this.#endMs - performance.now())),
        agent: this.#agent,
      });
    } finally {
      const next = this.#waiters.shift();
      if (next === undefined) this.#runningCount--;
      else next();
    }
  }
}

/**
 * Reports the duration of each TCP handshake. A busy machine at either end does not prolong it: the node's kernel answers, and only the
 * time in which this process is idle counts.
 */
function watchRoundTrips(agent: Agent, onRoundTrip: (roundTripMs: number) => void): void {
  const createConnection = agent.createConnection.bind(agent);
  agent.createConnection = (...args) => {
    const readIdleMs = (): number => performance.nodeTiming.idleTime;
    let startMs = readIdleMs();
    return createConnection(...args)
      ?.on('lookup', () => (startMs = readIdleMs()))
      .once('connect', () => onRoundTrip(readIdleMs() - startMs));
  };
}
