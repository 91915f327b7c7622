/** A real node process with node-probe.ts preloaded, and a minimal Redis client that uses little CPU. */

import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';

import { childEnvironment } from '../../src/program/compile-cache.ts';
import { mainPath } from '../../src/program/process-flags.ts';
import { chooseHeapOptions } from '../../src/program/semi-space.ts';
import { fetchText } from '../../test/support/servers/server-process.ts';
import type { ProbeReport } from './node-probe.ts';

export class ProbedNode {
  readonly url: URL;
  readonly #child: ChildProcess;
  readonly #reports: AsyncIterator<string, undefined>;
  #socket: Socket | undefined;

  /** `folder` contains nodes.json and the data directory `n1`. `nodeFlags` are passed to Node. */
  constructor(folder: string, port: number, nodeFlags: readonly string[] = []) {
    const probe = ['--import', join(import.meta.dirname, 'node-probe.ts')];
    const serve = ['serve', '--id', 'n1', '-c', join(folder, 'nodes.json'), '-d', join(folder, 'n1')];
    this.url = new URL(`http://127.0.0.1:${port}`);
    this.#child = spawn(
      process.execPath,
      [...chooseHeapOptions(1).flags, ...nodeFlags, ...probe, mainPath(), ...serve],
      {
        env: childEnvironment(),
        stdio: ['ignore', 'ignore', 'ignore', 'pipe'],
      },
    );
    this.#reports = createInterface(this.#child.stdio[3] as Readable)[Symbol.asyncIterator]();
    const kill = (): boolean => this.#child.kill('SIGKILL');
    process.once('exit', kill);
    this.#child.once('exit', () => process.off('exit', kill));
  }

  async ready(): Promise<void> {
    while ((await fetchText(new URL('/ready', this.url))) === '') {
      if (this.#child.exitCode !== null) throw new Error(`the node exited with ${this.#child.exitCode}`);
      await sleep(50);
    }
  }

  async report(): Promise<ProbeReport> {
    this.#child.kill('SIGUSR2');
    const { value } = await this.#reports.next();
    if (value === undefined) throw new Error('the node has died');
    return JSON.parse(value) as ProbeReport;
  }

  async json<Answer>(path: string): Promise<Answer> {
    const response = await fetch(new URL(path, this.url));
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
    return (await response.json()) as Answer;
  }

  /** Sends the commands in one pipeline, waits for all replies, and returns the number of errors. Arguments must be ASCII. */
  async send(commands: readonly (readonly string[])[]): Promise<number> {
    const socket = (this.#socket ??= connect(Number(this.url.port), '127.0.0.1')
      .setEncoding('latin1')
      .setNoDelay());
    const bulk = (word: string): string => `$${word.length}\r\n${word}\r\n`;
    socket.write(
      [...commands, ['PING']].map((words) => `*${words.length}\r\n${words.map(bulk).join('')}`).join(''),
    );
    const replies = await new Promise<string>((resolve) => {
      let text = '\n';
      socket.removeAllListeners('data').on('data', (more: string) => {
        text += more;
        if (text.endsWith('+PONG\r\n')) resolve(text);
      });
    });
    return replies.split('\n-').length - 1;
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#socket?.destroy();
    if (this.#child.kill(signal)) await once(this.#child, 'exit');
  }
}
