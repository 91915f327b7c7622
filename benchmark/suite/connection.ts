/**
 * One connection of the load generator. Requests are sent immediately, and replies arrive in order.
 *
 * The connection reuses a single read buffer. If the socket fails, all pending requests fail with the same reason, and the next request
 * opens a new socket.
 */

import { connect, type Socket } from 'node:net';

import type { Reply, Dialog, DialogOptions, DialogSpec, Step } from './dialog.ts';
import type { Payload } from './payload.ts';
import { EtcdDialog } from './etcd-dialog.ts';
import { HttpDialog } from './http-dialog.ts';
import { NatsDialog } from './nats-dialog.ts';
import { RedisDialog } from './redis-dialog.ts';

const readBufferBytes = 64 * 1024;
/** The reply timeout. Pending requests fail with `timeout` if the socket is idle for this long. */
const answerMs = 30_000;
/** The delay before reconnecting after a failure, so that the client does not spin on a dead server. */
const reconnectPauseMs = 20;

export interface ConnectionOptions {
  readonly dialog: DialogSpec;
  readonly url: URL;
  readonly payload: Payload;
  readonly keepValues?: boolean;
}

export class Connection {
  readonly #options: ConnectionOptions;
  readonly #buffer = Buffer.alloc(readBufferBytes);
  readonly #waiting: ((answer: Reply) => void)[] = [];
  #socket: Socket | undefined;
  #dialog: Dialog | undefined;
  #opening: Promise<string | undefined> | undefined;
  #sentBytes = 0;
  #receivedBytes = 0;

  constructor(options: ConnectionOptions) {
    this.#options = options;
  }

  /** TCP payload bytes sent and received since this object was created. */
  get bytes(): { readonly sent: number; readonly received: number } {
    return { sent: this.#sentBytes, received: this.#receivedBytes };
  }

  /** Opens the socket. Resolves to undefined on success, or to the reason for the failure. */
  open(): Promise<string | undefined> {
    return new Promise((resolve) => {
      const { url, dialog, payload, keepValues = false } = this.#options;
      this.#dialog = openDialog(dialog, {
        url,
        payload,
        keepValues,
        onAnswer: (answer) => this.#waiting.shift()?.(answer),
      });
      const socket = connect({
        host: url.hostname,
        port: Number(url.port || 80),
        noDelay: true,
        onread: {
          buffer: this.#buffer,
          callback: (length) => {
            this.#read(socket, this.#buffer.subarray(0, length));
            return true;
          },
        },
      });
      let reason = 'connection closed';
      socket.setTimeout(answerMs, () => {
        if (this.#waiting.length > 0) this.#fail(socket, 'timeout');
      });
      socket.once('connect', () => {
        this.#socket = socket;
        resolve(undefined);
      });
      socket.on('error', (error: NodeJS.ErrnoException) => (reason = error.code ?? error.message));
      socket.on('close', () => {
        this.#fail(socket, reason);
        // Report a failed connection attempt. If the socket had connected, the promise is already resolved.
        setTimeout(() => resolve(reason), reconnectPauseMs);
      });
    });
  }

  /** Sends a request, connecting first if necessary. `onAnswer` is called exactly once, even on failure. */
  ask(step: Step, onAnswer: (answer: Reply) => void): void {
    if (this.#socket === undefined || this.#dialog === undefined) {
      this.#opening ??= this.open().finally(() => (this.#opening = undefined));
      void this.#opening.then((problem) => {
        if (problem === undefined) this.ask(step, onAnswer);
        else onAnswer({ problem });
      });
      return;
    }
    this.#waiting.push(onAnswer);
    const text = this.#dialog.ask(step);
    this.#sentBytes += text.length;
    this.#socket.write(text, 'latin1');
  }

  /** Closes the connection, and fails all pending requests. */
  close(): void {
    if (this.#socket !== undefined) this.#fail(this.#socket, 'closed by the load generator');
  }

  #read(socket: Socket, bytes: Buffer): void {
    this.#receivedBytes += bytes.length;
    try {
      this.#dialog?.feed(bytes);
    } catch (error) {
      this.#fail(socket, `bad answer: ${error instanceof Error ? error.message : String(error)}`);
    }
  }

  #fail(socket: Socket, problem: string): void {
    socket.destroy();
    if (this.#socket !== socket) return;
    this.#socket = undefined;
    for (const onAnswer of this.#waiting.splice(0)) onAnswer({ problem });
  }
}

export function openDialog(spec: DialogSpec, options: DialogOptions): Dialog {
  switch (spec.kind) {
    case 'http':
      return new HttpDialog(options, spec.w);
    case 'redis':
      return new RedisDialog(options, spec.waitFor);
    case 'etcd':
      return new EtcdDialog(options);
    case 'nats':
      return new NatsDialog(options);
  }
}
