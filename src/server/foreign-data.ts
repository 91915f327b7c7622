/**
 * Checks that a data directory belongs to the node that is about to start in it. Modifies nothing.
 *
 * The node repeats the check once it has locked the directory. This earlier check matters if the nodes file is wrong: without it, nodes
 * that have no data yet would still start, and bootstrap a separate cluster.
 */

import { FileDisk } from '../platform/disk/file-disk.ts';
import { foreignOwnerOf } from '../replica/peers/node-identity.ts';
import { loadNodeState } from '../storage/node-files/node-state.ts';

/** Returns an error message that names the directory and its real owner, or undefined if the node may start. */
export async function foreignDataProblem(
  dataDirectory: string,
  config: Parameters<typeof foreignOwnerOf>[1],
): Promise<string | undefined> {
  // Ignore read errors here. The node reports them itself when it starts, so they do not keep other nodes from starting.
  const state = await loadNodeState(new FileDisk({ root: dataDirectory })).catch(() => undefined);
  const owner = state === undefined ? undefined : foreignOwnerOf(state, config);
  return owner === undefined ? undefined : `${dataDirectory} belongs to ${owner}`;
}
