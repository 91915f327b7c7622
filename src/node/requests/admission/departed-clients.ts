/**
 * Decides whether a request still runs after its client has closed the connection.
 *
 * A client that has *given up* may have written again through another node, and its old write must not replace the new one. A client that
 * has *left at once*, such as `nc` or a script that reads no replies, expects its writes to run. The frontends tell the two apart
 * (serving/operations/departure-timer.ts).
 *
 * A client that has given up loses each write that was delayed, for one of the causes in `dropReasons`, and all its later commands. A client
 * that has left at once loses a write only if that write
 *
 * - has waited over a second behind other clients' large writes (large-write-limiter.ts),
 * - needs a new timestamp after a stall (timestamp-queue.ts), or
 * - may have been sent before a freeze. A freeze is found only afterwards, so a client that gave up during it seems to have left at once.
 *
 * A client looks connected until its EOF is read, so a write still runs if its EOF is hidden behind a long pipeline.
 */

import type { RequestTimeline } from '../../../core/latency/request-timeline.ts';
import type { Observer } from '../../../ports/observer.ts';
import type { Span } from '../../../ports/tracing.ts';

/** A client that is waiting for a reply. Its fields change while the request waits, so pass this object on, and never a copy. */
export interface WaitingClient {
  /** True if the client has closed its side of the connection. */
  readonly isDisconnected: boolean;
  /** Without it, a client that has disconnected may always have given up. */
  readonly presence?: ClientPresence | undefined;
  /**
   * The client's deadline, in wall-clock milliseconds on the nodes' clocks; undefined if it set none. The client's writes are never given a
   * timestamp later than this deadline.
   */
  readonly clientDeadlineMs?: number | undefined;
  /** The trace span of the client's current request, if the request is traced. It is copied into each new request object. */
  readonly span?: Span | undefined;
  /** Set if the client has only one request, as over HTTP. */
  readonly timeline?: RequestTimeline | undefined;
}

/** How long the write of a client that has left may wait, if the node cannot rule out that the client gave up. */
export const unattendedWaitMsMax = 1_000;

/** When a client has sent its requests, and how it has left. All requests of a connection share one. */
export class ClientPresence {
  /** The number of stalls (stall-detector.ts) that are known to have ended before the client sent its latest request. */
  stallCountAtSend = 0;
  /** Whether the client counts as having closed the connection right after sending. `onGiveUp` can revoke that. */
  hasLeftAtOnce = false;
  hasDroppedWrite = false;
  #giveUpListeners: (() => void)[] | undefined;

  /** For a client that has left: calls `listener` once it counts as having given up, which may be now or never. */
  whenGivenUp(listener: () => void): void {
    if (this.hasLeftAtOnce) (this.#giveUpListeners ??= []).push(listener);
    else listener();
  }

  onGiveUp(): void {
    this.hasLeftAtOnce = false;
    for (const listener of this.#giveUpListeners?.splice(0) ?? []) listener();
  }

  onDrop(): void {
    this.hasDroppedWrite = true;
  }
}

export interface Stall {
  readonly cause: 'pause' | 'disk';
  /** The number of stalls so far, including this one. */
  readonly count: number;
  /** The `count` of the latest stall that was a freeze; 0 if none was. */
  readonly countAtFreeze: number;
}

/** The queue in which a request has waited, or a recent stall that may have delayed it. */
export type Delay = 'overload' | 'large-writes' | 'replicas' | 'pipeline' | Stall;

export type DropCause = keyof typeof dropReasons;

/** Returns why a request must be dropped, or undefined if it runs. */
export function findDropCause(
  client: WaitingClient | undefined,
  delay: Delay | undefined,
): DropCause | undefined {
  if (client?.isDisconnected !== true) return undefined;
  if (delay === 'large-writes') return delay;
  const { presence } = client;
  if (typeof delay === 'object' && delay.countAtFreeze > (presence?.stallCountAtSend ?? Infinity))
    return 'pause';
  if (presence?.hasLeftAtOnce === true) return undefined;
  if (typeof delay === 'string') return delay;
  if (delay !== undefined && mayHaveSentBefore(client, delay)) return delay.cause;
  return presence?.hasDroppedWrite === true ? 'earlier-drop' : undefined;
}

/** Whether the client may have sent its latest request before `stall` ended. */
export function mayHaveSentBefore({ presence }: WaitingClient, stall: Stall): boolean {
  return stall.count !== presence?.stallCountAtSend;
}

/** Counts and logs a dropped write, and stops the later commands of its connection. */
export function recordDrop(observer: Observer, client: WaitingClient | undefined, cause: DropCause): void {
  client?.presence?.onDrop();
  observer.count(`writes.dropped.${cause}`);
  const message = `dropped a write whose client had disconnected, because ${dropReasons[cause]}`;
  // The log is rate-limited by event and code, so one cause does not hide another.
  observer.log('warn', 'write.dropped', message, { code: cause });
}

const dropReasons = {
  overload: 'it was queued while this node was overloaded or starting',
  'large-writes': "it was queued behind other clients' large writes",
  replicas: "the key's replicas were slow to report its timestamp",
  pipeline: 'it had waited over a second behind earlier commands of the connection',
  pause: 'this process had paused',
  disk: 'the disk had stalled',
  'earlier-drop': 'an earlier write of the connection was dropped',
  reset: 'the connection was reset before the write could start',
} as const;
