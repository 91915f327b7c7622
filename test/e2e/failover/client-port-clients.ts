/**
 * Runs Sentinel clients that use the nodes' client ports as their sentinels. Each program repeatedly adds the current time to a set
 * named after the program, and prints the time once the write is acknowledged. With the queue libraries, a job does the write, using the
 * time at which it was enqueued.
 */

import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

import { repositoryRoot } from '../run-command.ts';

/** The interpreter for which Debian installs `python3-redis`. */
export const python = '/usr/bin/python3';

/** The settings for the client port. Applications that follow the manual of release 0.3.0 use them, so they must keep working. */
const examples = {
  ioredis: `
const sentinels = [{ host: '10.0.0.1', port: 9001 }, { host: '10.0.0.2', port: 9001 }, { host: '10.0.0.3', port: 9001 }];
const timeouts = { sentinelCommandTimeout: 1000, socketTimeout: 3000 };
const redis = new Redis({ name: 'mymaster', sentinels, ...timeouts });
`,
  BullMQ: `
const sentinels = [{ host: '10.0.0.1', port: 9001 }, { host: '10.0.0.2', port: 9001 }, { host: '10.0.0.3', port: 9001 }];
const timeouts = { sentinelCommandTimeout: 1000, socketTimeout: 12000 };
const connection = { name: 'mymaster', sentinels, ...timeouts };
`,
  'node-redis': `
const sentinelRootNodes = [{ host: '10.0.0.1', port: 9001 }, { host: '10.0.0.2', port: 9001 }, { host: '10.0.0.3', port: 9001 }];
const timeouts = { pingInterval: 1000, socket: { socketTimeout: 3000, reconnectStrategy: 100 } };
const redis = createSentinel({ name: 'mymaster', sentinelRootNodes, sentinelClientOptions: timeouts, nodeClientOptions: timeouts });
`,
  'redis-py': `
nodes = [("10.0.0.1", 9001), ("10.0.0.2", 9001), ("10.0.0.3", 9001)]
sentinel = Sentinel(nodes, socket_timeout=3, sentinel_kwargs={"socket_timeout": 1})
redis = sentinel.master_for("mymaster")
`,
  Sidekiq: `
sentinels = [{ host: "10.0.0.1", port: 9001 }, { host: "10.0.0.2", port: 9001 }, { host: "10.0.0.3", port: 9001 }]
options = { url: "redis://mymaster", sentinels: sentinels, role: :master, network_timeout: 2 }
Sidekiq.configure_server { |config| config.redis = options }
`,
};

/** Replaces the node addresses in an example with 127.0.0.1 and the given ports. */
export function withPorts(text: string, ports: readonly number[]): string {
  return text.replaceAll(
    /10\.0\.0\.(\d)(\D{1,12})9001/g,
    (_, number: string, between: string) => `127.0.0.1${between}${ports[Number(number) - 1]}`,
  );
}

function exampleOf(client: keyof typeof examples, ports: readonly number[]): string {
  return withPorts(examples[client], ports);
}

/** A child process whose output is captured. */
export class Program {
  readonly name: string;
  readonly acknowledged: number[] = [];
  output = '';
  readonly #child: ChildProcess;
  readonly #exited: Promise<unknown>;

  constructor(name: string, [command, ...words]: readonly [string, ...string[]]) {
    this.name = name;
    const child = (this.#child = spawn(command, words, { cwd: repositoryRoot, stdio: 'pipe' }));
    this.#exited = once(child, 'exit');
    child.stderr.on('data', (text: Buffer) => (this.output += String(text)));
    createInterface(child.stdout).on('line', (line) => {
      if (/^\d+$/.test(line)) this.acknowledged.push(Number(line));
      else this.output += `${line}\n`;
    });
  }

  assertRunning(): void {
    assert.equal(this.#child.exitCode, null, `${this.name} has exited: ${this.output.slice(-2_000)}`);
  }

  async end(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#exited;
  }
}

/** Starts a Node program that runs `write` ten times a second, until the test process exits. */
function javascript(name: string, setup: string, write: string): Program {
  const code = `
    import { setTimeout as sleep } from 'node:timers/promises';
    process.stdin.on('end', () => process.exit()).resume();
    const complain = (error) => console.error(String(error));
    const add = (redis, time) => redis.sadd('${name}', time).then(() => console.log(time));
    ${setup}
    for (;; await sleep(100)) {
      const time = String(Date.now());
      await ${write}.catch(complain);
    }`;
  return new Program(name, [process.execPath, '--input-type=module', '--eval', code]);
}

/** Starts one client. `change` can edit the example's source before it runs. */
type Start = (
  place: { ports: readonly number[]; folder: string },
  change?: (example: string) => string,
) => Program;

export const startIoredis: Start = ({ ports }, change = String) =>
  javascript(
    'ioredis',
    `import { Redis } from 'ioredis'; ${change(exampleOf('ioredis', ports))} redis.on('error', complain);`,
    'add(redis, time)',
  );

export const startNodeRedis: Start = ({ ports }, change = String) =>
  javascript(
    'node-redis',
    `import { createSentinel } from '@redis/client'; ${change(exampleOf('node-redis', ports))}
     await redis.on('error', complain).connect();`,
    `redis.sAdd('node-redis', time).then(() => console.log(time))`,
  );

export const startBullMq: Start = ({ ports }) =>
  javascript(
    'BullMQ',
    `import { Queue, Worker } from 'bullmq'; import { Redis } from 'ioredis'; ${exampleOf('BullMQ', ports)}
     const redis = new Redis(connection).on('error', complain);
     const queue = new Queue('times', { connection }).on('error', complain);
     new Worker('times', ({ data }) => add(redis, data.time), { connection }).on('error', complain);`,
    `queue.add('time', { time }, { removeOnComplete: true })`,
  );

export const startRedisPy: Start = ({ ports }, change = String) => {
  const code = `
import os, sys, threading, time
from redis import RedisError, Sentinel
threading.Thread(target=lambda: (sys.stdin.read(), os._exit(0))).start()
${change(exampleOf('redis-py', ports))}
while True:
    now = round(time.time() * 1000)
    try:
        redis.sadd("redis-py", now)
        print(now, flush=True)
    except RedisError as error:
        print(error, file=sys.stderr)
    time.sleep(0.1)`;
  return new Program('redis-py', [python, '-c', code]);
};

export const startSidekiq: Start = ({ ports, folder }) => {
  const file = join(folder, 'jobs.rb');
  const code = `
    ${exampleOf('Sidekiq', ports)}
    $stdout.sync = true
    Sidekiq.logger.level = Logger::WARN
    Thread.new { $stdin.read; exit! }
    class AddTime
      include Sidekiq::Worker
      def perform(time)
        Sidekiq.redis { |redis| redis.sadd("Sidekiq", [time]) }
        $stdout.write("#{time}\\n")
      end
    end
    Thread.new do
      loop do
        sleep 0.1
        AddTime.perform_async((Time.now.to_f * 1000).to_i)
      rescue StandardError => error
        warn error.message
      end
    end`;
  writeFileSync(file, code);
  return new Program('Sidekiq', ['sidekiq', '--require', file, '--concurrency', '2']);
};

/** Starts a client with a single address and no timeouts. It opens three connections, so that the proxy sends one to each node. */
export function startRedisAt(name: string, port: number): Program {
  return javascript(
    name,
    `import { Redis } from 'ioredis'; const all = [1, 2, 3].map(() => new Redis(${port}, '127.0.0.1').on('error', complain));`,
    `Promise.all(all.map((redis) => redis.sadd('${name}', time))).then(() => console.log(time))`,
  );
}
