/**
 * Resolves the host names of peers with the system resolver, so that a name without an answer keeps no other peer from being reached.
 *
 * `getaddrinfo` cannot be cancelled, and libuv runs look-ups from one FIFO queue on two of its four threads. If each connection attempt
 * started its own look-up, those of a silent name would queue up without bound. So:
 *
 * - Each name has at most one look-up in flight, which all attempts share.
 * - If that look-up is slow or fails, the attempt uses the name's last known addresses, like the stale answers of RFC 8767. The handshake
 *   checks who is at the address. An answer is kept even if no attempt waits for it any more, so a long queue only delays a connection.
 * - Names whose last look-up timed out are looked up one at a time, which leaves a thread for the names that resolve.
 */

import type { LookupAddress, LookupAllOptions } from 'node:dns';
import { lookup } from 'node:dns/promises';
import type { Agent } from 'node:http';
import type { LookupFunction } from 'node:net';
import { errorMessageOf } from '../../core/errors.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import { errnoOf } from '../disk/disk-error.ts';
import { networkLimits } from '../network-limits.ts';

export interface HostResolverOptions {
  readonly clock: Pick<Clock, 'monotonicNow' | 'startTimer'>;
  readonly observer: Pick<Observer, 'log'>;
  /** The system resolver; `dns.lookup` by default. */
  readonly resolve?: (host: string, options: LookupAllOptions) => Promise<LookupAddress[]>;
}

interface HostName {
  readonly host: string;
  /** The last known addresses, in the resolver's order. */
  addresses: readonly LookupAddress[];
  /** Whether the last look-up was slow and failed. */
  isSilent: boolean;
  inFlight: Lookup | undefined;
  /** The problems that have been logged since the last answer. */
  readonly loggedProblems: Set<string>;
}

interface Lookup {
  readonly requestedMs: number;
  /** Each is called with the look-up's error, if any, once the name's addresses have been updated. */
  readonly waiters: Set<(error?: Error) => void>;
}

/** A process should have only one, since all its look-ups share libuv's threads. */
export class HostResolver {
  readonly #options: HostResolverOptions;
  readonly #names = new Map<string, HostName>();
  /** The last queued look-up of a silent name; never rejects. */
  #silentQueue: Promise<void> = Promise.resolve();

  constructor(options: HostResolverOptions) {
    this.#options = options;
  }

  /** The `lookup` option of `net.connect` and `tls.connect`. Calls back within `networkLimits.lookupWaitMsMax`. */
  readonly lookup: LookupFunction = (host, { all, hints = 0 }, callback) => {
    const { clock } = this.#options;
    const name = this.#findOrAdd(host);
    const { requestedMs, waiters } = name.inFlight ?? this.#startLookup(name, hints);
    const waitMs =
      name.addresses.length === 0
        ? networkLimits.lookupWaitMsMax
        : Math.max(0, requestedMs + networkLimits.lookupSlowAfterMs - clock.monotonicNow());
    const reply = (error?: Error): void => {
      cancelTimer();
      waiters.delete(reply);
      const [first] = name.addresses;
      if (first === undefined) callback(error ?? new Error(`the look-up of ${host} has no answer yet`), []);
      else if (all === true) callback(null, [...name.addresses]);
      else callback(null, first.address, first.family);
    };
    const cancelTimer = clock.startTimer(waitMs, () => reply());
    waiters.add(reply);
  };

  /** Creates an agent for HTTP or HTTPS requests to `address` that uses this resolver. By default, it keeps no connection open. */
  createAgent(address: { readonly host: string; readonly tls?: unknown }, { keepAlive = false } = {}): Agent {
    const http = process.getBuiltinModule(address.tls === undefined ? 'node:http' : 'node:https');
    return new http.Agent({ lookup: this.lookup, keepAlive });
  }

  #findOrAdd(host: string): HostName {
    const known = this.#names.get(host);
    if (known !== undefined) return known;
    if (this.#names.size >= networkLimits.lookupNamesMax) {
      const oldest = [...this.#names.values()].find(({ inFlight }) => inFlight === undefined);
      if (oldest !== undefined) this.#names.delete(oldest.host);
    }
    const name: HostName = {
      host,
      addresses: [],
      isSilent: false,
      inFlight: undefined,
      loggedProblems: new Set(),
    };
    this.#names.set(host, name);
    return name;
  }

  #startLookup(name: HostName, hints: number): Lookup {
    const inFlight: Lookup = { requestedMs: this.#options.clock.monotonicNow(), waiters: new Set() };
    name.inFlight = inFlight;
    const run = async (): Promise<void> => {
      const error = await this.#refresh(name, hints);
      name.inFlight = undefined;
      for (const reply of inFlight.waiters) reply(error);
    };
    if (name.isSilent) this.#silentQueue = this.#silentQueue.then(run);
    else void run();
    return inFlight;
  }

  /** Asks the system resolver, and updates `name`. Resolves to the error if the look-up fails. */
  async #refresh(name: HostName, hints: number): Promise<Error | undefined> {
    const { clock, resolve = lookup } = this.#options;
    const startedMs = clock.monotonicNow();
    const cancelTimer = clock.startTimer(networkLimits.lookupWaitMsMax, () =>
      this.#logOnce(name, `has no answer after ${networkLimits.lookupWaitMsMax} ms`),
    );
    try {
      name.addresses = await resolve(name.host, { all: true, hints });
      name.isSilent = false;
      if (clock.monotonicNow() - startedMs < networkLimits.lookupWaitMsMax) name.loggedProblems.clear();
      return undefined;
    } catch (cause) {
      const code = errnoOf(cause) ?? errorMessageOf(cause);
      name.isSilent = clock.monotonicNow() - startedMs >= networkLimits.lookupSlowAfterMs;
      // The name is gone, and its addresses may be given to others. Some systems report a timeout with the same code.
      if (code === 'ENOTFOUND' && !name.isSilent) name.addresses = [];
      this.#logOnce(name, `failed (${code})`);
      return cause instanceof Error ? cause : new Error(code);
    } finally {
      cancelTimer();
    }
  }

  #logOnce({ host, addresses, loggedProblems }: HostName, problem: string): void {
    if (loggedProblems.has(problem)) return;
    loggedProblems.add(problem);
    const known = addresses.map(({ address }) => address).join(', ');
    const fallback = known === '' ? 'no address is known' : `using its last known address (${known})`;
    this.#options.observer.log(
      'warn',
      'peer.lookup-failed',
      `the DNS look-up of ${host} ${problem}; ${fallback}`,
      { host },
    );
  }
}
