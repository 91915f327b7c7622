/** `mini-dynamo health`: checks the health of every node. Exit code 1 if a node is unhealthy. */

import { chooseNodes, inspectCommand, type InspectOptions } from '../options/inspect-command.ts';
import type { Address } from '../../program/address.ts';
import { readNodeAddress } from '../../server/node-address.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { withExamples } from '../options/command-options.ts';
import { checkHealth } from '../../program/api-client/health-check.ts';
import { jsonOption, printJson, printText, type JsonOptions } from '../options/json-option.ts';
import { formatTable } from '../../program/terminal.ts';

export const healthCommand = withExamples(
  inspectCommand('health')
    .description('check the health of every node; exit code 1 if any is unhealthy')
    .argument('[ids...]', 'only these nodes')
    .option(
      '--in <folder>',
      'check only the node that uses this data folder; its address is detected automatically',
    )
    .addOption(jsonOption())
    .action(health),
  [
    ['health', ''],
    ['health n2', ''],
    ['health --in /var/lib/mini-dynamo', 'a local health check, run on the same host as the node'],
  ],
);

async function health(
  ids: readonly string[],
  options: InspectOptions & JsonOptions & { readonly in?: string },
): Promise<void> {
  const nodes = await chooseNodes(ids, {
    ...options,
    ...(options.in && { addr: requireNodeAddress(options.in) }),
  });
  const results = await Promise.all(
    nodes.map(async (node) => ({
      name: node.name,
      result: await checkHealth(node.address),
    })),
  );
  printText(
    options,
    formatTable(
      results.map(({ name, result }) => {
        if (result.kind === 'ok') return [name, 'ok'];
        return [name, result.kind === 'failed' ? result.message : `not responding: ${result.message}`];
      }),
    ),
  );
  printJson(options, {
    nodes: results.map(({ name, result }) => ({
      id: name,
      healthy: result.kind === 'ok',
      responding: result.kind !== 'no-reply',
      code: (result.kind === 'failed' ? result.code : undefined) ?? null,
      message: result.kind === 'ok' ? null : result.message,
    })),
  });
  const unhealthy = results.filter(({ result }) => result.kind !== 'ok');
  if (unhealthy.length > 0)
    throw new CommandFailure(`${unhealthy.length} of ${results.length} nodes failed the health check`);
}

function requireNodeAddress(folder: string): Address {
  const address = readNodeAddress(folder);
  if (address === undefined) throw new CommandFailure(`No running node uses the data folder ${folder}.`);
  return address;
}
