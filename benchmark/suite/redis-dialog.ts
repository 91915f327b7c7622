/**
 * A client for the Redis protocol: `SET`, `GET`, `INCR`, and `SCAN` from a random cursor.
 *
 * A write may be followed by a `WAIT`, and the pair counts as one request. A read-modify-write is a `GET` and a `SET`, as in YCSB's own
 * Redis binding. `SCAN` returns only keys, in no particular order, whereas a YCSB scan is ordered and includes values.
 */

import type { Reply, Dialog, DialogOptions, Step } from './dialog.ts';
import { keyText } from './payload.ts';
import { RedisReplyReader, type RedisReply } from './redis-reply-reader.ts';

/** Any 64-bit number is a valid cursor: Redis uses its low bits, and mini-dynamo treats it as a ring token. */
const cursorBits = 64n;
const cursorParts = 2 ** 32;

export class RedisDialog implements Dialog {
  readonly #options: DialogOptions;
  readonly #reader: RedisReplyReader;
  readonly #waitFor: number;
  readonly #wait: string;
  readonly #owed: Step[] = [];
  /** The result of a write, held until the reply to its `WAIT` arrives. */
  #written: Reply | undefined;
  /** The number of replies received so far for a multi-command request. The last reply determines the outcome. */
  #replies = 0;

  /** `waitFor` is the number of replicas, not counting the primary, that must acknowledge each write. With 0, no `WAIT` is sent. */
  constructor(options: DialogOptions, waitFor: number) {
    this.#options = options;
    this.#waitFor = waitFor;
    const replicas = String(waitFor);
    this.#wait = waitFor === 0 ? '' : `*3\r\n$4\r\nWAIT\r\n$${replicas.length}\r\n${replicas}\r\n$1\r\n0\r\n`;
    this.#reader = new RedisReplyReader((reply) => this.#take(reply), { keepTexts: options.keepValues });
  }

  ask(step: Step): string {
    this.#owed.push(step);
    if (step.kind === 'count' && step.lines !== undefined) return `${step.lines.join('\r\n')}\r\n`;
    const key = keyText(step.key);
    if (step.kind === 'read') return `*2\r\n$3\r\nGET\r\n$${key.length}\r\n${key}\r\n`;
    if (step.kind === 'count') return `*2\r\n$4\r\nINCR\r\n$${key.length + 1}\r\nn${key}\r\n${this.#wait}`;
    if (step.kind === 'scan') return `SCAN ${randomCursor()} COUNT ${step.length}\r\n`;
    const { payload } = this.#options;
    const value = payload.value(step.salt);
    return `*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${payload.valueBytes}\r\n${value}\r\n${this.#wait}`;
  }

  feed(bytes: Buffer): void {
    this.#reader.feed(bytes);
  }

  #take(reply: RedisReply): void {
    const step = this.#owed[0];
    if (step === undefined) throw new Error('a reply that nobody asked for');
    if (step.kind === 'count' && step.lines !== undefined) {
      this.#replies = (this.#replies + 1) % step.lines.length;
      if (this.#replies === 0) this.#settle(reply.kind === 'error' ? { problem: problemOf(reply) } : {});
      return;
    }
    if (step.kind !== 'read' && step.kind !== 'scan' && this.#wait !== '') {
      if (this.#written === undefined) {
        this.#written = answerToWrite(step, reply);
        return;
      }
      const written = this.#written;
      this.#written = undefined;
      const isHeld = reply.kind === 'integer' && reply.value >= this.#waitFor;
      this.#settle(isHeld ? written : { problem: written.problem ?? 'too few replicas' });
      return;
    }
    if (step.kind === 'read') this.#settle(this.#answerToRead(reply));
    else this.#settle(step.kind === 'scan' ? answerToScan(reply) : answerToWrite(step, reply));
  }

  #settle(answer: Reply): void {
    this.#owed.shift();
    this.#options.onAnswer(answer);
  }

  #answerToRead(reply: RedisReply): Reply {
    if (reply.kind === 'null') return { problem: 'not found' };
    if (reply.kind !== 'text') return { problem: problemOf(reply) };
    if (reply.bytes !== this.#options.payload.valueBytes)
      return { problem: `a value of ${reply.bytes} bytes` };
    return this.#options.keepValues ? { value: reply.text } : {};
  }
}

function answerToWrite({ kind }: Step, reply: RedisReply): Reply {
  const isDone = kind === 'count' ? reply.kind === 'integer' : reply.kind === 'status' && reply.text === 'OK';
  return isDone ? {} : { problem: problemOf(reply) };
}

/** A `SCAN` reply holds a cursor and an array of keys, so every string but one is a key. */
function answerToScan(reply: RedisReply): Reply {
  return reply.kind === 'array' ? { entries: reply.texts - 1 } : { problem: problemOf(reply) };
}

function problemOf(reply: RedisReply): string {
  return reply.kind === 'error' ? `-${reply.text.split(' ')[0] ?? ''}` : `a reply of kind ${reply.kind}`;
}

function randomCursor(): bigint {
  const part = (): bigint => BigInt(Math.floor(Math.random() * cursorParts));
  return ((part() << (cursorBits / 2n)) | part()) & ((1n << cursorBits) - 1n);
}
