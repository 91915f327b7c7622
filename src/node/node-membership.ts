/** Wires up a node's part in changing the cluster record: its Paxos instance, and the operators' requests that propose changes. */

import { StoreError } from '../core/errors.ts';
import type { NodeConfig, NodeId } from '../core/config.ts';
import type { StoredData } from '../core/cluster/region-link.ts';
import type { KeyValueApi } from './requests/api/client-api.ts';
import type { NodeOptions } from './node-options.ts';
import type { PeerLiveness } from './peer-liveness.ts';
import { listDeletedKeys } from './regions/deleted-keys.ts';
import { createHintGuard } from './regions/failover-hints.ts';
import { HomeMoves } from './regions/home-moves.ts';
import type { NodeServices, EpochState } from './epoch-state.ts';
import { MembersService } from './operator/members-service.ts';
import { Membership, type MembershipOptions } from './members/membership.ts';

interface MembershipDependencies extends Pick<MembershipOptions, 'switchTo'> {
  readonly config: NodeConfig;
  readonly services: NodeServices;
  readonly liveness: PeerLiveness;
  readonly epochState: () => EpochState;
  readonly scan: KeyValueApi['scan'];
}

export function createMembership(
  options: NodeOptions,
  { config, services, liveness, epochState, switchTo, scan }: MembershipDependencies,
): { readonly membership: Membership; readonly service: MembersService } {
  const { identity, random, softwareVersion, store } = options;
  const { clock, nodeClock, observer, health, regions } = services;
  const { isUp, statusOf, commonLevel } = liveness;
  const peerQueries = { isUp, statusOf, commonLevel };
  const homeMoves = new HomeMoves({ ...peerQueries, config, regionPeers: regions, nodeClock });
  const membership = new Membership({
    ...peerQueries,
    config,
    groups: options.config.groups,
    isNew: (node) => liveness.seesClusterAsNew(node),
    ...options.members,
    clock,
    random,
    observer,
    softwareVersion,
    voter: {
      id: config.id,
      incarnation: identity.incarnation,
      disk: identity.self.log.generation,
      isFirstDisk: identity.self.log.since === 0,
    },
    rpc: () => epochState().nodeContext.rpc,
    switchTo,
    findRegionEdit: (record) => homeMoves.findAutoEdit(record),
    resetFloors: async () => {
      // A purged tombstone that came back would delete its key in the other region. The empty raise waits for a purge in progress.
      await store.raiseFloors([]);
      if (store.status().collectedBytes > 0) await store.compactNow();
      if (store.status().collectedBytes > 0) {
        const message = `the log of ${config.id} holds purged tombstones that compaction cannot remove, so it cannot join a region: start it on an empty data directory`;
        throw new StoreError('NOT_READY', message);
      }
      await store.resetFloors();
    },
  });
  const actorOf = (id: NodeId): string =>
    id === config.id ? identity.actor : `${id}.${options.members.diskIdOf(id)}`;
  const storedData = (): StoredData => ({
    hasKeys: store.status().keys > 0,
    // The store still knows the actors of the tombstones that it has purged.
    hasNewWrites:
      store.status().keys > 0 && membership.record.members.some(({ id }) => store.knowsActor(actorOf(id))),
    isAuthoritative: membership.record.owners.some((_, partition) =>
      epochState().authority.isAuthoritative(partition),
    ),
  });
  const service = new MembersService({
    ...peerQueries,
    config,
    membership,
    softwareVersion,
    silentMs: (node) => health.silentMs(node, clock.monotonicNow()),
    lastTimestampMs: () => nodeClock.advertisedTimestamp.wallMs,
    createHintGuard: () =>
      createHintGuard({ nodeContext: epochState().nodeContext, store, regions }, membership.record),
    regions: {
      peers: regions,
      scan: (from) => scan({ from, limit: 1 }),
      storedData,
      listDeletedKeys: (after) => listDeletedKeys(store, clock.wallNow(), after),
    },
  });
  return { membership, service };
}
