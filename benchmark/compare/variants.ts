/** The columns of a comparison: this checkout, the same with a setting, another version, or another kind of server. */

import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';

import type { ConnectOptions } from '../../src/client/client.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { startDurableRedis } from '../../test/support/servers/redis-process.ts';
import { fetchText, startServer, type RunningServer } from '../../test/support/servers/server-process.ts';
import { startKvrocks } from '../kvrocks-process.ts';
import { missingReason } from '../suite/contestants.ts';

export interface Setting {
  readonly name: string;
  /** Fields of the nodes file. */
  readonly cluster?: object;
  /** Options of the TypeScript client. */
  readonly client?: Pick<ConnectOptions, 'queuedCallsMax'>;
}

export interface Variant extends Setting {
  /** The entry point of a checkout, which has both the nodes and the TypeScript client. */
  readonly program: string;
  /** Starts another kind of server, whatever the shape. */
  readonly start?: () => Promise<RunningServer>;
}

const repository = join(import.meta.dirname, '../..');
const programPath = 'src/cli/main.ts';

export const thisCheckout: Variant = { name: 'this', program: join(repository, programPath) };

/** Resolves a version of the command line. A commit is cloned and installed below `scratchFolder`. */
export function resolveVersion(name: string, scratchFolder: string): Variant {
  if (name === 'bare') return { ...thisCheckout, name, start: startBareServer };
  if (name === 'kvrocks' || name === 'redis') {
    const reason = missingReason(name);
    if (reason !== undefined) throw new Error(reason);
    return { ...thisCheckout, name, start: name === 'redis' ? startDurableRedis : startKvrocks };
  }
  if (existsSync(join(name, programPath))) return { name, program: resolve(name, programPath) };
  const cwd = mkdtempSync(join(scratchFolder, 'checkout-'));
  const run = (program: string, ...words: string[]): void => {
    execFileSync(program, words, { cwd, stdio: ['ignore', 'ignore', 'inherit'] });
  };
  run('git', 'clone', '--quiet', '--no-checkout', repository, '.');
  run('git', 'checkout', '--quiet', name);
  run('npm', 'ci', '--ignore-scripts', '--no-audit', '--no-fund');
  return { name, program: join(cwd, programPath) };
}

/** The URL of the client that Node gets from the variant's package. Up to 0.11.0, that was the same as in other runtimes. */
export function findLibrary({ program }: Variant): string {
  const nodeEntry = join(program, '../../client/node-entry.ts');
  return pathToFileURL(existsSync(nodeEntry) ? nodeEntry : join(program, '../../client/client.ts')).href;
}

async function startBareServer(): Promise<RunningServer> {
  const [port = 0] = await findFreePorts(1);
  const url = new URL(`http://127.0.0.1:${port}`);
  return await startServer({
    urls: [url],
    program: process.execPath,
    processes: [[join(import.meta.dirname, 'bare-http-server.ts'), String(port)]],
    isReady: async () => (await fetchText(url)) !== '',
    hint: 'is its port still free?',
  });
}
