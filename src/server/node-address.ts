/**
 * Finds the address of the node that runs in a data directory, for a health check that is given only the directory.
 *
 * The address comes from `node.pid`, or from `workers.pid` for a node with workers. The file is not validated with the schema in
 * `pid-file.ts`, because importing that module takes longer than the health check itself.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import { toLocalAddress, parseListenAddress, type Address, type AddressTls } from '../program/address.ts';
import { errnoOf } from '../platform/disk/disk-error.ts';

/** Returns the address of the node that runs in `folder`, or undefined if no pid file there has an address. */
export function readNodeAddress(folder: string): Address | undefined {
  for (const name of ['workers.pid', 'node.pid']) {
    const pidFile = readPidAddress(join(folder, name));
    const parsed = parseListenAddress(pidFile?.address ?? '');
    if (parsed.ok)
      return toLocalAddress({ ...parsed.address, ...(pidFile?.tls && { tls: decodeTls(pidFile.tls) }) });
  }
  return undefined;
}

/** The TLS settings in a pid file, which the commands of other releases read too. */
type StoredTls = Omit<AddressTls, 'clientCertificate'> & { readonly shown?: AddressTls['clientCertificate'] };

export function encodeTls({ clientCertificate, ...tls }: AddressTls): StoredTls {
  return { ...tls, ...(clientCertificate && { shown: clientCertificate }) };
}

function decodeTls({ shown: clientCertificate, ...tls }: StoredTls): AddressTls {
  return { ...tls, ...(clientCertificate && { clientCertificate }) };
}

/** Reads the address from a pid file. Returns undefined if the file is missing, or was left incomplete by a power failure. */
function readPidAddress(path: string): { readonly address: string; readonly tls?: StoredTls } | undefined {
  try {
    return JSON.parse(readFileSync(path, 'utf8')) as { readonly address: string };
  } catch (error) {
    if (error instanceof SyntaxError || errnoOf(error) === 'ENOENT') return undefined;
    throw error;
  }
}
