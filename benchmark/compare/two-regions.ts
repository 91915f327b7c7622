/** Starts two linked regions of three real nodes each, for benchmarks. */

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

import { waitUntil } from '../../src/program/wait-until.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import type { RunningServer } from '../../test/support/servers/server-process.ts';
import { startVersion, type RunningStore } from '../suite/store-cluster.ts';

const movedWithinMs = 60_000;

/** Starts the regions with `program`, and sets the home of the keys under `prefix`. The home of all other keys is `eu`, which serves the load. */
export async function startRegions(
  program: string,
  prefix: string,
  home: 'us' | 'any',
  sharedSettings: object = {},
): Promise<RunningServer> {
  const run = async ({ cluster }: RunningStore, ...words: string[]): Promise<string> =>
    (await promisify(execFile)(process.execPath, [program, ...words, ...cluster.local.cliArgs])).stdout;
  const nodes = (await findFreePorts(3)).map((port, at) => ({ id: `u${at + 1}`, addr: `127.0.0.1:${port}` }));
  const us = await startVersion(program, { nodes: 3, settings: { ...sharedSettings, nodes } });
  const eu = await startVersion(program, { nodes: 3, settings: sharedSettings }).catch(
    async (error: unknown) => {
      await us.stop();
      throw error;
    },
  );
  const stop = async (): Promise<void> => void (await Promise.all([eu.stop(), us.stop()]));
  const moveKeys = async (): Promise<void> => {
    const movedText = `Keys under ${prefix} ${home === 'any' ? 'are active-active' : `have the home region ${home}`}`;
    let isAccepted = false;
    let lastError: unknown;
    // The change is refused until the regions are in sync, and then takes a few seconds.
    const hasMoved = async (): Promise<boolean> => {
      const change = isAccepted ? [] : ['--home', `${prefix}=${home}`];
      const settings = await run(eu, 'settings', ...change).catch(
        (error: unknown) => void (lastError = error),
      );
      isAccepted ||= settings !== undefined;
      return settings?.includes(movedText) === true;
    };
    if (!(await waitUntil(hasMoved, { timeoutMs: movedWithinMs })))
      throw new Error(`the home of the keys did not change to ${home}: ${String(lastError)}`);
  };
  try {
    // Regions cannot be linked while either is still creating its key groups.
    for (const { cluster } of [eu, us]) await cluster.waitUntilSettled();
    await run(eu, 'regions', 'add', 'us', us.urls[0]?.host ?? '', '--here', 'eu');
    await moveKeys();
    return { urls: eu.urls, pids: [...eu.pids, ...us.pids], stop };
  } catch (error) {
    await stop();
    throw error;
  }
}
