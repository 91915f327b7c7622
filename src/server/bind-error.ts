/** Tests whether this process could bind an address of this machine now, without sharing it. */

import { createServer } from 'node:net';

import { StoreError } from '../core/errors.ts';
import { hostToBind } from '../platform/network/port-sharing.ts';
import { formatAddress, type Address } from '../program/address.ts';

/** The error code of the system; undefined when the address can be bound. */
export function bindErrorOf(address: Address): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error) => resolve('code' in error ? String(error.code) : error.message));
    server.listen({ ...hostToBind(address.host), port: address.port, exclusive: true }, () => {
      server.close(() => resolve(undefined));
    });
  });
}

/**
 * Throws `CONFIG_INVALID` when the address cannot be bound. A retry may help: the port may become free, or the
 * interface come up after a boot. The message must include the system's error code: `startCluster` retries on `EADDRINUSE`.
 */
export async function refuseTaken(address: Address): Promise<void> {
  const code = await bindErrorOf(address);
  if (code === undefined) return;
  const why =
    code === 'EADDRINUSE'
      ? `is in use: stop the process that uses it, or give this node another address (${code})`
      : `cannot be bound on this machine (${code})`;
  throw new StoreError('CONFIG_INVALID', `${formatAddress(address)} ${why}`, { retryable: true });
}
