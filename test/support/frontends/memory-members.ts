/** A fake membership API backed only by an in-memory cluster record. Every membership change is committed immediately. */

import assert from 'node:assert/strict';
import type { NodeId } from '../../../src/core/config.ts';
import { latestLevel } from '../../../src/core/cluster/cluster-level.ts';
import {
  applyPlan,
  cancelPlan,
  createInitialRecord,
  addMembers,
  countOwnedPartitions,
  planRebalance,
  raiseLevel,
  stageChanges,
  removeLostMembers,
  withHomes,
  withRegions,
  withSettings,
  type ClusterRecord,
} from '../../../src/core/cluster/cluster-record.ts';
import type { MembersApi } from '../../../src/node/operator/members-api.ts';
import { listRegionNodes } from '../../../src/node/regions/region-peers.ts';

const noHome = (): never => assert.fail('there is no other region');
const quorum = { n: 3, r: 2, w: 2 };
const rules = { quorum, quorumMode: 'strict' } as const;

export function memoryMembers(ids: readonly string[]): MembersApi {
  const members = ids.map((id, index) => ({
    id: id as NodeId,
    weight: 1,
    zone: '',
    address: `127.0.0.1:${9_001 + index}`,
    clients: `127.0.0.1:${9_001 + index}`,
  }));
  let record = createInitialRecord(members, { partitions: 16, replicas: quorum.n });
  const change = (edit: (record: ClusterRecord) => ClusterRecord): Promise<ClusterRecord> =>
    new Promise((resolve) => resolve((record = edit(record))));
  return {
    get record() {
      return record;
    },
    regions: {
      get regions() {
        return record.regions;
      },
      home: {
        hasRemoteHomes: false,
        defaultRemoteHome: undefined,
        remoteHomeOf: () => undefined,
        send: noHome,
        serve: () => {},
      },
      offer: () => ({
        founding: record.founding,
        version: record.version,
        level: record.level,
        partitions: record.owners.length,
        quorum,
        nodes: listRegionNodes(record),
        settings: { siblings: [], groups: [], wholeGroups: [], ...record.settings },
      }),
      listUnknownNodes: () => [],
      storedData: () => ({ hasKeys: false, hasNewWrites: false, isAuthoritative: true }),
      listDeletedKeys: () => Promise.resolve({ keys: [], next: undefined }),
      status: () =>
        (record.regions?.others ?? []).map((region) => ({
          ...region,
          up: region.nodes.map(({ id }) => id),
          silentMs: 0,
          problem: '',
          isAuthoritative: true,
          lag: { ms: 2_000, partitions: 0 },
          localLag: { ms: 61_000, partitions: 3 },
          clockAheadMs: 0,
        })),
      connect: ({ here, home, other: { name, founding, nodes }, isEmpty }) =>
        change((current) => {
          const others = [{ name, founding, nodes }];
          return withRegions(current, { here, home, ...(isEmpty ? { beganEmpty: true } : {}), others });
        }),
      moveKeys: (homes) =>
        change((current) =>
          withHomes(
            current,
            [...homes].map(([prefix, home]) => ({
              prefix,
              home,
              from: 'eu',
              state: 'open',
              sinceMs: 0,
              term: 1,
            })),
          ),
        ),
      remove: () => change((current) => withRegions(current, undefined)),
    },
    softwareVersion: '0.2.0',
    status: () =>
      Promise.resolve(
        record.members.map((member) => ({
          member,
          partitionCount: countOwnedPartitions(record.owners, member.id),
          isUp: true,
          silentMs: 0,
          reachableBy: [],
          partitionsToFetch: 0,
          softwareVersion: '0.2.0',
          maxLevel: latestLevel,
        })),
      ),
    removed: () => [],
    plan: () => planRebalance(record, rules),
    join: (joining) => change((current) => addMembers(current, joining)),
    wish: (wishes) => change((current) => stageChanges(current, wishes, quorum)),
    apply: (options) => change((current) => applyPlan(current, rules, options)),
    cancel: () => change(cancelPlan),
    get settings() {
      return { siblings: [], groups: [], wholeGroups: [], ...record.settings };
    },
    set: (settings) => change((current) => withSettings(current, settings)),
    upgrade: () => change((current) => raiseLevel(current, { level: latestLevel, n: quorum.n })),
    forceRemove: (lost) => change((current) => removeLostMembers(current, lost, quorum.n)),
  };
}
