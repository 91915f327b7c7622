/**
 * A client for a NATS JetStream key-value bucket, which works as the official clients do. A write is published to its key's subject and
 * acknowledged by the stream. A read is a direct get. See "JetStream wire API" and ADR-8 of the NATS project.
 *
 * Any member that is sufficiently up to date may serve a read, so a read can miss the preceding write. Replies from different members can
 * arrive in any order, so this client puts them back into request order. The write of a read-modify-write is conditional on the revision
 * that was read.
 */

import { randomUUID } from 'node:crypto';

import type { Reply, Dialog, DialogOptions, Step } from './dialog.ts';
import { LineProtocolReader } from './line-protocol-reader.ts';
import { keyText } from './payload.ts';

export const natsBucket = 'bench';
const subjects = `$KV.${natsBucket}`;
const wrongRevision = '"err_code":10071';
/** The number of bytes to keep from each message, which is enough for any acknowledgement or header block. */
const headBytesMax = 1_024;

interface Owed {
  readonly step: Step;
  answer?: Reply;
}

export class NatsDialog implements Dialog {
  readonly #options: DialogOptions;
  readonly #reader: LineProtocolReader;
  readonly #inbox = `_INBOX.${randomUUID()}`;
  readonly #owed: Owed[] = [];
  /** The number of replies delivered so far, which is also the sequence number of the oldest pending request. */
  #answered = 0;
  /** Protocol text to send before the next request: the handshake, or a `PONG`. */
  #due = `CONNECT {"verbose":false,"pedantic":false,"headers":true,"no_responders":true}\r\nSUB ${this.#inbox}.* 1\r\n`;
  /** The request sequence number and the header length of the message that is being read. */
  #number = 0;
  #headBytes = 0;

  constructor(options: DialogOptions) {
    this.#options = options;
    this.#reader = new LineProtocolReader({
      onLine: (line) => this.#takeLine(line),
      onText: (text, bytes) => this.#takeMessage(text, bytes),
      keptBytesMax: options.keepValues ? Infinity : headBytesMax,
      textEnd: '\r\n',
    });
  }

  ask(step: Step): string {
    const inbox = `${this.#inbox}.${this.#answered + this.#owed.length}`;
    this.#owed.push({ step });
    const due = this.#due;
    this.#due = '';
    const subject = `${subjects}.${keyText(step.key)}`;
    if (step.kind === 'read')
      return `${due}PUB $JS.API.DIRECT.GET.KV_${natsBucket}.${subject} ${inbox} 0\r\n\r\n`;
    if (step.kind === 'scan' || step.kind === 'count') throw new Error(`a bucket has no ${step.kind}`);
    const { payload } = this.#options;
    const { valueBytes } = payload;
    const value = payload.value(step.salt);
    if (step.kind === 'write') return `${due}PUB ${subject} ${inbox} ${valueBytes}\r\n${value}\r\n`;
    const head = `NATS/1.0\r\nNats-Expected-Last-Subject-Sequence: ${step.version ?? '0'}\r\n\r\n`;
    return `${due}HPUB ${subject} ${inbox} ${head.length} ${head.length + valueBytes}\r\n${head}${value}\r\n`;
  }

  feed(bytes: Buffer): void {
    this.#reader.feed(bytes);
  }

  /**
   * Parses a control line. A message starts with `MSG <subject> <subscription> [reply to] <bytes>`. A message with headers uses `HMSG`,
   * which has the header length before the total length.
   */
  #takeLine(line: string): number | undefined {
    const words = line.split(/ +/);
    switch (words[0]) {
      case 'MSG':
      case 'HMSG':
        this.#number = Number(words[1]?.slice(this.#inbox.length + 1));
        this.#headBytes = words[0] === 'HMSG' ? Number(words.at(-2)) : 0;
        return Number(words.at(-1));
      case 'PING':
        this.#due = 'PONG\r\n';
        return undefined;
      case 'INFO':
        return undefined;
      default:
        throw new Error(line.slice(0, 60));
    }
  }

  #takeMessage(text: string, bytes: number): void {
    const owed = this.#owed[this.#number - this.#answered];
    if (owed === undefined) throw new Error('a message that nobody asked for');
    owed.answer = owed.step.kind === 'read' ? this.#answerToRead(text, bytes) : answerToWrite(text);
    for (let first = this.#owed[0]; first?.answer !== undefined; first = this.#owed[0]) {
      this.#owed.shift();
      this.#answered += 1;
      this.#options.onAnswer(first.answer);
    }
  }

  #answerToRead(text: string, bytes: number): Reply {
    const status = /^NATS\/1\.0 (\d+)/.exec(text)?.[1];
    if (status !== undefined) return { problem: status === '404' ? 'not found' : `status ${status}` };
    const { payload, keepValues } = this.#options;
    const valueBytes = bytes - this.#headBytes;
    if (valueBytes !== payload.valueBytes) return { problem: `a value of ${valueBytes} bytes` };
    const version = /\r\nNats-Sequence: (\d+)\r\n/.exec(text)?.[1];
    return keepValues ? { version, value: text.slice(this.#headBytes) } : { version };
  }
}

function answerToWrite(text: string): Reply {
  if (text.startsWith('{"stream":') && !text.includes('"error":')) return {};
  if (text.includes(wrongRevision)) return { isConflict: true };
  return { problem: /"description":"([^"]*)"/.exec(text)?.[1] ?? text.split('\r\n')[0] ?? '' };
}
