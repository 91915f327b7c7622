/**
 * Chooses the default nodes file: `./nodes.json`, or else the one in the package, a cluster of three on this
 * machine, so that the first command works in an empty folder.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';

import type { ClusterSettings } from './cluster-settings.ts';

export const defaultConfigPath = 'nodes.json';
/** The default parent folder for the data of the nodes on this machine. */
export const defaultDataRoot = 'data';

/** The path of the nodes file for a value of `--config`. */
export function nodesFilePath(config: string): string {
  if (config !== defaultConfigPath || existsSync(config)) return config;
  const packaged = join(import.meta.dirname, '..', '..', defaultConfigPath);
  return existsSync(packaged) ? packaged : config;
}

/**
 * Reads the nodes file for a value of `--config`; throws `CONFIG_INVALID`. The result has the present members, as recorded in the
 * data folders of this machine. For a non-default file, `dataRoot` must say where these folders are.
 */
export async function readNodesFileOrDefault(config: string, dataRoot?: string): Promise<ClusterSettings> {
  // Loaded late: commands with an address need no file and should not wait for its schema.
  const { readNodesFile } = await import('./nodes-file.ts');
  const file = await readNodesFile(nodesFilePath(config));
  const root = dataRoot ?? (config === defaultConfigPath ? defaultDataRoot : undefined);
  if (root === undefined) return file;
  const { localMembers } = await import('./local-members.ts');
  const { nodes } = await localMembers(file, root);
  return nodes.length === 0 ? file : { ...file, nodes };
}
