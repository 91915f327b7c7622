/**
 * Computes the number of replica slots that each member should own: its fair share, rounded to a whole number.
 *
 * There are partitions × replicas slots. A member's *fair share* is proportional to its weight, under two limits. First, no member owns a
 * partition twice, so it has at most `partitions` slots. Second, a zone owns as few replicas of each partition as possible. With at least
 * as many zones as replicas, this zone limit is one. Otherwise it is the smallest limit that still allows every replica to be placed. A
 * zone's limit never exceeds its member count. Slots in excess of a limit go to the other members in proportion to their weights. So zones
 * take precedence over weights. If no limit is reached, the shares follow the weights exactly.
 *
 * The share of every zone and every member is then rounded down or up. A member's share is rounded up first if the member already holds
 * more than that share, so that rounding alone moves no data.
 */

import { outOfRange } from '../errors.ts';
import type { Member } from '../config.ts';

export interface ShareOptions {
  readonly members: readonly Member[];
  readonly partitions: number;
  /** The number of replicas per partition. It must not exceed the number of members. */
  readonly replicationFactor: number;
}

/** The zones of a list of members, numbered in order of first appearance. */
export interface Zones {
  /** The zone number of each member. */
  readonly zoneByMember: readonly number[];
  /** For each zone, the maximum number of replicas of one partition that it may own. */
  readonly replicasMax: readonly number[];
}

/** A share within this distance of an integer is treated as that integer, since floating-point sums are inexact. */
const epsilon = 1e-6;

export function computeZones(members: readonly Member[], replicationFactor: number): Zones {
  const zoneNames: string[] = [];
  const zoneByMember = members.map((member) => {
    const index = zoneNames.indexOf(member.zone);
    return index >= 0 ? index : zoneNames.push(member.zone) - 1;
  });
  const zoneSizes = zoneNames.map((_, zone) => zoneByMember.filter((other) => other === zone).length);
  const capSizes = (limit: number): number[] => zoneSizes.map((size) => Math.min(size, limit));
  let limit = 1;
  while (sum(capSizes(limit)) < replicationFactor) limit++;
  return { zoneByMember, replicasMax: capSizes(limit) };
}

/** The fair share of each member in slots, before rounding. */
export function fairShares(options: ShareOptions): number[] {
  const { members, partitions, replicationFactor } = options;
  const zones = computeZones(members, replicationFactor);
  const weights = members.map((member) => member.weight);
  const shares = members.map(() => 0);
  let slotsLeft = partitions * replicationFactor;
  let uncappedZones = zones.replicasMax.map((_, zone) => zone);
  // Cap each zone that exceeds its limit, and redistribute the remaining slots. Redistribution can only raise the other zones' shares.
  for (;;) {
    const uncappedMembers = indexesWhere(zones.zoneByMember, (zone) => uncappedZones.includes(zone));
    distribute({
      recipients: uncappedMembers,
      weights,
      shareMax: partitions,
      total: slotsLeft,
      target: shares,
    });
    const overLimitZones = uncappedZones.filter((zone) => {
      const limit = (zones.replicasMax[zone] ?? outOfRange()) * partitions;
      return (
        sum(
          indexesWhere(zones.zoneByMember, (other) => other === zone).map(
            (index) => shares[index] ?? outOfRange(),
          ),
        ) >
        limit + epsilon
      );
    });
    if (overLimitZones.length === 0) return shares.map(snapToInteger);
    for (const zone of overLimitZones) {
      const total = (zones.replicasMax[zone] ?? outOfRange()) * partitions;
      const recipients = indexesWhere(zones.zoneByMember, (other) => other === zone);
      distribute({ recipients, weights, shareMax: partitions, total, target: shares });
      slotsLeft -= total;
    }
    uncappedZones = uncappedZones.filter((zone) => !overLimitZones.includes(zone));
  }
}

/** Rounds the fair share of each member down or up. `currentSlots` is the number of slots that each member has now. */
export function roundShares(options: ShareOptions, currentSlots: readonly number[]): number[] {
  const zones = computeZones(options.members, options.replicationFactor);
  const shares = fairShares(options);
  const zoneMembers = zones.replicasMax.map((_, zone) =>
    indexesWhere(zones.zoneByMember, (other) => other === zone),
  );
  const zoneShares = zoneMembers.map((members) =>
    snapToInteger(sum(members.map((index) => shares[index] ?? outOfRange()))),
  );
  /** For each zone, whether rounding its share up would let one more of its members keep a slot. */
  const shouldRoundUp = zoneMembers.map((members, zone) => {
    const overShareMembers = members.filter(
      (index) =>
        hasFraction(shares[index] ?? outOfRange()) &&
        (currentSlots[index] ?? outOfRange()) > (shares[index] ?? outOfRange()),
    );
    const roundedDown = sum(members.map((index) => Math.floor(shares[index] ?? outOfRange())));
    return overShareMembers.length > Math.floor(zoneShares[zone] ?? outOfRange()) - roundedDown;
  });
  const zoneSlots = roundToTotal({
    shares: zoneShares,
    total: options.partitions * options.replicationFactor,
    roundUpFirst: shouldRoundUp,
  });
  const slots = shares.map(() => 0);
  zoneMembers.forEach((members, zone) => {
    const rounded = roundToTotal({
      shares: members.map((index) => shares[index] ?? outOfRange()),
      total: zoneSlots[zone] ?? outOfRange(),
      roundUpFirst: members.map(
        (index) => (currentSlots[index] ?? outOfRange()) > (shares[index] ?? outOfRange()),
      ),
    });
    members.forEach((index, position) => (slots[index] = rounded[position] ?? outOfRange()));
  });
  return slots;
}

/** Divides `total` among the chosen members by weight. No member gets more than `shareMax`. */
function distribute(options: {
  readonly recipients: readonly number[];
  readonly weights: readonly number[];
  readonly shareMax: number;
  readonly total: number;
  readonly target: number[];
}): void {
  const { weights, shareMax, target } = options;
  let uncapped = options.recipients;
  let remaining = options.total;
  while (uncapped.length > 0) {
    const perWeight = remaining / sum(uncapped.map((index) => weights[index] ?? outOfRange()));
    const isCapped = (index: number): boolean => perWeight * (weights[index] ?? outOfRange()) >= shareMax;
    for (const index of uncapped)
      target[index] = Math.min(shareMax, perWeight * (weights[index] ?? outOfRange()));
    const rest = uncapped.filter((index) => !isCapped(index));
    if (rest.length === uncapped.length) return;
    remaining -= shareMax * (uncapped.length - rest.length);
    uncapped = rest;
  }
}

/**
 * Rounds each share down or up, so that the results add up to `total`. Shares marked in `roundUpFirst` are rounded up first, then those with the
 * largest fractional parts.
 */
function roundToTotal(options: {
  readonly shares: readonly number[];
  readonly total: number;
  readonly roundUpFirst: readonly boolean[];
}): number[] {
  const { shares, roundUpFirst } = options;
  const rounded = shares.map(Math.floor);
  const candidates = indexesWhere(shares, hasFraction).sort(
    (left, right) =>
      Number(roundUpFirst[right]) - Number(roundUpFirst[left]) ||
      ((shares[right] ?? outOfRange()) % 1) - ((shares[left] ?? outOfRange()) % 1) ||
      left - right,
  );
  const roundUpCount = options.total - sum(rounded);
  for (const index of candidates.slice(0, roundUpCount))
    rounded[index] = (rounded[index] ?? outOfRange()) + 1;
  return rounded;
}

function snapToInteger(share: number): number {
  const nearest = Math.round(share);
  return Math.abs(share - nearest) < epsilon ? nearest : share;
}

function hasFraction(share: number): boolean {
  return share % 1 !== 0;
}

function indexesWhere<Item>(items: readonly Item[], matches: (item: Item) => boolean): number[] {
  const indexes: number[] = [];
  items.forEach((item, index) => {
    if (matches(item)) indexes.push(index);
  });
  return indexes;
}

function sum(numbers: readonly number[]): number {
  let total = 0;
  for (const number of numbers) total += number;
  return total;
}
