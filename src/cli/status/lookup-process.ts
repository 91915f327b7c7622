/**
 * Looks host names up in a child process. `getaddrinfo` cannot be cancelled, and even `process.exit` waits for it. So a command with a
 * deadline leaves it to a process that it can kill.
 */

import { spawn, type ChildProcess } from 'node:child_process';
import type { LookupAddress, LookupAllOptions } from 'node:dns';
import { lookup } from 'node:dns/promises';

interface LookupReply {
  readonly id: number;
  readonly addresses: LookupAddress[];
  readonly error: { readonly message: string; readonly code: string } | null;
}

const childSource = `
  process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'));
  process.on('message', ({ id, host, options }) =>
    process.getBuiltinModule('node:dns').lookup(host, options, (error, addresses) =>
      process.send({ id, addresses, error: error && { message: error.message, code: error.code } })));`;

export class LookupProcess {
  #child: ChildProcess | undefined;
  #hasEnded = false;
  /** By id. Each gets undefined if the child could not start, or has exited. */
  readonly #waiters: ((reply: LookupReply | undefined) => void)[] = [];

  /** Like `dns.lookup`. The first call starts the child. If that fails, this process does the look-ups. */
  readonly resolve = async (host: string, options: LookupAllOptions): Promise<LookupAddress[]> => {
    const reply =
      this.#hasEnded || host === 'localhost'
        ? undefined
        : await this.#ask(host, options).catch(() => undefined);
    if (reply === undefined) return await lookup(host, options);
    if (reply.error !== null) throw Object.assign(new Error(reply.error.message), reply.error);
    return reply.addresses;
  };

  /** Kills the child, and fails the look-ups in flight. */
  close(): void {
    const error = { message: 'the look-up was cancelled', code: 'ECANCELLED' };
    for (const [id, waiter] of this.#waiters.entries()) waiter({ id, addresses: [], error });
    this.#child?.kill('SIGKILL');
  }

  #ask(host: string, options: LookupAllOptions): Promise<LookupReply | undefined> {
    return new Promise((resolve) => {
      this.#child ??= this.#start();
      this.#child.send({ id: this.#waiters.push(resolve) - 1, host, options });
    });
  }

  #start(): ChildProcess {
    const onEnd = (): void => {
      this.#hasEnded = true;
      for (const waiter of this.#waiters) waiter(undefined);
    };
    return spawn(process.execPath, ['-e', childSource], {
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      windowsHide: true,
    })
      .on('message', (reply: LookupReply) => this.#waiters[reply.id]?.(reply))
      .on('error', onEnd)
      .on('exit', onEnd);
  }
}
