/**
 * Sends a request to one node after the other until one answers: first to the replicas of its key (`replica-routing.ts`), then to the
 * given nodes.
 *
 * - A read changes nothing, so it goes on to the next node whatever went wrong.
 * - A write goes on when it certainly took effect nowhere: the connection was refused, or the node said `not-applied`.
 *   It also goes on if it can take effect only once: the node named its attempts (`X-Retry-Of`), or the write replaces
 *   one version. And it goes on if a repetition is harmless: beside siblings, it replaces only what its context names.
 *   Otherwise the failure is thrown with `outcome: 'unknown'`.
 * - A node that may be dead is probed before it gets a write (`node-liveness.ts`).
 * - After every node has failed, the client rests a moment and begins again, until its time is up.
 */

import { NodeLiveness } from './node-liveness.ts';
import { ReplicaRouting, type RoutedNode as Node } from './replica-routing.ts';
import { isolatesRequests, reportsRefusals } from './runtime.ts';
import { StoreError, unknownAfter, withOutcome } from './store-error.ts';
import { UpdateTurns } from './update-turns.ts';

export interface ClientEnvironment {
  readonly fetch: (url: string, init: RequestInit) => Promise<Response>;
  /** Milliseconds of a clock that is never set back. */
  readonly now: () => number;
  /** Milliseconds since 1970, for the time until which the first write counts. */
  readonly wallNow?: () => number;
  /** Calls back after so long; the function returned takes that back. */
  readonly after: (delayMs: number, callback: () => void) => () => void;
  /** A number from 0 to below 1. */
  readonly random: () => number;
}

export interface Sending {
  readonly method: string;
  readonly path: string;
  /** The key whose replicas are asked first. */
  readonly key?: string | Uint8Array | undefined;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly timeoutMs?: number | undefined;
  /** Whether a write leaves those of others alone, however often it is sent. */
  readonly isRepeatable?: boolean;
  /** The answer goes on for as long as its reader wants. */
  readonly isStream?: boolean;
  /** Whether the request changes nothing; by its method unless told. */
  readonly isRead?: boolean;
  /** Finds the failure in an answer whose status says success. */
  readonly failureIn?: (answer: Sent) => Failure | undefined;
}

/** An answer that is no failure: 2xx; to a read also 404, 304, and 300 for a key with several values. */
export interface Sent {
  readonly status: number;
  readonly headers: Headers;
  readonly contentType: string;
  readonly body: Uint8Array;
  /** The body of an answer that was asked for as a stream. */
  readonly stream?: ReadableStream<Uint8Array>;
}

export interface Failure {
  /** Its outcome is that of this attempt alone. */
  readonly error: StoreError;
  /** Whether another node, or this one a little later, may do better. */
  readonly isWorthAnother: boolean;
  /** The attempts that may have taken effect, as the node names them. */
  readonly retryOf?: string | undefined;
  /** The context with which the next attempt replaces this one, where the key keeps siblings. */
  readonly context?: string | undefined;
  /** Whether the node said that the write is nowhere, which covers the attempts that it was told of. */
  readonly isSaidToBeNowhere?: boolean;
}

const defaultTimeoutMs = 10_000;
/**
 * A node answers within two seconds, if only that its quorum can't be met. A request that can be repeated gives up on
 * one that hangs, with extra time for long values over slow lines. After all nodes have failed each gets twice as long.
 */
const attemptMsMax = 3_000;
const slowBytesPerMs = 100;
/** The patience for an answer that only saves time. */
const firstAnswerMsMax = 500;
/** The patience for the ring. A program can't exit while it waits for a member whose address drops packets. */
const ringMsMax = 1_000;
/** Rests between rounds over all nodes: short at first, for a node that restarts, and then longer. */
const restMsMin = 50;
const restMsMax = 1_000;
/** A timer of the platform that is set longer, as by a `timeoutMs` of `Infinity`, ends at once. */
const timerMsMax = 2 ** 31 - 1;

const platform: ClientEnvironment = {
  fetch: (url, init) => fetch(url, init),
  now: () => performance.now(),
  wallNow: () => Date.now(),
  after: (delayMs, callback) => {
    const timer = setTimeout(callback, Math.min(Math.max(delayMs, 0), timerMsMax));
    return () => clearTimeout(timer);
  },
  random: () => Math.random(),
};

interface Attempt {
  readonly remainingMs: number;
  /** The number of times that all nodes have failed. */
  readonly round: number;
  readonly retryOf?: string | undefined;
  readonly context?: string | undefined;
}

const noNode: Node = { base: '', headers: {} };

/** The turns of all clients with one environment: those of this process. */
const turnsByEnvironment = new WeakMap<ClientEnvironment, UpdateTurns>();

export class Failover {
  readonly #liveness: NodeLiveness;
  readonly #nodes: readonly Node[];
  readonly #routing: ReplicaRouting | undefined;
  readonly #environment: ClientEnvironment;
  readonly #timeoutMs: number;
  readonly #headers: Readonly<Record<string, string>>;
  /** The node that answered last, by its place in the list. */
  #present: number;
  /** The number of answers from any node. */
  #answers = 0;
  /**
   * The nodes' wall clocks minus `now`, by the stamp of the last write. Until there is one, this machine's own clock
   * has to do; undefined after a node has found it wrong.
   */
  #nodesAheadMs: number | undefined;
  /** The nodes' wall clocks minus that of this machine, which unlike `now` continues while the machine sleeps. */
  #nodesAheadOfWallMs = 0;

  constructor(
    nodes: readonly string[],
    options: {
      readonly timeoutMs?: number;
      readonly user?: string;
      readonly password?: string;
      readonly headers?: Readonly<Record<string, string>>;
      readonly routeToReplicas?: boolean;
      readonly environment?: ClientEnvironment;
    },
  ) {
    if (nodes.length === 0)
      throw new TypeError('connect needs the address of a node, such as http://127.0.0.1:9001');
    this.#nodes = nodes.map((node) => nodeOf(node, options));
    this.#environment = options.environment ?? platform;
    const usesPlatformFetch = this.#environment === platform;
    this.#liveness = new NodeLiveness({ nodeCount: nodes.length, usesPlatformFetch });
    this.#timeoutMs = options.timeoutMs ?? defaultTimeoutMs;
    this.#headers = options.headers ?? {};
    const { now, wallNow } = this.#environment;
    this.#nodesAheadMs = wallNow === undefined ? undefined : wallNow() - now();
    // Many clients with one list spread over its nodes.
    this.#present = Math.floor(this.#environment.random() * nodes.length);
    // Where `fetch` hides why it failed, a probe comes before most writes, and one more for each replica would cost more than it saves.
    const { routeToReplicas = usesPlatformFetch && reportsRefusals } = options;
    if (!routeToReplicas || isolatesRequests) return;
    this.#routing = new ReplicaRouting({
      now,
      present: () => this.#nodes[this.#present] ?? noNode,
      askRing: async (node) => {
        const answer = await this.#attempt(
          node,
          { method: 'GET', path: '/ring' },
          { remainingMs: ringMsMax, round: 0 },
        );
        return 'error' in answer ? undefined : answer.body;
      },
    });
  }

  /** The queues in which the updates of this process wait for each other. */
  get turns(): UpdateTurns {
    const turns = turnsByEnvironment.get(this.#environment) ?? new UpdateTurns(this.#environment.after);
    if (!isolatesRequests) turnsByEnvironment.set(this.#environment, turns);
    return turns;
  }

  /** Rejects with a `StoreError`, or with the reason of the signal. */
  async send(request: Sending): Promise<Sent> {
    const { now } = this.#environment;
    const deadline = this.deadlineAfter(request.timeoutMs);
    let restMs = restMsMin;
    /** Attempts that may have taken effect: those that a node has named, and whether there are others. */
    let retryOf: string | undefined;
    let isAnyLost = false;
    let context: string | undefined;
    /** The latest refusal by a node: one that is down can't say why the others refuse. */
    let telling: StoreError | undefined;
    const replicas = request.key === undefined ? [] : (this.#routing?.nodesFor(request.key) ?? []);
    // Only the failures of given nodes count toward a round.
    for (let failures = 1 - replicas.length; ; failures++) {
      request.signal?.throwIfAborted();
      const node = replicas[failures - 1 + replicas.length] ?? this.#nodes[this.#present] ?? noNode;
      const answersBefore = this.#answers;
      const round = Math.floor(Math.max(0, failures - 1) / this.#nodes.length);
      const remainingMs = deadline - now();
      const attempt = this.#probedAttempt(node, request, { remainingMs, round, retryOf, context });
      const answer = await attempt.catch((reason: unknown) => {
        // The caller has ended the call, perhaps because this node hangs.
        if (this.#answers === answersBefore) this.#leave(node);
        throw reason;
      });
      if (!('error' in answer)) return answer;
      // A call that ends here leaves the node too: the next one would meet the same.
      if (answer.isWorthAnother || answer.error.outcome === 'unknown') this.#leave(node);
      const isOpen =
        answer.error.outcome === 'unknown' ||
        isAnyLost ||
        (retryOf !== undefined && answer.isSaidToBeNowhere !== true);
      if (telling === undefined || !isOfNode(telling) || isOfNode(answer.error)) telling = answer.error;
      const told = answer.isWorthAnother ? telling : answer.error;
      const error = isOpen ? unknownAfter(told) : told;
      if (!answer.isWorthAnother || now() >= deadline) throw error;
      retryOf = answer.retryOf ?? retryOf;
      context = answer.context ?? context;
      isAnyLost ||= answer.error.outcome === 'unknown' && answer.retryOf === undefined;
      if (failures <= 0 || failures % this.#nodes.length > 0) continue;
      if (now() + restMs >= deadline) throw error;
      await this.rest(restMs, request.signal);
      restMs = Math.min(2 * restMs, restMsMax);
    }
  }

  /**
   * Asks the first node alone for a stream. It is the same for all clients with the same list. Undefined if it does not
   * answer soon.
   */
  async sendToFirst(
    request: Pick<Sending, 'method' | 'path' | 'headers' | 'body' | 'signal'>,
  ): Promise<Sent | undefined> {
    const [first = noNode] = this.#nodes.toSorted((left, right) => (left.base < right.base ? -1 : 1));
    const attempt = { remainingMs: firstAnswerMsMax, round: 0 };
    const answer = await this.#attempt(first, { ...request, isStream: true }, attempt);
    return 'error' in answer ? undefined : answer;
  }

  /** Goes on to the next node, unless another call has done so. */
  #leave(node: Node): void {
    this.#routing?.leave(node);
    if (this.#nodes[this.#present]?.base === node.base)
      this.#present = (this.#present + 1) % this.#nodes.length;
  }

  /** The time at which a call that begins now has to end. */
  deadlineAfter(timeoutMs = this.#timeoutMs): number {
    if (Number.isNaN(timeoutMs)) throw new RangeError('timeoutMs is not a number');
    return this.#environment.now() + timeoutMs;
  }

  remainingMs(deadline: number): number {
    return deadline - this.#environment.now();
  }

  /** The time until then by the clocks of the nodes, as far as they are known. */
  wallMsUntil(wallMs: number): number {
    const { now, wallNow = now } = this.#environment;
    const byWallMs = wallNow() + this.#nodesAheadOfWallMs;
    // The wall clock may have been set back, and the other one may have stopped.
    return wallMs - Math.max(byWallMs, now() + (this.#nodesAheadMs ?? -Infinity));
  }

  /** Calls back after so long; the function returned takes that back. */
  after(delayMs: number, callback: () => void): () => void {
    return this.#environment.after(delayMs, callback);
  }

  /** Calls a function of the application. An error that it throws is uncaught, like one from an event. */
  callSafely(call: () => void): void {
    try {
      call();
    } catch (error) {
      this.#environment.after(0, () => {
        throw error;
      });
    }
  }

  /** A name that no other client has. */
  randomName(): string {
    const { random } = this.#environment;
    return Array.from({ length: 3 }, () => random().toString(36).slice(2, 10)).join('');
  }

  /** Rests for a random time up to `longestMs`. */
  async restAtMost(longestMs: number, signal: AbortSignal | undefined): Promise<void> {
    await this.rest(this.#environment.random() * longestMs, signal);
  }

  /** Sends a write only to a node that is known to be up. */
  async #probedAttempt(node: Node, request: Sending, attempt: Attempt): Promise<Sent | Failure> {
    if (!writes(request) || !this.#liveness.needsProbe(node.base, this.#environment.now()))
      return await this.#attempt(node, request, attempt);
    const { remainingMs, round } = attempt;
    const deadline = this.deadlineAfter(remainingMs);
    const probe = { method: 'GET', path: '/health', signal: request.signal };
    const answer = await this.#attempt(node, probe, { remainingMs, round });
    // A node that calls itself unwell may still coordinate, and a proxy may not pass this path.
    if ('error' in answer && answer.isWorthAnother && !isOfNode(answer.error))
      return { error: withOutcome(answer.error, 'not-applied'), isWorthAnother: true };
    return await this.#attempt(node, request, { ...attempt, remainingMs: this.remainingMs(deadline) });
  }

  async #attempt(
    { base, headers: login }: Node,
    request: Sending,
    { remainingMs, round, retryOf, context }: Attempt,
  ): Promise<Sent | Failure> {
    const { method, path, headers, body, signal, isRepeatable = false } = request;
    const isWrite = writes(request);
    const ending = new AbortController();
    const end = (): void => ending.abort();
    const forgetSignal = whenAborted(signal, end);
    const deadline = this.deadlineAfter(remainingMs);
    const timeoutMs =
      isWrite && !isRepeatable ? remainingMs : Math.min(remainingMs, attemptMsFor(body?.length ?? 0, round));
    let cancel = this.#environment.after(timeoutMs, end);
    const countsUntil = isWrite ? this.#countsUntil(timeoutMs) : {};
    try {
      const response = await this.#environment.fetch(base + path, {
        method,
        // The value comes as it was stored; a refusal comes as JSON.
        headers: {
          Accept: 'application/json, */*;q=0.5',
          ...login,
          ...this.#headers,
          ...headers,
          ...countsUntil,
          ...(retryOf === undefined ? {} : { 'X-Retry-Of': retryOf }),
          ...(context === undefined ? {} : { 'X-Causal-Context': context }),
        },
        ...(body === undefined ? {} : { body }),
        signal: ending.signal,
      });
      this.#answers++;
      this.#liveness.noteAnswer(base, this.#environment.now());
      if (request.isStream === true && response.ok && response.body !== null) {
        const { status, headers: answered, body: stream } = response;
        return { status, headers: answered, contentType: '', body: new Uint8Array(0), stream };
      }
      if (!isWrite) {
        cancel();
        const bytesToCome = Number(response.headers.get('content-length') ?? Infinity);
        cancel = this.#environment.after(
          Math.min(this.remainingMs(deadline), attemptMsFor(bytesToCome, round)),
          end,
        );
      }
      const bytes = new Uint8Array(await response.arrayBuffer());
      const { status, headers: answered } = response;
      // A 404 of a proxy, or for a path that no node has, says nothing about a key.
      const isRead =
        !isWrite &&
        (status === 304 ||
          (status === 404 && answered.has('x-replicas-answered')) ||
          (status === 300 && answered.has('x-causal-context')));
      if (response.ok || isRead) {
        if (isWrite && retryOf === undefined) this.#learnTime(answered.get('etag'));
        const sent = {
          status,
          headers: answered,
          contentType: answered.get('content-type') ?? '',
          body: bytes,
        };
        return request.failureIn?.(sent) ?? sent;
      }
      const refusal = refusalOf(response, bytes, { isWrite, isRepeatable });
      if (status >= 500 && !isOfNode(refusal.error)) this.#liveness.noteFailure(base);
      const isTooLate = refusal.error.code === 'REQUEST_TIMEOUT' && 'X-Counts-Until' in countsUntil;
      if (!isTooLate) return refusal;
      // This client still waits, so it is wrong about the nodes' time. The next attempt goes without.
      this.#nodesAheadMs = undefined;
      return { ...refusal, isWorthAnother: true };
    } catch (cause) {
      this.#liveness.noteFailure(base);
      signal?.throwIfAborted();
      const isNowhere = !isWrite || wasNeverSent(cause);
      const outcome = isWrite ? (isNowhere ? 'not-applied' : 'unknown') : undefined;
      const [code, what] = ending.signal.aborted
        ? ['TIMEOUT', 'did not answer in time']
        : ['UNREACHABLE', `can't be reached: ${reasonOf(cause)}`];
      return {
        error: new StoreError(code, `${base} ${what}`, { outcome, cause }),
        isWorthAnother: isNowhere || isRepeatable,
      };
    } finally {
      cancel();
      forgetSignal();
    }
  }

  /** Keeps a node that stood still from carrying out a write after this client has given up and written anew. */
  #countsUntil(timeoutMs: number): Readonly<Record<string, string>> {
    if (this.#nodesAheadMs === undefined) return {};
    const untilMs = this.#environment.now() + timeoutMs + this.#nodesAheadMs;
    // Nodes parse headers that repeat only once, so that long times are rounded.
    const stepMs = timeoutMs < 1_000 ? 1 : 100;
    const text = String(Math.floor(untilMs / stepMs) * stepMs);
    return /^\d{1,15}$/.test(text) ? { 'X-Counts-Until': text } : {};
  }

  /** The stamp of a write that has just been answered is a time of the nodes. */
  #learnTime(tag: string | null): void {
    const stampMs = Number(/^(?:W\/)?"?(\d+)-/.exec(tag ?? '')?.[1] ?? NaN);
    if (Number.isNaN(stampMs)) return;
    const { now, wallNow = now } = this.#environment;
    this.#nodesAheadMs = stampMs - now();
    this.#nodesAheadOfWallMs = stampMs - wallNow();
  }

  /** Ends sooner once `until` resolves. Rejects with the reason of the signal as soon as that fires. */
  async rest(delayMs: number, signal: AbortSignal | undefined, until?: Promise<void>): Promise<void> {
    signal?.throwIfAborted();
    await new Promise<void>((resolve) => {
      const cancel = this.#environment.after(delayMs, done);
      const forgetSignal = whenAborted(signal, done);
      void until?.then(done);
      function done(): void {
        cancel();
        forgetSignal();
        resolve();
      }
    });
    signal?.throwIfAborted();
  }
}

function writes({ method, isRead = method === 'GET' || method === 'HEAD' }: Sending): boolean {
  return !isRead;
}

/** The longest attempt of a request that can be repeated, with so many bytes to send or to receive. */
function attemptMsFor(bytes: number, round: number): number {
  return (attemptMsMax + bytes / slowBytesPerMs) * 2 ** round;
}

interface Endings {
  readonly callbacks: Set<() => void>;
  readonly fire: () => void;
}

const endingsBySignal = new WeakMap<AbortSignal, Endings>();

/**
 * Calls back when the signal fires; the function returned takes that back. All calls that one signal ends share a listener,
 * since Node 20 and 22 warn of more than ten.
 */
function whenAborted(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal === undefined) return () => undefined;
  const endings = endingsBySignal.get(signal) ?? listenTo(signal);
  const { callbacks, fire } = endings;
  callbacks.add(callback);
  return () => {
    if (!callbacks.delete(callback) || callbacks.size > 0) return;
    signal.removeEventListener('abort', fire);
    endingsBySignal.delete(signal);
  };
}

function listenTo(signal: AbortSignal): Endings {
  const callbacks = new Set<() => void>();
  const fire = (): void => {
    for (const callback of callbacks) callback();
  };
  signal.addEventListener('abort', fire);
  const endings = { callbacks, fire };
  endingsBySignal.set(signal, endings);
  return endings;
}

/** Whether the reason comes from a node: proxies, timers and the network have other codes. */
function isOfNode({ code }: StoreError): boolean {
  return !/^(?:UNREACHABLE|TIMEOUT|HTTP_\d+)$/.test(code);
}

/** The failure that the answer of a node, or of a proxy in front of it, stands for. */
function refusalOf(
  { status, headers }: Response,
  body: Uint8Array,
  { isWrite, isRepeatable }: { readonly isWrite: boolean; readonly isRepeatable: boolean },
): Failure {
  const text = new TextDecoder().decode(body).trim();
  const fields = fieldsOf(text);
  const textOf = (name: string): string | undefined => {
    const value = fields[name];
    return typeof value === 'string' ? value : undefined;
  };
  const numberOf = (name: string): number | undefined => {
    const value = fields[name];
    return typeof value === 'number' ? value : undefined;
  };
  const said = textOf('outcome');
  const isSaidToBeNowhere = said === 'not-applied';
  // A node that refuses a request itself has not begun it, unless it says so. A proxy's 502 leaves that open.
  const isNowhere = isSaidToBeNowhere || (status < 500 && said !== 'unknown');
  const nowhere = status === 412 ? 'conflict' : 'not-applied';
  const retryOf = headers.get('x-retry-of') ?? undefined;
  const context = headers.get('x-causal-context') ?? undefined;
  const retryAfter = Number(headers.get('retry-after') ?? NaN);
  const error = new StoreError(textOf('code') ?? `HTTP_${status}`, textOf('message') ?? `${status} ${text}`, {
    outcome: isWrite ? (isNowhere ? nowhere : 'unknown') : undefined,
    acknowledged: numberOf(isWrite ? 'acknowledged' : 'answered'),
    required: numberOf('required'),
    retryAfterMs: Number.isNaN(retryAfter) ? undefined : retryAfter * 1000,
  });
  const isNamed = retryOf !== undefined || context !== undefined;
  const isWorthAnother = status >= 500 && (!isWrite || isNowhere || isRepeatable || isNamed);
  return { error, isWorthAnother, retryOf, context, isSaidToBeNowhere };
}

function fieldsOf(text: string): Readonly<Record<string, unknown>> {
  try {
    const parsed: unknown = JSON.parse(text);
    return typeof parsed === 'object' && parsed !== null ? { ...parsed } : {};
  } catch {
    return {};
  }
}

/** Codes of Node, Deno and Bun for a connection that never opened. Browsers and workerd don't tell. */
const neverSent =
  /ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|UND_ERR_CONNECT_TIMEOUT|ConnectionRefused|tcp connect error/;

function wasNeverSent(error: unknown): boolean {
  return neverSent.test(reasonOf(error));
}

/** `fetch failed` says nothing; the reason is in its causes. */
function reasonOf(error: unknown): string {
  // Not `instanceof Error`: in jest the errors of `fetch` are of another realm.
  if (typeof error !== 'object' || error === null || !('message' in error)) return String(error);
  const { code, cause, message } = error as { code?: unknown; cause?: unknown; message: unknown };
  const text = String(message);
  const own = typeof code === 'string' && !text.includes(code) ? `${code} ${text}` : text;
  return cause === undefined ? own : `${own}: ${reasonOf(cause)}`;
}

/**
 * `localhost:9001` and `http://localhost:9001/` are the same node. A user in the address becomes a header, since `fetch`
 * takes none there, and messages must not show it.
 */
function nodeOf(
  node: string,
  {
    user,
    password = '',
    headers = {},
  }: {
    readonly user?: string;
    readonly password?: string;
    readonly headers?: Readonly<Record<string, string>>;
  },
): Node {
  const url = urlOf(node);
  const login =
    url.username === ''
      ? { user, password }
      : { user: decoded(url.username), password: decoded(url.password) };
  url.username = '';
  url.password = '';
  const base = url.href.replace(/\/+$/, '');
  const isGiven = Object.keys(headers).some((name) => name.toLowerCase() === 'authorization');
  if (login.user === undefined || isGiven) return { base, headers: {} };
  const bytes = new TextEncoder().encode(`${login.user}:${login.password}`);
  return { base, headers: { Authorization: `Basic ${btoa(String.fromCharCode(...bytes))}` } };
}

/** Throws a `TypeError` that leaves the address out, since it may have a password. */
function urlOf(node: unknown): URL {
  // A program without types may pass an unset variable.
  const address = typeof node === 'string' ? node.trim() : '';
  const url = /^[a-z][a-z\d+.-]*:\/\//i.test(address) ? address : `http://${address}`;
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  const isNode = parsed !== undefined && /^https?:$/.test(parsed.protocol) && !/[?#]/.test(parsed.href);
  if (isNode && !/\/kv\/*$/.test(parsed.pathname)) return parsed;
  throw new TypeError(
    'a node needs an address such as http://127.0.0.1:9001, without /kv or a query; encode a password with ?, # or /',
  );
}

/** A part of an address; one with a % that is no escape was not encoded. */
function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}
