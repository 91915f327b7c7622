/** The loads of container-memory.ts, and their clients. */

import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

import { httpRequest, multibulk } from './loads.ts';

export interface Burst {
  readonly name: string;
  readonly connections: number;
  /** The requests of a connection, in equal shares. Each pipeline ends with one that makes the node close the connection. */
  readonly pipelines: readonly ((key: string) => readonly (string | Buffer)[])[];
  /** Whether one replica is stopped meanwhile, so that the requests for it pile up. */
  readonly freezesReplica?: true;
  /** Whether each client resets its connection once it has sent its requests. */
  readonly resets?: true;
}

type Pipeline = Burst['pipelines'][number];

/** The values that the readers read. */
export const largeValue = { key: 'large', bytes: Buffer.alloc(8e6, 'x') } as const;
export const mediumValue = { key: 'medium', bytes: largeValue.bytes.subarray(0, 1e6) } as const;

/** The pause before a client connects again, as after a refusal. */
const backoffMs = 500;
const quit = 'QUIT\r\n';
const close = httpRequest('GET /health', '', 'Connection: close\r\n');

function write(command: string, bytes: number, count = 1): Pipeline {
  const head = (key: string): string => `${multibulk([command, key]).replace('*2', '*3')}$${bytes}\r\n`;
  const value = largeValue.bytes.subarray(0, bytes);
  return (key) => [
    ...Array.from({ length: count }, (_, at) => [head(`${key}:${at}`), value, '\r\n']).flat(),
    quit,
  ];
}

const transaction: Pipeline = (key) => [
  'MULTI\r\n',
  ...write('SET', 1e6, 4)(key).slice(0, -1),
  'EXEC\r\n',
  quit,
];
const put: Pipeline = (key) => [
  `PUT /kv/${key} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\nContent-Length: 2000000\r\n\r\n`,
  largeValue.bytes.subarray(0, 2e6),
];
const get: Pipeline = () => [`GET ${largeValue.key}\r\n`.repeat(20), quit];
const mediumGet: Pipeline = () => [`GET ${mediumValue.key}\r\n`.repeat(20), quit];
const mget: Pipeline = () => [`MGET ${largeValue.key} missing\r\n`.repeat(20), quit];
const httpGet: Pipeline = () => [httpRequest(`GET /kv/${largeValue.key}`).repeat(20), close];

export const bursts: readonly Burst[] = [
  { name: 'SET of 2 MB', connections: 100, pipelines: [write('SET', 2e6)] },
  { name: 'SET of 1 MB', connections: 300, pipelines: [write('SET', 1e6)] },
  { name: 'pipelined SET of 1 MB', connections: 20, pipelines: [write('SET', 1e6, 16)] },
  { name: 'PUT of 2 MB', connections: 100, pipelines: [put] },
  { name: 'abandoned SET and PUT', connections: 100, pipelines: [write('SET', 2e6), put], resets: true },
  { name: 'GETSET of 2 MB', connections: 100, pipelines: [write('GETSET', 2e6)] },
  { name: 'MULTI of 4 MB', connections: 50, pipelines: [transaction] },
  { name: 'pipelined GET of 1 MB', connections: 400, pipelines: [mediumGet] },
  { name: 'pipelined GET of 8 MB', connections: 400, pipelines: [get] },
  { name: 'pipelined MGET of 8 MB', connections: 400, pipelines: [mget] },
  { name: 'pipelined HTTP GET of 8 MB', connections: 400, pipelines: [httpGet] },
  { name: 'SET, PUT and GET of 8 MB together', connections: 150, pipelines: [write('SET', 2e6), put, get] },
  {
    name: 'SET with a frozen replica',
    connections: 100,
    pipelines: [write('SET', 2e6)],
    freezesReplica: true,
  },
  { name: 'GET of 8 MB with a frozen replica', connections: 400, pipelines: [get], freezesReplica: true },
];

/** Sends pipeline after pipeline, each on a new connection, until `signal` aborts. Resolves to how many began with a successful reply. */
export async function sendBurst(port: number, burst: Burst, signal: AbortSignal): Promise<number> {
  let successCount = 0;
  const runClient = async (_: unknown, at: number): Promise<void> => {
    const parts = burst.pipelines[at % burst.pipelines.length]?.(`key${at}`) ?? [];
    while (!signal.aborted) {
      const socket = connect(port, '127.0.0.1').on('error', () => undefined);
      // After an orderly close, the node would still serve the pipeline, and delay the next burst.
      const reset = (): unknown =>
        socket.connecting || socket.writableEnded ? socket.destroy() : socket.resetAndDestroy();
      signal.addEventListener('abort', reset);
      socket.once('data', (chunk: Buffer) => {
        if (/^(?:[+$*]|HTTP\/1\.1 2)/.test(chunk.toString('latin1', 0, 10))) successCount++;
      });
      for (const part of parts) socket.write(part);
      if (burst.resets === true) socket.write('', (error) => error ?? reset());
      await new Promise((resolve) => socket.on('close', resolve));
      signal.removeEventListener('abort', reset);
      await sleep(backoffMs);
    }
  };
  await Promise.all(Array.from({ length: burst.connections }, runClient));
  return successCount;
}
