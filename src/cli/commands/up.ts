/** `mini-dynamo up`: starts all nodes of `nodes.json` in the background and prints commands to try. */

import {
  bringUp,
  defaultStartWaitMs,
  waitUntilConnected,
  waitUntilGrouped,
  waitUntilReady,
} from '../../server/local-cluster/bring-up.ts';
import { urlOf } from '../../program/address.ts';
import { addressesOf, clientAddressOf, startedNodes } from '../../config/cluster-settings.ts';
import { withLogin } from '../../program/api-client/login.ts';
import { LoginFailure } from '../../program/api-client/reply-fields.ts';
import { clusterCommand, waitOption, withExamples } from '../options/command-options.ts';
import {
  openLocalCluster,
  processOf,
  type ClusterLocation,
  type LocalCluster,
} from '../../server/local-cluster/local-cluster.ts';
import { printedCommand, quoted } from '../../program/printed-command.ts';
import { formatTable, remark, say } from '../../program/terminal.ts';

interface UpOptions extends ClusterLocation {
  readonly wait: number;
}

export const upCommand = withExamples(
  withLogin(clusterCommand('up'))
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
  cluster.settings.warnings.forEach(remark);
  if (cluster.difference !== undefined) remark(cluster.difference);
  const nodes = startedNodes(cluster.settings);
  const { started, alreadyRunning } = await bringUp(cluster, nodes, options.wait);
  await waitUntilReady(cluster.settings.nodes, options.wait);
  // The read and write quorums are already met, so a missing connection between nodes is only a warning.
  const amiss = await waitUntilConnected(cluster.settings.nodes, options.wait).catch((error: unknown) => {
    if (!(error instanceof LoginFailure)) throw error;
    remark(`Could not check whether the nodes see each other. ${error.message}`);
    return [];
  });
  amiss.forEach(remark);
  if (amiss.length > 0) remark(`Read their logs: ${printedCommand('logs', ...cluster.options)}`);
  const [first] = nodes;
  if (first !== undefined && amiss.length === 0) await waitUntilGrouped(cluster.settings, first);
  if (started.length === 0) say(`All ${alreadyRunning.length} nodes are already running.`);
  say(await runningTable(cluster));
  whatToTry(cluster).forEach(say);
}

async function runningTable(cluster: LocalCluster): Promise<string> {
  const rows = await Promise.all(
    cluster.settings.nodes.map(async (node) => {
      const running = await processOf(cluster, node);
      return [node.id, addressesOf(node), String(running?.pid ?? '-'), 'ready'];
    }),
  );
  return formatTable([['NODE', 'ADDRESS', 'PID', 'STATE'], ...rows]);
}

function whatToTry(cluster: LocalCluster): readonly string[] {
  const nodes = startedNodes(cluster.settings);
  const [first, second = first] = nodes;
  if (first === undefined || second === undefined) return [];
  const last = nodes.at(-1) ?? first;
  const { options } = cluster;
  const { entries = [] } = cluster.settings.users ?? {};
  const user = entries.find(({ isAdmin }) => isAdmin) ?? entries[0];
  const { ca } = clientAddressOf(first).tls ?? {};
  const curl = [
    'curl -i',
    ...(user === undefined ? [] : ['-u', quoted(user.name)]),
    ...(ca === undefined ? [] : ['--cacert', quoted(ca)]),
  ].join(' ');
  const read = `  ${curl} ${quoted(`${urlOf(clientAddressOf(second))}/kv/greeting`)}`;
  return [
    '',
    'Try:',
    `  ${curl} -X PUT --data-binary hello ${quoted(`${urlOf(clientAddressOf(first))}/kv/greeting`)}`,
    read,
    '',
    'Reads and writes continue without one of the nodes:',
    `  ${printedCommand('kill', last.id, ...options)}`,
    read,
    `  ${printedCommand('start', last.id, ...options)}`,
    '',
    `Watch the cluster in a browser: ${urlOf(clientAddressOf(first))}`,
    '',
    'Stop all nodes, keeping their data:',
    `  ${printedCommand('down', ...options)}`,
  ];
}
