/**
 * Server-sent events: replies that stay open until the client disconnects.
 *
 * An idle stream sends periodic comments, so that each side notices when the other side is gone. A client that does not read is
 * disconnected. Streams are admitted within a heap budget.
 */

import { badRequest } from '../../../core/errors.ts';
import type { Observer } from '../../../ports/observer.ts';
import { clientLimits } from '../../client-limits.ts';
import type { ClientReply } from './client-reply.ts';
import { heapCosts, type HeapBudget } from './heap-budget.ts';

/** The maximum time between writes: proxies and clients drop a stream that is idle for half a minute or more. */
const silenceMsMax = 15_000;

/** When the total output budget is exceeded, only streams with more unsent bytes than this are disconnected. */
const modestBytes = 64 * 1024;

/** The subscriptions of a stream. */
export interface StreamSubjects {
  /** Keys or channels. */
  readonly names: readonly Uint8Array[];
  /** Prefixes or patterns. */
  readonly patterns?: readonly Uint8Array[];
}

interface OpenStream {
  /** The time of the last event or comment. */
  sentAtMs: number;
  /** Bytes that were still unsent at `sentAtMs`. */
  unsentBytes: number;
}

/** The open streams, which share one keep-alive timer. */
export class EventStreams {
  readonly #observer: Observer;
  readonly #budget: HeapBudget;
  readonly #open = new Map<ClientReply, OpenStream>();
  #unsentBytes = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(observer: Observer, budget: HeapBudget) {
    this.#observer = observer;
    this.#budget = budget;
  }

  /**
   * Admits a stream, calls `subscribe`, and sends `beginning`. The function that `subscribe` returns is called once the stream is
   * over. Throws `OVERLOADED`, or the error of `subscribe`.
   */
  open(reply: ClientReply, subjects: StreamSubjects, beginning: string, subscribe: () => () => void): void {
    const { socket } = reply.req;
    if (reply.destroyed || socket.destroyed) throw badRequest('the client went away');
    const release = this.#budget.charge(heapBytesOf(subjects));
    let unsubscribe: () => void;
    try {
      unsubscribe = subscribe();
    } catch (error) {
      release();
      throw error;
    }
    // A client that has closed its side no longer listens, and other clients may be waiting for its lock (`/keys/turn`).
    const leave = (): void => void reply.destroy();
    const close = (): void => {
      if (!this.#forget(reply)) return;
      socket.off('end', leave).off('close', close);
      unsubscribe();
      release();
    };
    this.#open.set(reply, { sentAtMs: 0, unsentBytes: 0 });
    // A pipelined reply that never got the socket emits no `close` event.
    socket.once('end', leave).once('close', close);
    reply.once('close', close);
    // The stream counts as answered, so that it blocks no other request.
    reply.clientConnection?.answering(reply, 0);
    const type = 'text/event-stream; charset=utf-8';
    // Buffering proxies would delay events.
    reply.sendHead(200, ['Content-Type', type, 'Cache-Control', 'no-store', 'X-Accel-Buffering', 'no']);
    if (reply.method === 'HEAD') return void reply.end();
    this.send(reply, beginning);
    this.#timer ??= setInterval(() => this.#keepOpen(), silenceMsMax / 3);
  }

  send(reply: ClientReply, events: string | Uint8Array): void {
    const stream = this.#open.get(reply);
    if (stream === undefined || reply.destroyed || reply.writableEnded) return;
    const isFull = this.#unsentBytes > clientLimits.clientOutputBytesTotalMax;
    if (reply.writableLength > (isFull ? modestBytes : clientLimits.clientOutputBytesMax)) {
      this.#observer.count('http.disconnected.messages_not_read');
      reply.req.socket.destroy();
      return;
    }
    // A `Buffer` keeps queued bytes outside the heap.
    reply.write(typeof events === 'string' ? Buffer.from(events) : events);
    this.#unsentBytes += reply.writableLength - stream.unsentBytes;
    stream.unsentBytes = reply.writableLength;
    stream.sentAtMs = Date.now();
  }

  /** Closes all streams when the node stops. */
  end(): void {
    for (const reply of this.#open.keys()) reply.end();
  }

  /** Returns false if the stream was already removed. */
  #forget(reply: ClientReply): boolean {
    this.#unsentBytes -= this.#open.get(reply)?.unsentBytes ?? 0;
    if (!this.#open.delete(reply)) return false;
    if (this.#open.size === 0) {
      clearInterval(this.#timer);
      this.#timer = undefined;
    }
    return true;
  }

  /** Sends a keep-alive comment on idle streams. */
  #keepOpen(): void {
    const silentSinceMs = Date.now() - (2 * silenceMsMax) / 3;
    for (const [reply, { sentAtMs }] of this.#open) {
      if (sentAtMs <= silentSinceMs) this.send(reply, ':\n\n');
    }
  }
}

function heapBytesOf({ names, patterns = [] }: StreamSubjects): number {
  const sum = (all: readonly Uint8Array[], each: number): number =>
    all.reduce((bytes, { length }) => bytes + each + 2 * length, 0);
  return heapCosts.stream + sum(names, heapCosts.streamName) + sum(patterns, heapCosts.streamPattern);
}
