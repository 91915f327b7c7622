/**
 * Finds the source address that a container sees for clients on its host machine.
 *
 * These clients connect to a published port, such as `localhost:9001`, and cannot resolve container names. Docker forwards such connections
 * from the gateway of the container's network.
 */

import { existsSync, readFileSync } from 'node:fs';

/** The address of the host machine as seen from this container; undefined outside a container. */
export function containerGateway(): string | undefined {
  const isContainer = ['/.dockerenv', '/run/.containerenv'].some((path) => existsSync(path));
  const routes = '/proc/net/route';
  return isContainer && existsSync(routes) ? parseDefaultGateway(readFileSync(routes, 'latin1')) : undefined;
}

/** The default gateway in a Linux routing table, where addresses are little-endian hexadecimal numbers. */
export function parseDefaultGateway(routes: string): string | undefined {
  const gateway = /^\S+\s+0{8}\s+([0-9A-F]{8})\s/im.exec(routes)?.[1];
  return gateway === undefined ? undefined : [...Buffer.from(gateway, 'hex')].toReversed().join('.');
}
