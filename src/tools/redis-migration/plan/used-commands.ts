/** Finds the commands in a Redis server's `INFO commandstats` that a cluster would refuse. */

import { commands } from '../../../frontends/redis/command/command-table.ts';
import { listSubcommands } from '../../../frontends/redis/command/subcommands.ts';

export interface UsedCommand {
  /** The name in upper case. Since Redis 7, it includes the subcommand. */
  readonly command: string;
  readonly calls: number;
}

export interface RefusedCommands {
  readonly unsupported: readonly UsedCommand[];
  /** Flushes need a setting and a permission. */
  readonly flushes: readonly UsedCommand[];
}

/** Replicas and `follow` send these, so they say nothing about the application. */
const replicationCommands = new Set(['PSYNC', 'SYNC', 'REPLCONF']);

/** Lists the refused commands, the most frequent first. */
export function findRefusedCommands(commandStats: string): RefusedCommands {
  const used = Array.from(
    commandStats.matchAll(/^cmdstat_([!-~]+?):calls=(\d+)/gm),
    ([, name = '', calls]) => ({
      command: name.replace('|', ' ').toUpperCase(),
      calls: Number(calls),
    }),
  )
    .filter(({ command, calls }) => calls > 0 && !replicationCommands.has(command))
    .toSorted((left, right) => right.calls - left.calls);
  return {
    unsupported: used.filter(({ command }) => !isSupported(command)),
    flushes: used.filter(({ command }) => command === 'FLUSHDB' || command === 'FLUSHALL'),
  };
}

function isSupported(fullName: string): boolean {
  // The syntax of `CLUSTER` omits this former name.
  const [name, subcommand] = fullName.replace('CLUSTER SLAVES', 'CLUSTER REPLICAS').toLowerCase().split(' ');
  const command = commands.find((candidate) => candidate.name === name);
  if (command === undefined) return false;
  return subcommand === undefined || listSubcommands(`${name} ${command.syntax}`).includes(subcommand);
}
