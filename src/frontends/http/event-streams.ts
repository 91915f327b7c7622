/**
 * Answers that go on for as long as their client stays: server-sent events.
 *
 * A stream has a comment whenever it would be silent for long: by these each end notices that the other has gone. A client that does
 * not read is cut off. Streams are admitted within a budget of heap.
 */

import { badRequest } from '../../core/errors.ts';
import type { Observer } from '../../ports/observer.ts';
import { clientLimits } from '../client-limits.ts';
import type { ClientReply } from './client-reply.ts';
import { heapCosts, type HeapBudget } from './heap-budget.ts';

/** A silent stream gets a comment after so long: proxies and clients take one for dead after half a minute or more. */
const silenceMsMax = 15_000;

/** A stream with less unsent output than this is not the one that fills the memory. */
const modestBytes = 64 * 1024;

/** What a stream is about. */
export interface StreamSubjects {
  /** Keys or channels. */
  readonly names: readonly Uint8Array[];
  /** Prefixes or patterns. */
  readonly patterns?: readonly Uint8Array[];
}

interface OpenStream {
  /** The time of the last event or comment. */
  sentAtMs: number;
  /** Bytes that the client had not taken at that time. */
  unsentBytes: number;
}

/** The open streams. One timer serves all. */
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
    // A client that has closed its side listens no more, and others may wait for its turn.
    const leave = (): void => void reply.destroy();
    const close = (): void => {
      if (!this.#forget(reply)) return;
      socket.off('end', leave).off('close', close);
      unsubscribe();
      release();
    };
    this.#open.set(reply, { sentAtMs: 0, unsentBytes: 0 });
    // A pipelined reply that never got the socket has no event of its own.
    socket.once('end', leave).once('close', close);
    reply.once('close', close);
    // It counts as answered, so that it holds up no other request.
    reply.clientConnection?.answering(reply, 0);
    const type = 'text/event-stream; charset=utf-8';
    // Proxies that gather answers would hold events back.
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
    // Bytes wait outside the heap.
    reply.write(typeof events === 'string' ? Buffer.from(events) : events);
    this.#unsentBytes += reply.writableLength - stream.unsentBytes;
    stream.unsentBytes = reply.writableLength;
    stream.sentAtMs = Date.now();
  }

  /** Ends all streams, as the node stops. */
  end(): void {
    for (const reply of this.#open.keys()) reply.end();
  }

  /** Returns false if the stream was forgotten before. */
  #forget(reply: ClientReply): boolean {
    this.#unsentBytes -= this.#open.get(reply)?.unsentBytes ?? 0;
    if (!this.#open.delete(reply)) return false;
    if (this.#open.size === 0) {
      clearInterval(this.#timer);
      this.#timer = undefined;
    }
    return true;
  }

  /** Sends a comment where there was nothing for long. */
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
