/** `mini-dynamo regions`: other clusters that hold the same keys, far away. */

import { levelFor } from '../../core/ring/cluster-level.ts';
import type { Address } from '../address.ts';
import { formatAddress } from '../address.ts';
import { pageOf } from '../asking/ask.ts';
import { regionsTable } from '../asking/regions-text.ts';
import { AnyMember } from '../cluster/any-member.ts';
import { waitUntil } from '../cluster/wait-until.ts';
import { UsageFailure } from '../command-failure.ts';
import { sameCluster } from '../options/client-command.ts';
import { parseNodeAddress, withExamples } from '../options/command-options.ts';
import { findMember, inspectCommand, type InspectOptions } from '../options/inspect-command.ts';
import { say } from '../terminal.ts';

/**
 * The nodes of a new cluster need some seconds to find each other, and to take its first keys into their groups. A
 * cluster that needs longer says why.
 */
const settleMsMax = 30_000;

export const regionsCommand = withExamples(
  inspectCommand('regions')
    .description('other clusters that hold the same keys, far away: how far each is behind')
    // All three have the options that name a node.
    .enablePositionalOptions()
    .action(show)
    .addCommand(
      inspectCommand('add')
        .description('let another cluster follow this one; it must be empty, and gets filled')
        .argument('<name>', 'the name of that region from now on')
        .argument('<host:port>', 'one of its nodes', parseNodeAddress)
        .option('--here <name>', 'the name of this region, if it has none yet')
        .action(add),
    )
    .addCommand(
      inspectCommand('remove')
        .description('give up another region: its nodes end, and this one takes the writes itself')
        .argument('<name>', 'the region')
        .option('--accept-loss', 'also if that takes the writes, and this one may lack the last of them')
        .action(remove),
    ),
  [
    ['regions', ''],
    ['regions add us 10.2.0.1:9001 --here eu', 'this cluster is "eu" from now on, and "us" follows it'],
    ['regions remove us', ''],
    ['regions remove eu --accept-loss --addr 10.2.0.1:9001', '"eu" is lost: "us" takes the writes'],
  ],
);

async function show(options: InspectOptions): Promise<void> {
  const member = await findMember(options);
  const { nodes } = await member.cluster();
  const pages = await Promise.all(nodes.map(({ address }) => pageOf(address, 'GET /cluster/regions')));
  say(regionsTable(pages.filter((page) => page !== undefined)));
}

interface AddOptions extends InspectOptions {
  readonly here?: string;
}

async function add(name: string, address: Address, { here, ...options }: AddOptions): Promise<void> {
  const member = await findMember(options);
  const there = new AnyMember([address], { nodes: [], tls: undefined });
  await waitUntil(async () => (await isSettled(member)) && (await isSettled(there)), {
    boundMs: settleMsMax,
    everyMs: 200,
  });
  // Ask only now, since the offers of the regions change until they have settled.
  const [ours, theirs] = [await member.ask('GET /cluster/regions'), await there.ask('GET /cluster/regions')];
  const home = here ?? ours.here;
  if (home === null) throw new UsageFailure('Give this region a name too: --here <name>.');
  const other = { name: home, ...ours.offer };
  // The empty one first: it takes no more writes, and waits for the other.
  await there.ask('POST /cluster/regions', { here: name, home, is_empty: true, other });
  const follower = { name, ...theirs.offer };
  await member.ask('POST /cluster/regions', { here: home, home, is_empty: false, other: follower });
  say(
    `${name} (${formatAddress(address)}) follows ${home}, and gets filled: ${sameCluster(options, 'regions')}`,
  );
}

/** Whether all nodes are up and hold their partitions, and the cluster has its id. */
async function isSettled(member: AnyMember): Promise<boolean> {
  const { page } = await member.cluster();
  const areWhole = page.members.every(({ up, to_fetch: toFetch }) => up && toFetch === 0);
  const awaitsId = page.cluster_id === null && page.level >= levelFor.clusterIds;
  return areWhole && !awaitsId && !page.changing && page.groups_taking_in.length === 0;
}

interface RemoveOptions extends InspectOptions {
  readonly acceptLoss?: boolean;
}

async function remove(name: string, { acceptLoss, ...options }: RemoveOptions): Promise<void> {
  const member = await findMember(options);
  await member.ask('POST /cluster/regions/remove', { name, accept_loss: acceptLoss === true });
  say(
    `This cluster goes on without ${name}, and takes all writes itself. Nodes of ${name} end once they hear of that.`,
  );
}
