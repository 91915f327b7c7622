/**
 * Regions: clusters far from each other that hold the same keys. Each has members, owners, votes and clocks of its own, and
 * its cluster record names the nodes of the others.
 *
 * Each key has a home: the region whose owners decide on its changes, while the others follow. At first one region is the home of
 * all keys. Keys may get another home, or be free: then each region writes them by itself (prefix-homes.ts).
 *
 * Regions exchange records only while they agree on the treatment of keys. So each question carries a mark of the other region's
 * cluster record, as the asker knows it. A node answers only if its own record has this mark.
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
  /** The id of the region's cluster; absent until both regions have a level with ids. */
  readonly id?: string;
  /** See `ClusterRecord.founding`. */
  readonly founding: number;
  /** Its members, including removed ones that may come back. */
  readonly nodes: readonly RegionNode[];
  /** The version of that region's record when it met this one; 0 by default. */
  readonly metAt?: number;
}

/** A region that this one has given up. Its nodes may come back, and must learn that. */
export interface FormerRegion {
  readonly founding: number;
  /** The version of this region's record that gave up the other region. */
  readonly since: number;
}

/** Keys with a common prefix and a home of their own. See prefix-homes.ts for its changes. */
export interface PrefixHome {
  readonly prefix: string;
  /** A region, or `any`. */
  readonly home: string;
  /** The region that was the home before. */
  readonly from: string;
  readonly state: 'ending' | 'stopped' | 'filling' | 'open';
  /** Changes that the former home had begun have stamps up to this time (wall ms); 0 before it has stopped. */
  readonly sinceMs: number;
  /** Set for keys that were taken by force: this region had all versions of the lost one with stamps up to then (wall ms). */
  readonly hadUpToMs?: number;
  /** One more than the term of the entry before. */
  readonly term: number;
}

/** The regions as one of them knows them. */
export interface Regions {
  /** The name of this region. */
  readonly here: string;
  /** The home of all keys without one of their own. */
  readonly home: string;
  /** Keys with a home of their own, in order of their prefixes. */
  readonly homes?: readonly PrefixHome[];
  /** Whether this region was empty when it met the others, and got their data. */
  readonly beganEmpty?: boolean;
  readonly others: readonly OtherRegion[];
  readonly former?: readonly FormerRegion[];
  /** Members that have left since this region took keys by force. Their writes still count as its own. */
  readonly formerNodes?: readonly NodeId[];
  /** The region that has given up this one: all nodes here must end. */
  readonly givenUpBy?: string;
}

/** The answer to a node that is no peer. */
export interface StrangerTerms {
  /** The stranger's region, if it has joined one of the other regions since. */
  readonly region?: OtherRegion;
  /** The version of this region's record that made the node a stranger. */
  readonly since?: number;
}

/** The answer of a cluster to a node whose cluster its record doesn't name. */
export function strangerTerms(regions: Regions | undefined, founding: number): StrangerTerms {
  const region = regions?.others.find((other) => other.founding === founding);
  if (region !== undefined) return { region };
  const former = regions?.former?.find((other) => other.founding === founding);
  return former === undefined ? {} : { since: former.since };
}

/** How a cluster introduces itself to one that is to become another region. */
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

/** The reason why two clusters can't become regions of one another; undefined if they can. */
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

/** Greatest number of regions. With a third one, their lists would differ while it is added. */
export const regionsMax = 2;

/** Regions with equal texts may exchange records. */
export function sharedTerms({ settings = {}, regions }: Omit<RegionTerms, 'version'>): string {
  const { siblings = [], groups = [], wholeGroups = [] } = settings;
  const names = regions && [regions.here, ...regions.others.map(({ name }) => name)].toSorted();
  return JSON.stringify([names, regions?.home, siblings, groups, wholeGroups, regions?.homes ?? []]);
}

/** The epoch of questions between regions with this record; never 0. */
export function exchangeMark(terms: RegionTerms): number {
  return crc32(new TextEncoder().encode(`${terms.version} ${sharedTerms(terms)}`)) || 1;
}
