/**
 * Serves operators' requests about regions: status, connecting and removing regions, and moving keys between them.
 *
 * When two clusters are connected as regions, each changes its cluster record once. One of the two must be empty.
 * That cluster changes its record first, and then waits for the other cluster's data. Replication starts once both cluster records have
 * changed.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import { formatDuration } from '../../core/text/format-duration.ts';
import { badRequest, StoreError } from '../../core/errors.ts';
import {
  knownRegions,
  withHomes,
  withoutRegions,
  withRegions,
  type ClusterRecord,
} from '../../core/cluster/cluster-record.ts';
import {
  anyRegion,
  describeUnreplicatedKeys,
  startTransfers,
  finishReconciliation,
  isHomeOfAnyKey,
  pickFailoverFields,
  mergeHomeEntries,
  forceFailover,
  withoutRegion,
} from '../../core/cluster/home-transfer.ts';
import {
  findLinkProblem,
  regionsMax,
  type RegionOffer,
  type Regions,
  type PrefixHome,
} from '../../core/cluster/regions.ts';
import type { StoredData } from '../../core/cluster/region-link.ts';
import { isRaisingN } from '../../core/cluster/replication-factor.ts';
import type { NodeStatus } from '../../protocol/messages.ts';
import type { ScanCursor } from '../../storage/store.ts';
import type { Membership } from '../members/membership.ts';
import type { MembersApi } from './members-api.ts';
import type { ScanOutcome, ScanPosition } from '../requests/api/request-outcomes.ts';
import { computeTimestampBound, type HintGuard } from '../regions/failover-hints.ts';
import type { HomeApi } from '../regions/home-forwarder.ts';
import { regionIdField, listRegionNodes, type RegionPeers } from '../regions/region-peers.ts';
import { combineLag } from '../regions/region-lag.ts';
import { regionLimits } from '../base/region-limits.ts';
import type { RegionReport, ConnectRegionRequest, RegionsApi, RegionStatus } from '../regions/regions-api.ts';

export interface RegionsServiceOptions {
  readonly config: NodeConfig;
  readonly membership: Membership;
  readonly members: Pick<MembersApi, 'settings'>;
  readonly peers: Pick<
    RegionPeers,
    'status' | 'forwarder' | 'wallNow' | 'clockAheadMs' | 'listUnknownNodes' | 'clusterRecords'
  >;
  readonly isUp: (node: NodeId) => boolean;
  readonly statusOf: (node: NodeId) => NodeStatus | undefined;
  readonly scan: (from: ScanPosition) => Promise<ScanOutcome>;
  readonly storedData: () => StoredData;
  readonly listDeletedKeys: RegionsApi['listDeletedKeys'];
  readonly lastTimestampMs: () => number;
  readonly createHintGuard: () => Promise<HintGuard>;
}

export class RegionsService implements RegionsApi {
  readonly #options: RegionsServiceOptions;

  constructor(options: RegionsServiceOptions) {
    this.#options = options;
  }

  get regions(): Regions | undefined {
    return this.#options.membership.record.regions;
  }

  get home(): HomeApi {
    return this.#options.peers.forwarder;
  }

  offer(): RegionOffer {
    const { membership, members, config } = this.#options;
    const { record } = membership;
    return {
      ...(record.id === undefined ? {} : { id: record.id }),
      founding: record.founding,
      version: record.version,
      level: record.level,
      partitions: record.owners.length,
      ...(config.partitioner === 'redis-slots' ? { partitioner: config.partitioner } : {}),
      quorum: config.quorum,
      nodes: listRegionNodes(record),
      settings: members.settings,
    };
  }

  storedData(): StoredData {
    return this.#options.storedData();
  }

  listDeletedKeys(after: ScanCursor | undefined): ReturnType<RegionsApi['listDeletedKeys']> {
    return this.#options.listDeletedKeys(after);
  }

  listUnknownNodes(): readonly NodeId[] {
    return this.#options.peers.listUnknownNodes();
  }

  status(): readonly RegionReport[] {
    const { peers, membership, isUp, statusOf } = this.#options;
    const liveMembers = membership.record.members.map(({ id }) => id).filter(isUp);
    const localLag = combineLag(liveMembers.map(statusOf));
    return peers.status().map((region) => ({ ...region, localLag }));
  }

  async connect({
    here: localName,
    home,
    other: remoteRegion,
    isEmpty,
    acceptLoss = false,
    rebuild = false,
  }: ConnectRegionRequest): Promise<ClusterRecord> {
    const { membership } = this.#options;
    const { name, founding: foundingId, nodes, version: linkedInVersion } = remoteRegion;
    if (localName === name) throw badRequest(`both regions would be named ${name}`);
    if ([localName, name].includes(anyRegion)) throw badRequest(`the region name "${anyRegion}" is reserved`);
    if (home !== localName && home !== name)
      throw badRequest(`unknown home region ${home}: expected ${localName} or ${name}`);
    const isConnected = ({ regions }: ClusterRecord): boolean =>
      regions?.here === localName &&
      regions.home === home &&
      regions.others.some((region) => region.name === name && region.founding === foundingId);
    if (isConnected(membership.record)) {
      if (rebuild) await this.#startRebuild();
      return await membership.change((record) =>
        isConnected(record) ? applyReconnect(record, remoteRegion) : record,
      );
    }
    const problem = findLinkProblem(this.offer(), remoteRegion);
    if (problem !== undefined)
      throw badRequest(`${localName} and ${name} can't be connected as regions: ${problem}`);
    if (isRaisingN(membership.record, this.#options.config.quorum))
      throw badRequest(`n was raised in ${localName}: first apply the plan that adds the copies`);
    this.#assertMembersInSync();
    if (isEmpty && !acceptLoss) await this.#assertEmpty(localName);
    const {
      siblings,
      groups,
      wholeGroups: migratedGroups,
    } = isEmpty ? remoteRegion.settings : this.offer().settings;
    if (groups.some((group) => !migratedGroups.includes(group))) {
      throw new StoreError(
        'BAD_REQUEST',
        'existing keys are still being migrated into their key groups: wait until that has finished',
        {
          retryable: true,
        },
      );
    }
    return await membership.change((record) => {
      if (isConnected(record)) return record;
      const connectedRegions = record.regions?.others ?? [];
      if (connectedRegions.length + 1 >= regionsMax) {
        const names = connectedRegions.map((region) => region.name).join(', ');
        throw badRequest(
          `this region is already connected to ${names}, and the limit is ${regionsMax} regions`,
        );
      }
      const others = [
        ...connectedRegions,
        { name, ...regionIdField(remoteRegion), founding: foundingId, nodes, metAt: linkedInVersion },
      ];
      const { homes, former: formerRegions } = knownRegions(record) ?? {};
      const regions = {
        here: localName,
        home,
        ...(homes === undefined ? {} : { homes }),
        ...(isEmpty ? { beganEmpty: true } : {}),
        others,
        ...(formerRegions === undefined ? {} : { former: formerRegions }),
        ...pickFailoverFields(knownRegions(record)),
      };
      return withRegions(record, regions, { siblings, groups, wholeGroups: migratedGroups });
    });
  }

  /** Nodes react when `beganEmpty` becomes set, so a flag from the first link is cleared before that. */
  async #startRebuild(): Promise<void> {
    for (const isSet of [false, true]) {
      await this.#options.membership.change((record) => {
        if (record.regions === undefined) return record;
        const { beganEmpty = false, ...regions } = record.regions;
        return beganEmpty === isSet
          ? record
          : withRegions(record, { ...regions, ...(isSet && { beganEmpty: true }) });
      });
    }
  }

  async moveKeys(
    targetHomes: ReadonlyMap<string, string>,
    { acceptLoss }: { readonly acceptLoss: boolean } = { acceptLoss: false },
  ): Promise<ClusterRecord> {
    const { membership, members, createHintGuard } = this.#options;
    const guardHints = acceptLoss ? undefined : await createHintGuard();
    return await membership.change((record) => {
      const { regions } = record;
      if (regions === undefined)
        throw badRequest("can't move keys: this cluster is not connected to another region");
      const moves = acceptLoss
        ? this.#planForcedFailover(regions, targetHomes)
        : startTransfers(regions, targetHomes, members.settings.groups);
      if (moves.some(({ home, state }) => state === 'ending' && home !== anyRegion))
        this.#assertHomesReady(moves);
      if (moves.some(({ state }) => state === 'ending')) guardHints?.(record);
      return moves.length === 0 ? record : withHomes(record, mergeHomeEntries(regions.homes, moves));
    });
  }

  #planForcedFailover(
    regions: Regions,
    targetHomes: ReadonlyMap<string, string>,
  ): ReturnType<typeof forceFailover> {
    const reachableRegion = this.#options.peers.status().find(({ up }) => up.length > 0);
    if (reachableRegion !== undefined) {
      const message = `${reachableRegion.name} is reachable: run the command on a node of that region, without --accept-loss, so that no writes are lost. If that fails, stop its nodes before forcing a failover`;
      throw badRequest(message);
    }
    const { membership, isUp, statusOf } = this.#options;
    const unsyncedMember = membership.record.members.find(
      ({ id }) => isUp(id) && statusOf(id)?.isAuthoritative !== true,
    );
    if (unsyncedMember !== undefined) {
      const message = `can't force a failover while ${unsyncedMember.id} is waiting to sync with the other region. Remove that region instead`;
      throw badRequest(message);
    }
    const remoteHome = [...targetHomes.values()].find((home) => home !== regions.here);
    if (remoteHome !== undefined)
      throw badRequest(
        `this node is in region ${regions.here}. To fail over to ${remoteHome}, run the command in ${remoteHome}`,
      );
    return forceFailover(regions, [...targetHomes.keys()], { hadUpToMs: this.#replicatedUpToMs });
  }

  /** The wall-clock time (ms) up to which this region has replicated all of the other region's updates. */
  get #replicatedUpToMs(): number {
    const { lagMsMax, clockOffsetMsMin } = regionLimits;
    const [remoteRegion] = this.status();
    const lagMs =
      (remoteRegion?.localLag?.ms ?? Infinity) +
      lagMsMax +
      clockOffsetMsMin -
      (remoteRegion?.clockAheadMs ?? 0);
    return Math.max(0, Math.floor(this.#options.peers.wallNow - lagMs));
  }

  /** Throws unless each destination region can take over its keys promptly, because keys can't be written while they move. */
  #assertHomesReady(moves: readonly PrefixHome[]): void {
    this.#assertMembersInSync();
    for (const region of this.#options.peers.status()) {
      if (!moves.some(({ home }) => home === region.name)) continue;
      const reason = findMoveBlocker(region);
      if (reason === undefined) continue;
      throw new StoreError(
        'BAD_REQUEST',
        `${region.name} can't take over keys from this region yet: ${reason}`,
        {
          retryable: true,
        },
      );
    }
  }

  async remove({ name, acceptLoss }: Parameters<RegionsApi['remove']>[0]): Promise<ClusterRecord> {
    const { membership, peers, lastTimestampMs } = this.#options;
    return await membership.change((record) => {
      const { regions } = record;
      const isConnected = regions?.others.some((region) => region.name === name) === true;
      if (regions === undefined || !isConnected)
        throw badRequest(`this cluster is not connected to a region named ${name}`);
      if (isHomeOfAnyKey(regions, name) && !acceptLoss) {
        throw badRequest(
          `${name} is the home region of some keys, and ${regions.here} may lack the latest writes to them. To fail over to this region, ` +
            `permanently stop the nodes of ${name}, and accept the loss of those writes with --accept-loss`,
        );
      }
      const unreplicatedKeys = describeUnreplicatedKeys(regions);
      if (unreplicatedKeys !== undefined && !acceptLoss) {
        throw badRequest(
          `${unreplicatedKeys}, so ${regions.here} may lack writes that ${name} has acknowledged. To keep them, stop the clients of ` +
            `${name}, and wait until they are replicated. Then repeat the command with --accept-loss`,
        );
      }
      const endMs = computeTimestampBound(Math.max(lastTimestampMs(), peers.wallNow), peers);
      return withoutRegions(
        record,
        withoutRegion(finishReconciliation(regions, endMs), name, record.version + 1),
      );
    });
  }

  /**
   * Throws unless all members are up and in sync. A member that is down may have keys that no other node has. A member that is still
   * recovering lost writes could cause a deadlock: after the regions have changed, it would wait for the other region, which may itself be
   * waiting for this region.
   */
  #assertMembersInSync(): void {
    const { membership, isUp, statusOf } = this.#options;
    const ids = membership.record.members.map(({ id }) => id);
    const unsyncedIds = ids.filter((id) => !isUp(id) || statusOf(id)?.isAuthoritative !== true);
    if (unsyncedIds.length === 0) return;
    const message = `all nodes must be up and in sync, but these are not: ${unsyncedIds.join(', ')}`;
    throw new StoreError('BAD_REQUEST', message, { retryable: true });
  }

  async #assertEmpty(localName: string): Promise<void> {
    let position: ScanPosition | undefined = { high: 0, low: 0 };
    while (position !== undefined) {
      const page = await this.#options.scan(position);
      if (page.kind === 'unavailable') throw new StoreError(page.code, page.message, { retryable: true });
      if (page.entries.length > 0) {
        throw badRequest(
          `${localName} has keys, or tombstones that are not purged yet, but a new region must be empty: start its nodes on ` +
            'empty data directories',
        );
      }
      position = page.next;
    }
  }
}

/** Updates the cluster record when a known region is reconnected. All of that region's nodes may have been replaced or re-created. */
function applyReconnect(record: ClusterRecord, offer: RegionOffer): ClusterRecord {
  const { founding: foundingId, nodes, version } = offer;
  const { regions } = record;
  const existing = regions?.others.find((region) => region.founding === foundingId);
  if (regions === undefined || existing === undefined) return record;
  const linkedInVersion = Math.min(existing.metAt ?? 0, version);
  const updatedRegion = {
    name: existing.name,
    ...regionIdField(offer),
    founding: foundingId,
    nodes,
    metAt: linkedInVersion,
  };
  const hasSameNodes = JSON.stringify(existing.nodes) === JSON.stringify(nodes);
  if (linkedInVersion === existing.metAt && updatedRegion.id === existing.id && hasSameNodes) return record;
  const others = regions.others.map((region) => (region === existing ? updatedRegion : region));
  return withRegions(record, { ...regions, others });
}

/** The reason why keys can't move to a region within a few seconds; undefined if they can. */
function findMoveBlocker({
  problem,
  isAuthoritative,
  up,
  nodes,
  lag,
  clockAheadMs,
}: RegionStatus): string | undefined {
  const downNodes = nodes.map(({ id }) => id).filter((id) => !up.includes(id));
  if (downNodes.length > 0) return `${downNodes.join(', ')} can't be reached`;
  if (problem !== '') return `replication with it is stopped: ${problem}`;
  if (!isAuthoritative) return 'its nodes are not in sync yet';
  const { ms = 0 } = lag ?? {};
  if (ms < regionLimits.lagMsMax) return undefined;
  if (clockAheadMs < 0) {
    return `its clocks are ${formatDuration(-clockAheadMs, { isRough: true })} behind this region's, and it accepts a write only once its clocks have reached the write's timestamp`;
  }
  return `it is ${ms === Infinity ? 'still in its initial sync' : `${formatDuration(ms, { isRough: true })} behind`}, and the maximum allowed lag is ${formatDuration(regionLimits.lagMsMax, { isRough: true })}`;
}
