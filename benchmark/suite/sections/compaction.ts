/**
 * Overwrites keys without a pause until every node has compacted its log. In the other sections a server rests while the others are
 * measured, so its background work could escape the measurement.
 *
 * The load is recorded as consecutive runs, whose range shows what a compaction costs clients.
 */

import * as z from 'zod';

import { fetchText, type RunningServer } from '../../../test/support/servers/server-process.ts';
import { defaultLoad, describePoint, usualSettings, type Bench } from '../bench.ts';
import { connectAsDeployed, storeRedis } from '../contestants.ts';
import { measureRun } from '../measure-run.ts';
import { puts } from '../mix.ts';
import type { Run, Section } from '../results.ts';

/** Compaction waits for 256 MiB of dead space, which values of the usual size take many minutes to produce. */
const valueBytes = 1_000;
/** Enough for a machine that writes only 500 values per second. */
const runsMax = 400;
const persistenceSchema = z.object({ compactions: z.int() });

/** Measures mini-dynamo alone. Throws if a node does not compact its log. */
export async function measureCompaction(bench: Bench): Promise<Pick<Section, 'settings' | 'points'>> {
  const store = bench.contestants.find(({ id }) => id === storeRedis.id);
  if (store === undefined) return { points: [], settings: {} };
  const { rounds, runMs, compactionsMin } = bench.profile.published;
  const spec = { ...defaultLoad(bench), warmUpMs: 0, durationMs: runMs, valueBytes, mix: puts };
  const before = await countCompactions(store.server);
  const runs: Run[] = [];
  let compactions = before.map(() => 0);
  while (runs.length < rounds || Math.min(...compactions) < compactionsMin) {
    if (runs.length === runsMax) throw new Error(`too few compactions by node: ${compactions.join(', ')}`);
    // Reading the traffic between nodes would pause the load.
    const options = { loaders: bench.loaders, round: runs.length, peerBytesEvery: Infinity };
    runs.push(await measureRun(connectAsDeployed(store), spec, options));
    compactions = (await countCompactions(store.server)).map((count, index) => count - (before[index] ?? 0));
  }
  const point = { server: store.id, operation: 'sustained SET', at: valueBytes, runs };
  bench.say(describePoint(point));
  const settings = { 'value bytes': String(valueBytes), 'compactions by node': compactions.join(', ') };
  return { points: [point], settings: { ...usualSettings(bench), ...settings } };
}

async function countCompactions({ urls }: RunningServer): Promise<number[]> {
  const texts = await Promise.all(urls.map((url) => fetchText(new URL('/debug/persist', url))));
  return texts.map((text) => persistenceSchema.parse(JSON.parse(text)).compactions);
}
