/**
 * Multi-region configuration. Regions are distant clusters that hold the same keys. Each has its own membership, replica placement,
 * consensus and clocks. Its cluster record (the cluster's configuration) lists the nodes of the other regions.
 *
 * Each key has a home region, which orders its updates; the other regions replicate them. At first, one region is the home of all
 * keys. A prefix may move to another home region, or become active-active, so that every region accepts writes to it (prefix-homes.ts).
 *
 * Regions exchange data only while they agree on the settings and home regions of keys. So each request carries a checksum
 * (`exchangeMark`) of the receiving region's cluster record, as the sender knows it. A node replies only if its own record has that
 * checksum.
 */

import type { NodeId, QuorumSettings, SharedSettings } from '../config.ts';
import { crc32 } from '../crc32.ts';

/** A node of another region. */
export interface RegionNode {
  readonly id: NodeId;
  /** `host:port` for peers. */
  readonly address: string;
}

export interface OtherRegion {
  readonly name: string;
  /** The id of the region's cluster; absent until both regions are at a compatibility level that supports cluster ids. */
  readonly id?: string;
  /** See `ClusterRecord.founding`. */
  readonly founding: number;
  /** Its members, including removed ones that may come back. */
  readonly nodes: readonly RegionNode[];
  /** The version of that region's record when it was linked to this region; 0 by default. */
  readonly metAt?: number;
}

/** A region that was removed from the configuration. Its nodes may reconnect, and must then be told about the removal. */
export interface FormerRegion {
  readonly founding: number;
  /** The version of the local cluster record in which that region was removed. */
  readonly since: number;
}

/** A key prefix with its own home region. See prefix-homes.ts for its states. */
export interface PrefixHome {
  readonly prefix: string;
  /** The name of the home region, or `any` for active-active keys. */
  readonly home: string;
  /** The former home region. */
  readonly from: string;
  readonly state: 'ending' | 'stopped' | 'filling' | 'open';
  /** Upper bound (wall ms) on the timestamps of updates started by the former home region; 0 until that region has stopped updating. */
  readonly sinceMs: number;
  /** Set after a forced failover: the time (wall ms) up to which the new home region had replicated all of the lost region's writes. */
  readonly hadUpToMs?: number;
  /** Orders the moves of this prefix. Each move increments it, and a forced failover raises it by much more. */
  readonly term: number;
}

/** One region's view of all regions. */
export interface Regions {
  /** The name of this region. */
  readonly here: string;
  /** The default home region. */
  readonly home: string;
  /** Prefixes with their own home region, sorted by prefix. */
  readonly homes?: readonly PrefixHome[];
  /** Whether this region was empty when it was linked to the other regions, and got their data. */
  readonly beganEmpty?: boolean;
  readonly others: readonly OtherRegion[];
  readonly former?: readonly FormerRegion[];
  /** Members that left after keys had moved to this region, as in a forced failover. Their writes still count as writes of this region. */
  readonly formerNodes?: readonly NodeId[];
  /** Set if another region has removed this region: the name of that other region. All nodes here must then exit. */
  readonly givenUpBy?: string;
}

/** The reply to a stranger: a node that the cluster record does not list as a peer. */
export interface StrangerTerms {
  /** The stranger's region, if the stranger is a new member of a known region. */
  readonly region?: OtherRegion;
  /** The version of the local cluster record in which the stranger, or its region, was removed. */
  readonly since?: number;
}

/** The reply to a node that the cluster record does not list. `founding` identifies that node's cluster. */
export function strangerTerms(regions: Regions | undefined, founding: number): StrangerTerms {
  const region = regions?.others.find((other) => other.founding === founding);
  if (region !== undefined) return { region };
  const former = regions?.former?.find((other) => other.founding === founding);
  return former === undefined ? {} : { since: former.since };
}

/** The description of itself that a cluster sends to another cluster when the two are linked as regions. */
export interface RegionOffer {
  readonly id?: string;
  readonly founding: number;
  /** The version of its record. */
  readonly version: number;
  readonly level: number;
  readonly partitions: number;
  readonly quorum: QuorumSettings;
  readonly nodes: readonly RegionNode[];
  readonly settings: Required<SharedSettings>;
}

/** Why two clusters cannot be linked as regions; undefined if they can. */
export function problemBetween(here: RegionOffer, other: RegionOffer): string | undefined {
  const same = here.nodes.filter(({ id }) => other.nodes.some((node) => node.id === id));
  if (same.length > 0) {
    const ids = same.map(({ id }) => id).join(', ');
    return `both have nodes called ${ids}: node ids must be unique over all regions`;
  }
  const differs = (what: string, one: unknown, two: unknown): string | undefined =>
    JSON.stringify(one) === JSON.stringify(two)
      ? undefined
      : `they have different ${what}: ${JSON.stringify(one)} here, and ${JSON.stringify(two)} there`;
  const { n, r, w } = here.quorum;
  return (
    differs('numbers of partitions', here.partitions, other.partitions) ??
    differs('quorums', { n, r, w }, { n: other.quorum.n, r: other.quorum.r, w: other.quorum.w }) ??
    differs('levels', here.level, other.level)
  );
}

/** The parts of a cluster record that other regions must know or share. */
export interface RegionTerms {
  readonly version: number;
  readonly settings?: SharedSettings;
  readonly regions?: Regions;
}

/** Maximum number of regions. While a third region was being added, the first two would disagree on the list of regions. */
export const regionsMax = 2;

/** The settings that regions must share, as text. Two regions may exchange records only if their texts are equal. */
export function sharedTerms({ settings = {}, regions }: Omit<RegionTerms, 'version'>): string {
  const { siblings = [], groups = [], wholeGroups = [] } = settings;
  const names = regions && [regions.here, ...regions.others.map(({ name }) => name)].toSorted();
  return JSON.stringify([names, regions?.home, siblings, groups, wholeGroups, regions?.homes ?? []]);
}

/** The checksum that takes the place of the epoch in requests between regions; never 0. */
export function exchangeMark(terms: RegionTerms): number {
  return crc32(new TextEncoder().encode(`${terms.version} ${sharedTerms(terms)}`)) || 1;
}
