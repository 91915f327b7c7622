/** A client that uses a single connection, and sends each packet only after the previous packet's replies have arrived. */

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { waitTimeoutMs } from '../wait-timeout.ts';
import type { Load } from './loads.ts';

/** Requests go to this many keys in turn. */
export const keyCount = 64;

export class CountedClient {
  readonly #socket: Socket;
  readonly #load: Load;
  #received = '';
  #onReceived: () => void = () => undefined;
  #isClosed = false;
  #nextKey = 0;

  private constructor(socket: Socket, load: Load) {
    this.#socket = socket;
    this.#load = load;
    socket.setNoDelay(true);
    // On manual time, a request that waits for a timer is never answered.
    socket.setTimeout(waitTimeoutMs, () => socket.destroy());
    socket.setEncoding('latin1').on('data', (text: string) => {
      this.#received += text;
      this.#onReceived();
    });
    socket
      .on('error', () => undefined)
      .on('close', () => {
        this.#isClosed = true;
        this.#onReceived();
      });
  }

  static async connect(port: number, load: Load): Promise<CountedClient> {
    const socket = connect({ host: '127.0.0.1', port });
    await once(socket, 'connect');
    return new CountedClient(socket, load);
  }

  /** Sends the given number of packets of the load. Throws on an unexpected reply. */
  async send(packets: number): Promise<void> {
    const { pipeline, request, reply } = this.#load;
    for (let packet = 0; packet < packets; packet++) {
      let text = '';
      for (let index = 0; index < pipeline; index++)
        text += request(`key-${10 + (this.#nextKey++ % keyCount)}`);
      this.#socket.write(text, 'latin1');
      while ((this.#received.match(reply)?.length ?? 0) < pipeline) {
        if (/^(-|\$-1|:0|HTTP\S+ [3-5])/m.test(this.#received)) throw new Error(this.#received);
        if (this.#isClosed) throw new Error(`no reply to ${this.#load.title}`);
        await new Promise<void>((resolve) => (this.#onReceived = resolve));
      }
      this.#received = '';
    }
  }

  close(): void {
    this.#socket.destroy();
  }
}
