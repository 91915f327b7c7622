/**
 * Finds free ports on the loopback interface.
 *
 * Random ports are chosen below the ephemeral range that operating systems use for outgoing connections (32768 and up on Linux). So no
 * outgoing connection can take a node's port while the node is down.
 */

import { randomInt } from 'node:crypto';

import { tryBind } from '../bind-check.ts';

const portMin = 12_000;
const portMax = 32_000;
const attemptsMax = 200;

/** Finds `count` different random ports that can be bound now. */
export async function findFreePorts(count: number): Promise<readonly number[]> {
  const ports = new Set<number>();
  for (let attempt = 0; attempt < attemptsMax && ports.size < count; attempt++) {
    const port = randomInt(portMin, portMax);
    if (!ports.has(port) && (await canBind(port))) ports.add(port);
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
  for (let port = min; ports.length < count; port++) {
    const freePort = await findFirstFreePort(port, portMax);
    if (freePort === undefined)
      throw new Error(`found only ${ports.length} of ${count} free ports at or above ${min}`);
    ports.push((port = freePort));
  }
  return ports;
}

/**
 * Finds `count` consecutive ports that can be bound now and returns the first; undefined when it finds none.
 */
export async function findFreePortRange(count: number): Promise<number | undefined> {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const first = randomInt(portMin, portMax - count);
    const ports = Array.from({ length: count }, (_, index) => first + index);
    const areFree = await Promise.all(ports.map(canBind));
    if (!areFree.includes(false)) return first;
  }
  return undefined;
}

async function canBind(port: number): Promise<boolean> {
  return (await tryBind({ host: '127.0.0.1', port })) === undefined;
}
