/**
 * Distinguishes requests that waited in the kernel while this process was stalled (frozen) from requests that were sent after the stall.
 * The difference matters if the client has disconnected. A request that waited is then dropped (replica/requests/stall-detector.ts). A
 * request sent after the stall still runs, as in Redis: its client has merely closed without waiting for the reply.
 *
 * Open connections are read in the first event-loop tick after the stall. Pending connections are accepted one per tick, so the backlog is
 * empty once a tick accepts none.
 */

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import type { NodeApi } from '../../../replica/node-api.ts';

/** The diagnostics channel on which Node.js publishes every accepted connection, whatever its protocol. */
const acceptChannel = 'net.server.socket';
/** After a pause of the whole machine, the kernel has packets to deliver first. */
const deliveryMs = 50;
/** Event-loop ticks from an accepted connection to its first request, with one to spare. */
const quietTurns = 4;

export class StallBacklog {
  /** The number of stalls whose backlog has been read. Input that is read now was sent after all of them. */
  drained = 0;

  constructor(node: Pick<NodeApi, 'followStalls'>) {
    node.followStalls((stalls) => {
      if (stalls > this.drained) void this.#drain(stalls);
    });
  }

  async #drain(stalls: number): Promise<void> {
    await sleep(deliveryMs, undefined, { ref: false });
    let quiet = 0;
    const onAccept = (): void => void (quiet = 0);
    subscribe(acceptChannel, onAccept);
    while (quiet++ < quietTurns) await nextTurn();
    unsubscribe(acceptChannel, onAccept);
    this.drained = Math.max(this.drained, stalls);
  }
}
