/**
 * The requests of the last minutes that failed or took long, for the console, `SLOWLOG` and `mini-dynamo status`.
 *
 * A request that goes well costs one comparison. A client's own mistakes, such as a wrong type, are left out. When
 * thousands fail in a second, the first of them are kept and all are counted.
 */

import type { NodeApi } from '../../replica/node-api.ts';
import type { User } from '../access/users.ts';

/** A request that has ended, as a frontend describes it. */
export interface EndedRequest {
  readonly tookMs: number;
  /** `host:port`, as far as it is known. */
  readonly address: string;
  /** The client's label for people: its name, its user or its library. */
  readonly client: string;
  /** The name that it gave itself; empty for none. */
  readonly name: string;
  /** The words of the request, for operators: passwords are left out, and long words are cut. */
  readonly words: readonly Buffer[];
  /** Given where there are users: the sender, who alone sees `words`, and the words that others see. */
  readonly privacy?: { readonly sender: User | undefined; readonly words: readonly Buffer[] } | undefined;
  /** Its keys, as they are named in the store. */
  readonly keys: readonly Uint8Array[];
  /** The work that makes this request slow even on a healthy cluster; undefined for an ordinary one. */
  readonly effort?: string | undefined;
}

export interface NotedRequest extends EndedRequest {
  /** Wall milliseconds at its beginning. */
  readonly beganAtMs: number;
  /** The error that the client got; undefined for a request that succeeded. */
  readonly failure: Failure | undefined;
  /** The request had further keys, which are not kept. */
  readonly hasMoreKeys: boolean;
  /** Why it failed or took long; empty if nothing is known. */
  readonly cause: string;
}

/** An error as the client got it. */
export interface Failure {
  readonly code: string;
  readonly message: string;
  /** `failed` is for a script or a batch, whose other commands may have taken effect. */
  readonly outcome: 'not-read' | 'not-applied' | 'unknown' | 'failed';
  /** The replicas that stored a plain write, and how many had to. */
  readonly acknowledged?: number | undefined;
  readonly required?: number | undefined;
}

/** The part of a node that tells why a request failed or took long. */
type AskedNode = Pick<NodeApi, 'id' | 'peers' | 'placementOf' | 'admission' | 'wallNow'>;

const failuresMax = 500;
/** One request can name hundreds of thousands. */
const keysKeptMax = 32;
const failuresPerSecondMax = 50;
export const recentMs = 10 * 60_000;

/** Codes and first words of errors that the cluster has caused, rather than the client. */
const faults: ReadonlySet<string> = new Set(
  (
    'UNKNOWN NOQUORUM TRYAGAIN BUSY CLUSTERDOWN QUORUM_NOT_MET NO_MAJORITY HOME_AWAY CLOCK_AHEAD CLOCK_BEHIND STALE_VERSION ' +
    'CLAIMED AGREED NOT_READY OVERLOADED STOPPING NOT_OWNER RECORD_CORRUPT DISK_FULL DISK_READ_FAILED DISK_WRITE_FAILED ' +
    'DISK_SYNC_FAILED DISK_NOT_FOUND LOG_CORRUPT STORE_CLOSED HINTS_FULL PLACEMENT_MISMATCH ROLLED_BACK INTERNAL'
  ).split(' '),
);

/** Whether the store failed a request, rather than its client. */
export function isFaultOfStore(code: string): boolean {
  return faults.has(code);
}

/** The words of a request for this viewer, who is undefined where there are no users. */
export function wordsFor({ words, privacy }: EndedRequest, viewer: User | undefined): readonly Buffer[] {
  // Clients without a login share one user.
  const isOwn = viewer?.isForStrangers === false && privacy?.sender?.name === viewer.name;
  return (privacy === undefined || isOwn ? words : privacy.words).map(withoutTokens);
}

/** A token as `mini-dynamo user` makes them, or any in a `_token` parameter. */
const tokens = /mdt_[\w-]{16,}|(?<=(?:^|[?&;])_token=)[^&\s]+/g;

/** Redacts tokens that a client has put in the wrong place. */
export function withoutTokens(word: Uint8Array): Buffer {
  return Buffer.from(Buffer.from(word).toString('latin1').replaceAll(tokens, '(redacted)'), 'latin1');
}

export class RecentRequests {
  /** Requests that take longer are noted. */
  slowerThanMs = 100;
  /** How many slow ones are kept. */
  lengthMax = 128;
  readonly #node: AskedNode;
  readonly #wallNow: () => number;
  /** The latest first. */
  #slow: readonly NotedRequest[] = [];
  #failed: readonly NotedRequest[] = [];
  /** How many took long since the start. */
  #slowSoFar = 0;
  /** The number of failures in each second, kept or not. */
  readonly #failures = new Map<number, number>();

  constructor(node: AskedNode, wallNow: () => number = () => node.wallNow()) {
    this.#node = node;
    this.#wallNow = wallNow;
  }

  /** `slowerThanMs` in the unit of `SLOWLOG`; negative if no request counts as slow. */
  get slowerThanMicros(): number {
    return this.slowerThanMs === Infinity ? -1 : Math.round(this.slowerThanMs * 1_000);
  }

  set slowerThanMicros(micros: number) {
    this.slowerThanMs = micros < 0 ? Infinity : micros / 1_000;
  }

  /** Slow requests, the latest first. */
  get slow(): readonly NotedRequest[] {
    return this.#slow;
  }

  /** The serial number of the latest slow request; the first has 0. */
  get slowNumber(): number {
    return this.#slowSoFar - 1;
  }

  /** Requests that failed within the last minutes, the latest first. */
  get failed(): readonly NotedRequest[] {
    const sinceMs = this.#wallNow() - recentMs;
    return this.#failed.filter(({ beganAtMs }) => beganAtMs > sinceMs);
  }

  /** How many requests have failed within the last so many seconds. */
  failedWithin(seconds: number): number {
    const since = Math.floor(this.#wallNow() / 1_000) - seconds;
    return [...this.#failures].reduce((sum, [second, count]) => (second > since ? sum + count : sum), 0);
  }

  noteSlow(request: EndedRequest, failure?: Failure): void {
    const noted = this.#noteOf(request, { failure, cause: this.#causeOf(request) });
    this.#slowSoFar++;
    this.#slow = [noted, ...this.#slow].slice(0, this.lengthMax);
  }

  /** `describe` is called only if the request is kept. */
  noteFailed(failure: Failure, describe: () => EndedRequest): void {
    const second = Math.floor(this.#wallNow() / 1_000);
    const count = (this.#failures.get(second) ?? 0) + 1;
    this.#failures.set(second, count);
    if (count === 1) this.#forgetBefore(second - recentMs / 1_000);
    if (count > failuresPerSecondMax) return;
    const request = describe();
    const noted = this.#noteOf(request, { failure, cause: this.#causeOf(request) || failure.message });
    this.#failed = [noted, ...this.#failed].slice(0, failuresMax);
  }

  clearSlow(): void {
    this.#slow = [];
  }

  #forgetBefore(second: number): void {
    for (const earlier of this.#failures.keys()) if (earlier < second) this.#failures.delete(earlier);
  }

  #noteOf(request: EndedRequest, told: Pick<NotedRequest, 'failure' | 'cause'>): NotedRequest {
    // Keys are copied, since each may be a view that keeps a whole packet in memory.
    const keys = request.keys.slice(0, keysKeptMax).map((key) => Uint8Array.from(key));
    const beganAtMs = this.#wallNow() - request.tookMs;
    return { ...request, keys, hasMoreKeys: keys.length < request.keys.length, ...told, beganAtMs };
  }

  /** The present trouble of the nodes that a request needs; without any, the request's own effort. */
  #causeOf({ keys: [key], effort = '' }: EndedRequest): string {
    const { id } = this.#node;
    const needed = key === undefined ? undefined : new Set(this.#node.placementOf(key).owners);
    const peers = this.#node.peers().filter((peer) => needed === undefined || needed.has(peer.id));
    const down = peers.filter(({ up }) => !up).map((peer) => peer.id);
    if (down.length > 0) return `${down.join(' and ')} ${down.length === 1 ? 'is' : 'are'} down`;
    const slow = peers.filter(({ suspect }) => suspect).map((peer) => peer.id);
    if (slow.length > 0) return `${slow.join(' and ')} answer${slow.length === 1 ? 's' : ''} slowly`;
    return this.#node.admission().queued > 0 ? `${id} has more requests than it can take at once` : effort;
  }
}
