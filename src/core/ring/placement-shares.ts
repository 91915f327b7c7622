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
  readonly replicas: number;
}

/** The zones of a list of members, numbered in order of first appearance. */
export interface Zones {
  /** The zone number of each member. */
  readonly of: readonly number[];
  /** For each zone, the maximum number of replicas of one partition that it may own. */
  readonly replicasMax: readonly number[];
}

/** A share within this distance of an integer is treated as that integer, since floating-point sums are inexact. */
const precision = 1e-6;

export function zonesOf(members: readonly Member[], replicas: number): Zones {
  const names: string[] = [];
  const of = members.map((member) => {
    const known = names.indexOf(member.zone);
    return known >= 0 ? known : names.push(member.zone) - 1;
  });
  const sizes = names.map((_, zone) => of.filter((other) => other === zone).length);
  const limited = (limit: number): number[] => sizes.map((size) => Math.min(size, limit));
  let limit = 1;
  while (sum(limited(limit)) < replicas) limit++;
  return { of, replicasMax: limited(limit) };
}

/** The fair share of each member in slots, before rounding. */
export function fairShares(options: ShareOptions): number[] {
  const { members, partitions, replicas } = options;
  const zones = zonesOf(members, replicas);
  const weights = members.map((member) => member.weight);
  const shares = members.map(() => 0);
  let slotsLeft = partitions * replicas;
  let open = zones.replicasMax.map((_, zone) => zone);
  // Cap each zone that exceeds its limit, and redistribute the remaining slots. Redistribution can only raise the other zones' shares.
  for (;;) {
    const inOpen = indexesWhere(zones.of, (zone) => open.includes(zone));
    fill({ chosen: inOpen, weights, each: partitions, total: slotsLeft, into: shares });
    const over = open.filter((zone) => {
      const limit = (zones.replicasMax[zone] ?? outOfRange()) * partitions;
      return (
        sum(indexesWhere(zones.of, (other) => other === zone).map((index) => shares[index] ?? outOfRange())) >
        limit + precision
      );
    });
    if (over.length === 0) return shares.map(snap);
    for (const zone of over) {
      const total = (zones.replicasMax[zone] ?? outOfRange()) * partitions;
      const chosen = indexesWhere(zones.of, (other) => other === zone);
      fill({ chosen, weights, each: partitions, total, into: shares });
      slotsLeft -= total;
    }
    open = open.filter((zone) => !over.includes(zone));
  }
}

/** Rounds the fair share of each member down or up. `held` is the number of slots that each member has now. */
export function wholeShares(options: ShareOptions, held: readonly number[]): number[] {
  const zones = zonesOf(options.members, options.replicas);
  const shares = fairShares(options);
  const membersOf = zones.replicasMax.map((_, zone) => indexesWhere(zones.of, (other) => other === zone));
  const zoneShares = membersOf.map((members) =>
    snap(sum(members.map((index) => shares[index] ?? outOfRange()))),
  );
  /** For each zone, whether rounding its share up would let one more of its members keep a slot. */
  const gains = membersOf.map((members, zone) => {
    const wanting = members.filter(
      (index) =>
        isFraction(shares[index] ?? outOfRange()) &&
        (held[index] ?? outOfRange()) > (shares[index] ?? outOfRange()),
    );
    const roundedDown = sum(members.map((index) => Math.floor(shares[index] ?? outOfRange())));
    return wanting.length > Math.floor(zoneShares[zone] ?? outOfRange()) - roundedDown;
  });
  const zoneSlots = round({
    shares: zoneShares,
    total: options.partitions * options.replicas,
    prefers: gains,
  });
  const slots = shares.map(() => 0);
  membersOf.forEach((members, zone) => {
    const rounded = round({
      shares: members.map((index) => shares[index] ?? outOfRange()),
      total: zoneSlots[zone] ?? outOfRange(),
      prefers: members.map((index) => (held[index] ?? outOfRange()) > (shares[index] ?? outOfRange())),
    });
    members.forEach((index, position) => (slots[index] = rounded[position] ?? outOfRange()));
  });
  return slots;
}

/** Divides `total` among the chosen members by weight. No member gets more than `each`. */
function fill(options: {
  readonly chosen: readonly number[];
  readonly weights: readonly number[];
  readonly each: number;
  readonly total: number;
  readonly into: number[];
}): void {
  const { weights, each, into } = options;
  let open = options.chosen;
  let left = options.total;
  while (open.length > 0) {
    const perWeight = left / sum(open.map((index) => weights[index] ?? outOfRange()));
    const isOver = (index: number): boolean => perWeight * (weights[index] ?? outOfRange()) >= each;
    for (const index of open) into[index] = Math.min(each, perWeight * (weights[index] ?? outOfRange()));
    const rest = open.filter((index) => !isOver(index));
    if (rest.length === open.length) return;
    left -= each * (open.length - rest.length);
    open = rest;
  }
}

/**
 * Rounds each share down or up, so that the results add up to `total`. Shares marked in `prefers` are rounded up first, then those with the
 * largest fractional parts.
 */
function round(options: {
  readonly shares: readonly number[];
  readonly total: number;
  readonly prefers: readonly boolean[];
}): number[] {
  const { shares, prefers } = options;
  const rounded = shares.map(Math.floor);
  const candidates = indexesWhere(shares, isFraction).sort(
    (left, right) =>
      Number(prefers[right]) - Number(prefers[left]) ||
      ((shares[right] ?? outOfRange()) % 1) - ((shares[left] ?? outOfRange()) % 1) ||
      left - right,
  );
  const missing = options.total - sum(rounded);
  for (const index of candidates.slice(0, missing)) rounded[index] = (rounded[index] ?? outOfRange()) + 1;
  return rounded;
}

function snap(share: number): number {
  const whole = Math.round(share);
  return Math.abs(share - whole) < precision ? whole : share;
}

function isFraction(share: number): boolean {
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
