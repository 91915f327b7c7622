/**
 * Lists the top-level key prefixes ("branches", such as `user:`) in the cluster, with their key counts (core/keys/key-branch.ts). The live
 * members report the prefixes from their in-memory indexes, so nothing is read from disk. The counts are estimates: the members' counts are
 * added up and divided by the expected number of copies of a key.
 */

import type { NodeId } from '../../core/config.ts';
import type { BranchList } from '../../core/keys/key-branch.ts';
import { keyBytes, keyToString } from '../../core/record/key-bytes.ts';
import type { Store } from '../../storage/store.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { gatherReplies } from '../quorum/hedged-calls.ts';

/** Collects the key prefixes from the live members, without waiting for a slow one that is not needed. Never rejects. */
export async function coordinateBranches(
  nodeContext: NodeContext,
  store: Pick<Store, 'branches'>,
): Promise<BranchList> {
  const { config, rpc, clock, isUp } = nodeContext;
  const { id: selfId, members, quorum, timing } = config;
  const request = {
    kind: 'list-branches',
    timeoutMs: timing.requestTimeoutMs,
    atMs: Math.floor(clock.wallNow()),
  } as const;
  const peers = members.filter(({ id }) => id !== selfId && isUp(id));
  // An acknowledged write is on W members, so no key is missed if fewer than W members failed to reply.
  const isEnough = (peerReplies: ReadonlyMap<NodeId, BranchList>): boolean =>
    members.length - 1 - peerReplies.size < quorum.w;
  const replies = await gatherReplies<BranchList>(nodeContext, {
    nodeIds: peers.map(({ id }) => id),
    ask: async (id) => {
      const reply = await rpc.callOne(id, request, request.timeoutMs);
      return reply.kind === 'branches' ? reply : undefined;
    },
    isEnough,
  });
  const lists = [store.branches(request.atMs), ...replies.values()];
  const copiesPerKey = (Math.min(quorum.n, members.length) * lists.length) / members.length;
  const { branches, isComplete } = mergeBranches(lists);
  return {
    branches: branches.map(({ name, keys }) => ({
      name,
      keys: Math.max(1, Math.round(keys / copiesPerKey)),
    })),
    isComplete: isComplete && isEnough(replies),
  };
}

/** Merges prefix lists, adding up the key counts of each prefix. */
export function mergeBranches(lists: readonly BranchList[]): BranchList {
  const totals = new Map<string, { readonly name: Uint8Array; keys: number }>();
  for (const { name, keys } of lists.flatMap(({ branches }) => branches)) {
    const prefix = keyToString(keyBytes(name));
    const total = totals.get(prefix);
    if (total === undefined) totals.set(prefix, { name, keys });
    else total.keys += keys;
  }
  return { branches: [...totals.values()], isComplete: lists.every(({ isComplete }) => isComplete) };
}
