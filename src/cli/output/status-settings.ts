/** What `status` says about the nodes' settings: where they differ, and which failures the quorums and zones don't tolerate. */

import type { QuorumSettings } from '../../core/config.ts';
import type { ClusterRecord } from '../../core/cluster/cluster-record.ts';
import { parseClusterRecord } from '../../core/cluster/cluster-record-json.ts';
import type { Finding } from '../../api/traffic-schemas.ts';
import type { RouteReply } from '../../program/api-client/routes.ts';
import { atomicQuorum } from '../../node/operator/atomic-availability.ts';

interface SettingsReport {
  readonly id: string;
  readonly node: string;
  readonly ring?: Partial<RouteReply<'GET /debug/ring'>> | undefined;
  readonly peers?: Pick<RouteReply<'GET /debug/peers'>, 'settings'> | undefined;
  readonly cluster?: { readonly record?: unknown } | undefined;
}

/** One line for each setting that differs, and one with the files. All sides are named, since the minority may have been edited first. */
export function describeDifferentSettings(members: readonly SettingsReport[]): readonly string[] {
  const names = new Set(members.flatMap((member) => Object.keys(readValues(member))));
  const differences = [...names].flatMap((name) => {
    const sides = listSides(members, (member) => readValues(member)[name]);
    return sides.length > 1 ? `the settings differ: ${name} is ${sides.join('; ')}` : [];
  });
  if (differences.length === 0) return [];
  const files = listSides(
    members,
    ({ peers, ring }) => peers?.settings?.path ?? (ring && 'the nodes file or joined.json'),
  );
  return [...differences, `to change a node's settings, edit its file and restart it: ${files.join('; ')}`];
}

/** The settings for which some of the members reject each other's connections. */
export function listRejectedSettings(members: readonly SettingsReport[]): readonly string[] {
  return [
    ...new Set(members.flatMap((left) => members.flatMap((right) => findRejectedSetting(left, right) ?? []))),
  ];
}

/** A node reports a peer as unresponsive even if they only reject each other's settings. Drops those findings. */
export function withoutRejectedPeers(
  findings: readonly Finding[],
  members: readonly SettingsReport[],
): readonly Finding[] {
  const rejected = members.filter((left) =>
    members.some((right) => findRejectedSetting(left, right) !== undefined),
  );
  return findings.filter(
    ({ kind, node }) => kind !== 'unresponsive-node' || !rejected.some(({ id }) => id === node),
  );
}

/** Warns of each zone whose loss would cost keys their quorum. */
export function describeZoneRisks(members: readonly SettingsReport[]): readonly string[] {
  const { cluster, ring } = members.find((member) => member.ring?.quorum) ?? {};
  if (cluster?.record === undefined || ring?.quorum === undefined) return [];
  const record = parseClusterRecord(JSON.stringify(cluster.record));
  const { quorum } = ring;
  // With workers and without zones, each machine is a zone of its own name. Whether a machine may be lost is what `/spare` reports.
  const zones = new Set(record.members.map(({ id, node = id, zone }) => (zone === node ? '' : zone)));
  if (zones.size < 2) return [];
  return [...zones].toSorted().flatMap((zone) => {
    const count = zone === '' ? 0 : countDependentPartitions(record, zone, quorum);
    if (count === 0) return [];
    return (
      `if zone ${zone} is lost, the keys in ${count} of ${record.owners.length} partitions lose their quorum. ` +
      'See docs/reference/configuration.md#quorums'
    );
  });
}

function countDependentPartitions(
  { members, owners }: ClusterRecord,
  zone: string,
  quorum: QuorumSettings,
): number {
  const lostIds = new Set(members.flatMap((member) => (member.zone === zone ? [member.id] : [])));
  // If atomic updates need every replica, no choice of zones helps them, and they have a warning of their own.
  const required = Math.max(quorum.r, quorum.w, atomicQuorum(quorum) < quorum.n ? atomicQuorum(quorum) : 0);
  return owners.filter(
    (ids) => ids.length >= required && ids.filter((id) => !lostIds.has(id)).length < required,
  ).length;
}

/** Names the setting for which two members reject each other's connections; undefined if none is known. */
function findRejectedSetting(left: SettingsReport, right: SettingsReport): string | undefined {
  const differ = (read: (member: SettingsReport) => unknown): boolean =>
    read(left) !== undefined && read(right) !== undefined && read(left) !== read(right);
  // Once the members are stored in the cluster record, `n` no longer affects the fingerprint that peers compare.
  const names = ['clusterName', 'partitioner', ...(differ(({ ring }) => ring?.founding) ? ['n'] : [])];
  return names.find((name) => differ((member) => readValues(member)[name]));
}

/** If the page with the settings did not arrive, only the quorums are known. */
function readValues({ peers, ring }: SettingsReport): Readonly<Record<string, string>> {
  if (peers?.settings) return { ...peers.settings.defaults, ...peers.settings.values };
  return Object.fromEntries(Object.entries(ring?.quorum ?? {}).map(([name, value]) => [name, String(value)]));
}

/** Groups the nodes by a value, as in `2 on n1, n2`. */
function listSides(
  members: readonly SettingsReport[],
  read: (member: SettingsReport) => string | undefined,
): readonly string[] {
  return [...new Set(members.flatMap((member) => read(member) ?? []))].map((value) => {
    const nodes = new Set(members.flatMap((member) => (read(member) === value ? member.node : [])));
    return `${value} on ${[...nodes].join(', ')}`;
  });
}
