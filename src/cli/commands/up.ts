/** `mini-dynamo up`: starts all nodes of `nodes.json` in the background and prints commands to try. */

import {
  bringUp,
  defaultStartWaitMs,
  waitUntilConnected,
  waitForKeyGroups,
  waitUntilReady,
} from '../../server/local-cluster/bring-up.ts';
import { formatUrl } from '../../program/address.ts';
import { formatAddresses, clientAddressOf, listMainNodes } from '../../config/cluster-settings.ts';
import { addUserOption } from '../../program/api-client/credentials.ts';
import { AuthFailure } from '../../program/api-client/reply-fields.ts';
import { clusterCommand, waitOption, withExamples } from '../options/command-options.ts';
import {
  openLocalCluster,
  findProcess,
  type ClusterLocation,
  type LocalCluster,
} from '../../server/local-cluster/local-cluster.ts';
import { formatCommandLine, shellQuote } from '../../program/command-line.ts';
import { formatTable, printDiagnostic, printLine } from '../../program/terminal.ts';

interface UpOptions extends ClusterLocation {
  readonly wait: number;
}

export const upCommand = withExamples(
  addUserOption(clusterCommand('up'))
    .description(
      'start every node of the cluster in the background and wait until they are ready and see each other',
    )
    .addOption(waitOption('how long to wait for the nodes', defaultStartWaitMs))
    .action(up),
  [
    ['up', 'the nodes of ./nodes.json, data in ./data'],
    ['up --config five.json --data-dir /var/lib/shop', 'another cluster'],
  ],
);

async function up(options: UpOptions): Promise<void> {
  const cluster = await openLocalCluster(options);
  cluster.settings.warnings.forEach(printDiagnostic);
  if (cluster.driftWarning !== undefined) printDiagnostic(cluster.driftWarning);
  const nodes = listMainNodes(cluster.settings);
  const { started, alreadyRunning } = await bringUp(cluster, nodes, options.wait);
  await waitUntilReady(cluster.settings.nodes, options.wait);
  // The read and write quorums are already met, so a missing connection between nodes is only a warning.
  const problems = await waitUntilConnected(cluster.settings.nodes, options.wait).catch((error: unknown) => {
    if (!(error instanceof AuthFailure)) throw error;
    printDiagnostic(`Could not check whether the nodes see each other. ${error.message}`);
    return [];
  });
  problems.forEach(printDiagnostic);
  if (problems.length > 0)
    printDiagnostic(`Read their logs: ${formatCommandLine('logs', ...cluster.cliArgs)}`);
  const [first] = nodes;
  if (first !== undefined && problems.length === 0) await waitForKeyGroups(cluster.settings, first);
  if (started.length === 0) printLine(`All ${alreadyRunning.length} nodes are already running.`);
  printLine(await formatNodeTable(cluster));
  formatFirstSteps(cluster).forEach(printLine);
}

async function formatNodeTable(cluster: LocalCluster): Promise<string> {
  const rows = await Promise.all(
    cluster.settings.nodes.map(async (node) => {
      const nodeProcess = await findProcess(cluster, node);
      return [node.id, formatAddresses(node), String(nodeProcess?.pid ?? '-'), 'ready'];
    }),
  );
  return formatTable([['NODE', 'ADDRESS', 'PID', 'STATE'], ...rows]);
}

function formatFirstSteps(cluster: LocalCluster): readonly string[] {
  const nodes = listMainNodes(cluster.settings);
  const [first, second = first] = nodes;
  if (first === undefined || second === undefined) return [];
  const last = nodes.at(-1) ?? first;
  const { cliArgs } = cluster;
  const { entries = [] } = cluster.settings.users ?? {};
  const user = entries.find(({ isAdmin }) => isAdmin) ?? entries[0];
  const { ca } = clientAddressOf(first).tls ?? {};
  const curl = [
    'curl -i',
    ...(user === undefined ? [] : ['-u', shellQuote(user.name)]),
    ...(ca === undefined ? [] : ['--cacert', shellQuote(ca)]),
  ].join(' ');
  const readCommand = `  ${curl} ${shellQuote(`${formatUrl(clientAddressOf(second))}/kv/greeting`)}`;
  return [
    '',
    'Try:',
    `  ${curl} -X PUT --data-binary hello ${shellQuote(`${formatUrl(clientAddressOf(first))}/kv/greeting`)}`,
    readCommand,
    '',
    'Reads and writes continue without one of the nodes:',
    `  ${formatCommandLine('kill', last.id, ...cliArgs)}`,
    readCommand,
    `  ${formatCommandLine('start', last.id, ...cliArgs)}`,
    '',
    `Watch the cluster in a browser: ${formatUrl(clientAddressOf(first))}`,
    '',
    'Stop all nodes, keeping their data:',
    `  ${formatCommandLine('down', ...cliArgs)}`,
  ];
}
