/** `mini-dynamo dev`: runs a temporary cluster for development until Ctrl+C. */

import { mkdir } from 'node:fs/promises';
import { resolve } from 'node:path';

import { Command } from 'commander';

import { createDeferred } from '../../core/async/deferred.ts';
import { nodesMax, TestCluster } from '../../testing/test-cluster.ts';
import { formatTable, printLine } from '../../program/terminal.ts';
import { parseInteger, withExamples, withPrivateFiles } from '../options/command-options.ts';

interface DevOptions {
  readonly nodes: number;
  readonly keep?: string;
}

const firstPort = 9001;

export const devCommand = withExamples(
  withPrivateFiles(new Command('dev'))
    .description('run a development cluster in the foreground; Ctrl+C stops it and deletes its data')
    .option('-n, --nodes <count>', 'the number of nodes', parseInteger(1, nodesMax), 3)
    .option('-k, --keep <folder>', 'keep the data in this folder between runs')
    .action(dev),
  [
    ['dev', 'three nodes, on the first free ports starting at 9001'],
    ['dev --keep ./dev-data', 'keep the data between runs'],
  ],
);

async function dev({ nodes, keep }: DevOptions): Promise<void> {
  const stopRequested = createDeferred<void>();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => stopRequested.resolve());
  const dataFolder = keep === undefined ? undefined : resolve(keep);
  if (dataFolder !== undefined) await mkdir(dataFolder, { recursive: true });
  // Allow `FLUSHALL`, because developers and test suites want to empty the store between runs.
  const settings = { redisFlush: true, groups: ['{}', 'bull:'] };
  // Keep the event loop alive. The nodes are separate processes, so without this timer the command would exit.
  const keepAliveTimer = setInterval(() => undefined, 60_000);
  const cluster = await TestCluster.create({ count: nodes, settings, keepIn: dataFolder, firstPort });
  try {
    const started = cluster.start(...cluster.nodes).then(() => printFirstSteps(cluster, dataFolder));
    await Promise.race([started, stopRequested.promise]);
    await stopRequested.promise;
    if (dataFolder !== undefined) await cluster.stop(...cluster.nodes);
  } finally {
    await cluster.close();
    clearInterval(keepAliveTimer);
  }
}

function printFirstSteps(cluster: TestCluster, dataFolder: string | undefined): void {
  const [first = '', second = first] = cluster.nodes;
  const rows = cluster.nodes.map((node) => [node, cluster.url(node), cluster.redisUrl(node)]);
  printLine(formatTable([['NODE', 'HTTP', 'REDIS'], ...rows]));
  printLine('');
  printLine('Try:');
  printLine(`  curl -X PUT -d hello ${cluster.url(first)}/kv/greeting`);
  printLine(`  curl ${cluster.url(second)}/kv/greeting`);
  printLine('');
  printLine(
    `Press Ctrl+C to stop the cluster${dataFolder === undefined ? ' and delete its data' : `; its data is kept in ${dataFolder}`}.`,
  );
}
