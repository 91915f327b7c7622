/** Formats the commands that `status` advises. Each gets those options of `status` that it accepts, so that it can be pasted as it is. */

import { formatCommandLine, shellQuote } from '../../program/command-line.ts';
import { locateDevNode, type DevCluster } from '../dev/dev-registry.ts';
import { formatClusterCommand } from '../options/client-command.ts';
import type { InspectOptions } from '../options/inspect-command.ts';

const adminCommands = new Set(['cancel', 'remove', 'repair', 'settings', 'why']);

/**
 * `args` begins with the name of the command. Of `--user`, only the name is repeated; the command then asks for the password. A user who
 * may not run the command is replaced by a placeholder.
 */
export function formatAdvisedCommand(
  { user, isAdmin = true, ...options }: InspectOptions & { readonly isAdmin?: boolean | undefined },
  ...args: readonly string[]
): string {
  const [name = '', key = ''] = args;
  const userName = !isAdmin && adminCommands.has(name) ? '<admin>' : user?.replace(/:[^]*/, '');
  const login = userName === undefined || name === 'logs' ? [] : ['--user', userName];
  if (name !== 'why') return formatClusterCommand(options, ...args, ...login);
  const { dataDir: _, ...target } = options;
  return key.startsWith('-')
    ? `${formatClusterCommand(target, name, ...login)} -- ${shellQuote(key)}`
    : formatClusterCommand(target, ...args, ...login);
}

/** The same for the cluster of `dev`. `start` and `logs` find it without options, and `up` would start another cluster. */
export function formatAdvisedDevCommand(dev: DevCluster, ...args: readonly string[]): string {
  const [name] = args;
  if (name === 'up') return formatCommandLine('start', ...dev.nodes.map(({ id }) => id));
  if (name === 'start' || name === 'logs') return formatCommandLine(...args);
  return formatAdvisedCommand({ config: locateDevNode(dev).config }, ...args);
}
