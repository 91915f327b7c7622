/**
 * Distinguishes requests that sat in kernel buffers during a stall, such as a pause of this process, from those sent after it.
 * The difference matters if the client has disconnected. In that case, a request that sat in a buffer is dropped
 * (node/requests/admission/stall-detector.ts). A request sent after the stall still runs, as in Redis, because its client has merely closed
 * without waiting for the reply.
 *
 * Established connections are read in the first event-loop tick after the stall. Connections in the listen backlog are accepted one per
 * tick, so the backlog is empty once a tick accepts no connection.
 */

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { yieldToEventLoop } from '../../ports/clock.ts';
import type { EventLoop } from './event-loop.ts';
import type { AdmissionApi } from '../../node/requests/api/client-api.ts';
import { acceptChannel } from './listen-backlog.ts';

/** How long to wait before draining the backlog. If the whole machine was paused, the kernel must first deliver delayed packets. */
const packetDelayMs = 50;
/** The number of event-loop ticks between accepting a connection and reading its first request, plus one as a margin. */
const idleTicksMin = 4;

export class StallBacklog {
  /** The number of stalls whose backlog has been fully read. Any input that is read from now on was sent after these stalls. */
  drainedStallCount = 0;
  readonly shortPauses: Pick<EventLoop['shortPauses'], 'measureUnreadMs' | 'measureUnpolledMs'>;
  readonly #node: Pick<AdmissionApi, 'measurePauseAgeMs'>;

  constructor(node: Pick<AdmissionApi, 'watchStalls' | 'measurePauseAgeMs'>, eventLoop: EventLoop) {
    this.#node = node;
    this.shortPauses = eventLoop.shortPauses;
    node.watchStalls((stallCount) => {
      if (stallCount > this.drainedStallCount)
        eventLoop.after(packetDelayMs, () => void this.#drain(stallCount, eventLoop));
    });
  }

  /** How long ago a pause of the process began that may have delayed input which was read at this `drainedStallCount`; 0 if none did. */
  measurePauseAgeMs(stallCount: number): number {
    return this.#node.measurePauseAgeMs(stallCount);
  }

  async #drain(stallCount: number, eventLoop: EventLoop): Promise<void> {
    await readPendingInput(eventLoop, Infinity);
    this.drainedStallCount = Math.max(this.drainedStallCount, stallCount);
  }
}

/** Resolves once the listen backlog is empty and all connections have been read, or after about `waitMsMax`. */
export async function readPendingInput(eventLoop: EventLoop, waitMsMax: number): Promise<void> {
  const deadlineMs = eventLoop.monotonicNow() + waitMsMax;
  let idleTicks = 0;
  const onAccept = (): void => void (idleTicks = 0);
  subscribe(acceptChannel, onAccept);
  while (idleTicks++ < idleTicksMin && eventLoop.monotonicNow() < deadlineMs)
    await yieldToEventLoop(eventLoop);
  unsubscribe(acceptChannel, onAccept);
}
