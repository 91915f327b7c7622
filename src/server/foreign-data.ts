/**
 * Checks that the data in a folder belongs to the node that is about to start there. Changes nothing.
 *
 * The node repeats the check, under its lock. The early check matters if the nodes file is wrong: the nodes that have no data yet would
 * still start, and bootstrap a separate cluster.
 */

import { FileDisk } from '../platform/disk/file-disk.ts';
import { foreignOwnerOf } from '../replica/peers/node-identity.ts';
import { loadNodeState } from '../storage/node-files/node-state.ts';

/** A sentence that names the folder and its real owner; undefined when the node may start. */
export async function foreignDataProblem(
  dataDirectory: string,
  config: Parameters<typeof foreignOwnerOf>[1],
): Promise<string | undefined> {
  // The node itself reports unreadable data, which stops only that node.
  const state = await loadNodeState(new FileDisk({ root: dataDirectory })).catch(() => undefined);
  const owner = state === undefined ? undefined : foreignOwnerOf(state, config);
  return owner === undefined ? undefined : `${dataDirectory} belongs to ${owner}`;
}
