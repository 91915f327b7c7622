/**
 * Finds free ports on the loopback interface.
 *
 * Random ports are chosen below the ephemeral range that operating systems use for outgoing connections (32768 and up on Linux). So no
 * outgoing connection can take a node's port while the node is down.
 *
 * Another process could still choose the same port before the node binds it, or while the node is down. Processes that name one folder in
 * `MINI_DYNAMO_PORT_CLAIMS`, as those of a test run do, never get the same random port, or the same port for `dev`.
 */

import { randomInt } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { tryBind } from '../bind-check.ts';

const portMin = 12_000;
const portMax = 32_000;
const attemptsMax = 200;

/** Finds `count` different random ports that can be bound now. */
export async function findFreePorts(count: number): Promise<readonly number[]> {
  const ports = new Set<number>();
  for (let attempt = 0; attempt < attemptsMax && ports.size < count; attempt++) {
    const port = randomInt(portMin, portMax);
    if (!ports.has(port) && (await claimRange(port, 1))) ports.add(port);
  }
  if (ports.size < count) throw new Error(`found only ${ports.size} of ${count} free ports`);
  return [...ports];
}

/** Finds the first port from `min` to `max` that can be bound now; undefined when all are taken. */
export async function findFirstFreePort(min: number, max: number): Promise<number | undefined> {
  for (let port = min; port <= max; port++) {
    if (await canBind(port)) return port;
  }
  return undefined;
}

/** Finds the lowest `count` ports at or above `min` that can be bound now. */
export async function findFreePortsFrom(min: number, count: number): Promise<readonly number[]> {
  const ports: number[] = [];
  for (let port = min; port <= portMax && ports.length < count; port++) {
    if (await claimRange(port, 1)) ports.push(port);
  }
  if (ports.length < count)
    throw new Error(`found only ${ports.length} of ${count} free ports at or above ${min}`);
  return ports;
}

/**
 * Finds `count` consecutive ports that can be bound now and returns the first; undefined when it finds none.
 */
export async function findFreePortRange(count: number): Promise<number | undefined> {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const first = randomInt(portMin, portMax - count);
    if (await claimRange(first, count)) return first;
  }
  return undefined;
}

/** Whether these ports are unclaimed and free. The claim comes first, because even a trial bind could disturb the port's owner. */
async function claimRange(first: number, count: number): Promise<boolean> {
  for (let port = first; port < first + count; port++) {
    if (!(await claim(port)) || !(await canBind(port))) return false;
  }
  return true;
}

/** False if the port was claimed before. A process that cannot write to the folder, such as one of another user, goes without a claim. */
async function claim(port: number): Promise<boolean> {
  const folder = process.env['MINI_DYNAMO_PORT_CLAIMS'];
  if (folder === undefined) return true;
  return await writeFile(join(folder, String(port)), '', { flag: 'wx' }).then(
    () => true,
    ({ code }: NodeJS.ErrnoException) => code !== 'EEXIST',
  );
}

async function canBind(port: number): Promise<boolean> {
  return (await tryBind({ host: '127.0.0.1', port })) === undefined;
}
