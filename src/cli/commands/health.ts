/** `mini-dynamo health`: checks the health of every node. Exit code 1 if a node is unhealthy. */

import { chooseNodes, inspectCommand, type InspectOptions } from '../options/inspect-command.ts';
import type { Address } from '../../program/address.ts';
import { addressOfNodeIn } from '../../server/own-address.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { withExamples } from '../options/command-options.ts';
import { healthOf } from '../../program/api-client/health-check.ts';
import { formatTable, say } from '../../program/terminal.ts';

export const healthCommand = withExamples(
  inspectCommand('health')
    .description('check the health of every node; exit code 1 if any is unhealthy')
    .argument('[ids...]', 'only these nodes')
    .option(
      '--in <folder>',
      'check only the node that uses this data folder; its address is detected automatically',
    )
    .action(health),
  [
    ['health', ''],
    ['health n2', ''],
    ['health --in /var/lib/mini-dynamo', 'a local health check, run on the same host as the node'],
  ],
);

async function health(
  ids: readonly string[],
  options: InspectOptions & { readonly in?: string },
): Promise<void> {
  const nodes = await chooseNodes(ids, { ...options, ...(options.in && { addr: nodeIn(options.in) }) });
  const answers = await Promise.all(
    nodes.map(async (node) => ({
      name: node.name,
      answer: await healthOf(node.address),
    })),
  );
  say(
    formatTable(
      answers.map(({ name, answer }) => {
        if (answer.kind === 'yes') return [name, 'ok'];
        return [name, answer.kind === 'no' ? answer.message : `not responding: ${answer.message}`];
      }),
    ),
  );
  const unwell = answers.filter(({ answer }) => answer.kind !== 'yes');
  if (unwell.length > 0)
    throw new CommandFailure(`${unwell.length} of ${answers.length} nodes failed the health check`);
}

function nodeIn(folder: string): Address {
  const address = addressOfNodeIn(folder);
  if (address === undefined) throw new CommandFailure(`No running node uses the data folder ${folder}.`);
  return address;
}
