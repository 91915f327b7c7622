/** Lines that keep a node that was dropped from the nodes file from losing or erasing writes on its return. */

import type { Mutation } from './mutation.ts';

const guard = 'src/replica/peers/identity/dropped-node-guard.ts';
const check = 'src/replica/peers/identity/unmergeable-writes.ts';
const list = 'src/core/ring/dropped-nodes.ts';
const tests = ['src/replica/peers/identity/dropped-node-guard.test.ts'];

export const droppedNodeMutations: readonly Mutation[] = [
  {
    name: 'dropped-checks-own-disk',
    guarantee: 'a dropped node checks its disk before it connects',
    file: guard,
    find: "if (id === config.id) return status === 'dropped';",
    replace: 'if (id === config.id) return false;',
    tests,
  },
  {
    name: 'dropped-checks-relays',
    guarantee: 'a new node does not pass on the atomic updates of the dropped side',
    file: guard,
    find: 'return known !== undefined && !isMarkedRemoved &&',
    replace: 'return known !== undefined && isMarkedRemoved && false &&',
    tests,
  },
  {
    name: 'dropped-checks-late-relays',
    guarantee: 'a node with data of the dropped side is checked even after that side is back',
    file: guard,
    find: 'known.incarnation < backAs',
    replace: 'known.incarnation < 0 * backAs',
    tests,
  },
  {
    name: 'dropped-list-is-passed-on',
    guarantee: 'a node that joins later keeps the dropped nodes apart too',
    file: guard,
    find: 'this.#update(mergeDroppedNodes({ known: this.#entries, reported }));',
    replace: '',
    tests,
  },
  {
    name: 'dropped-check-is-repeated',
    guarantee: 'a check holds across a restart only once a remaining member has seen the node',
    file: guard,
    find: 'if (isUnchanged || isAway(config.id, entries)) return;',
    replace: 'if (isUnchanged) return;',
    tests,
  },
  {
    name: 'dropped-gives-up-authority',
    guarantee: 'a node that has missed writes is authoritative for nothing',
    file: guard,
    find: 'await clusterFile.update((state) => ({ ...state, vouched: new Set() }));',
    replace: '',
    tests,
  },
  {
    name: 'dropped-discards-stale-versions',
    guarantee: 'an old disk resurrects no deleted key',
    file: guard,
    find: 'await discardStaleVersions(this.#options, stalePartitions, side);',
    replace: '',
    tests,
  },
  {
    name: 'dropped-keeps-last-copies',
    guarantee: 'an old disk discards nothing that a lost disk may have held too',
    file: check,
    find: 'if (sourceIds.length === 0 && !side.isIntact) return undefined;',
    replace: '',
    tests,
  },
  {
    name: 'dropped-keeps-hints',
    guarantee: 'a write that exists only as hints keeps its nodes apart',
    file: check,
    find: 'if (store.oldestHints().some(isHintAtRisk)) return undefined;',
    replace: '',
    tests,
  },
  {
    name: 'dropped-former-write-quorum',
    guarantee: 'the write quorum from before the edit decides whether the only copies were dropped',
    file: guard,
    find: 'state.w ?? config.quorum.w',
    replace: 'config.quorum.w',
    tests,
  },
  {
    name: 'dropped-edits-add-up',
    guarantee: 'two edits in quick succession count as one',
    file: list,
    find: '[...dropped, ...earlier]',
    replace: 'dropped',
    tests,
  },
  {
    name: 'dropped-undone-edit-returns',
    guarantee: 'nodes of an undone edit are guarded if they are dropped again',
    file: list,
    find: '[...edit.dropped, ...undone]',
    replace: 'edit.dropped',
    tests,
  },
  {
    name: 'dropped-holds-floor',
    guarantee: 'an edit that is soon undone keeps no node apart',
    file: 'src/replica/floor/floor-advancer.ts',
    find: 'options.lineage?.droppedNodes.floorHoldMs ?? 0',
    replace: '0',
    tests,
  },
  {
    name: 'dropped-needs-former-replica',
    guarantee: 'an old disk discards nothing of a partition that no remaining member had',
    file: check,
    find: 'wasReplicated ? store.partitionFloor(partition) : 0',
    replace: 'store.partitionFloor(partition)',
    tests,
  },
  {
    name: 'dropped-each-other',
    guarantee: 'a node that has run alone keeps its writes if the others have dropped it too',
    file: check,
    find: 'ownFloorAtDropMs = Infinity, reports } = side;',
    replace: 'reports } = side, ownFloorAtDropMs = Infinity;',
    tests,
  },
  {
    name: 'dropped-updated-partitions',
    guarantee: 'atomic updates on both sides keep them apart while the floor stands still',
    file: check,
    find: 'updated === undefined || has(updated)',
    replace: 'updated === undefined',
    tests,
  },
];
