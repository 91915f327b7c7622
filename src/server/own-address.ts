/**
 * Finds the node whose data is in a folder, for a health check that knows only the folder.
 *
 * The address comes from `node.pid`, or from `workers.pid` for a node with workers. The schema of `pid-file.ts` is not used,
 * because loading it takes longer than the check itself.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import { localAddressOf, parseListenAddress, type Address, type AddressTls } from '../program/address.ts';
import { errnoOf } from '../platform/disk/disk-error.ts';

/** Undefined when no node serves the folder. */
export function addressOfNodeIn(folder: string): Address | undefined {
  for (const name of ['workers.pid', 'node.pid']) {
    const written = contentOf(join(folder, name));
    const listen = parseListenAddress(written?.address ?? '');
    if (listen.ok) return localAddressOf({ ...listen.address, ...(written?.tls && { tls: written.tls }) });
  }
  return undefined;
}

/** The address in a pid file; undefined without a file, or after a power cut that tore it. */
function contentOf(path: string): { readonly address: string; readonly tls?: AddressTls } | undefined {
  try {
    return JSON.parse(readFileSync(path, 'utf8')) as { readonly address: string };
  } catch (error) {
    if (error instanceof SyntaxError || errnoOf(error) === 'ENOENT') return undefined;
    throw error;
  }
}
