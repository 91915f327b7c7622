/** Tests whether a local address is available for this process to bind exclusively. */

import { createServer } from 'node:net';

import { StoreError } from '../core/errors.ts';
import { hostToBind } from '../platform/network/shared-port.ts';
import { formatAddress, type Address } from '../program/address.ts';

/** Tries to bind the address. Resolves to the system error code, or to undefined on success. */
export function tryBind(address: Address): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error) => resolve('code' in error ? String(error.code) : error.message));
    server.listen({ ...hostToBind(address.host), port: address.port, exclusive: true }, () => {
      server.close(() => resolve(undefined));
    });
  });
}

/**
 * Throws `CONFIG_INVALID` if the address cannot be bound. The error is retryable, because the port may become free, or the network
 * interface may still be coming up after a boot. The message must include the system error code, because `startCluster` retries on
 * `EADDRINUSE`.
 */
export async function checkBindable(address: Address): Promise<void> {
  const code = await tryBind(address);
  if (code === undefined) return;
  const reason =
    code === 'EADDRINUSE'
      ? `is in use: stop the process that uses it, or give this node another address (${code})`
      : `cannot be bound on this machine (${code})`;
  throw new StoreError('CONFIG_INVALID', `${formatAddress(address)} ${reason}`, { retryable: true });
}
