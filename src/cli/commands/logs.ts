/** `mini-dynamo logs`: shows the logs of background nodes. */

import type { Command } from 'commander';

import { chooseCluster } from '../dev/choose-cluster.ts';
import { clusterCommand, parseInteger, withExamples } from '../options/command-options.ts';
import {
  selectNodes,
  dataDirectoryOf,
  type ClusterLocation,
} from '../../server/local-cluster/local-cluster.ts';
import { readLastLines, logPathOf, readNewLines, fileSize } from '../../server/local-cluster/node-log.ts';
import { jsonOption, type JsonOptions } from '../options/json-option.ts';
import { isStdoutOpen, printDiagnostic, printLine } from '../../program/terminal.ts';

const pollIntervalMs = 250;

interface LogsOptions extends ClusterLocation, JsonOptions {
  readonly lines: number;
  readonly follow?: boolean;
}

export const logsCommand = withExamples(
  clusterCommand('logs')
    .description('show the last lines of the logs of background nodes')
    .argument('[ids...]', 'only these nodes')
    .option('-n, --lines <count>', 'how many lines per node', parseInteger(0, 100_000), 20)
    .option('-f, --follow', 'keep printing new lines until interrupted')
    .addOption(jsonOption('print one JSON object per line, for scripts'))
    .action(logs),
  [
    ['logs', 'the last 20 lines of every node'],
    ['logs n2 --follow', 'keep printing new lines of n2'],
  ],
);

async function logs(ids: readonly string[], options: LogsOptions, command: Command): Promise<void> {
  const cluster = await chooseCluster(command);
  const files = selectNodes(cluster, ids).map((node) => ({
    id: node.id,
    path: logPathOf(dataDirectoryOf(cluster, node)),
    offset: 0,
  }));
  const print = (id: string, line: string): void =>
    printLine(options.json === true ? JSON.stringify({ id, line }) : `${id} | ${line}`);
  for (const file of files) {
    file.offset = await fileSize(file.path);
    if (file.offset === 0) printDiagnostic(`${file.id} | no log yet at ${file.path}`);
    for (const line of await readLastLines(file.path, {
      count: options.lines,
      startOffset: 0,
      endOffset: file.offset,
    }))
      print(file.id, line);
  }
  while (options.follow === true && isStdoutOpen()) {
    await new Promise((resolve) => setTimeout(resolve, pollIntervalMs));
    for (const file of files) {
      const { lines, offset } = await readNewLines(file.path, file.offset);
      file.offset = offset;
      for (const line of lines) print(file.id, line);
    }
  }
}
