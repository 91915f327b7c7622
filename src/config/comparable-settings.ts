/**
 * The settings that should be equal in the files of all nodes, for `status` to compare.
 *
 * Left out are those that the cluster record overrides (nodes, partitions, groups, siblings, caches), the TLS settings, which are local,
 * and the users, which have a check of their own.
 */

import { formatDurability, type ClusterSettings } from './cluster-settings.ts';

/** Returns each value as JSON, under its name in the file. Defaults are applied, and lists are sorted. */
export function listComparableSettings(settings: ClusterSettings): Readonly<Record<string, string>> {
  const { config } = settings;
  const values = {
    clusterName: config.clusterName,
    partitioner: config.partitioner ?? 'murmur3',
    ...config.quorum,
    quorumMode: config.quorumMode,
    valueBytesMax: config.valueBytesMax,
    antiEntropy: config.antiEntropy,
    hintedHandoff: config.hintedHandoff,
    upgrade: config.upgrade,
    scrubDays: (config.scrubMs ?? 0) / 86_400_000,
    durability: formatDurability(settings.durability),
    allowedOrigins: [...new Set(settings.allowedOrigins)].toSorted(),
    redisFlush: settings.redisFlush,
    redisTransactions: settings.redisTransactions,
    redisUnordered: [...new Set(settings.redisUnordered)].toSorted(),
    ...Object.fromEntries(Object.entries(config.timing).map(([name, value]) => [`timing.${name}`, value])),
  };
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [name, JSON.stringify(value)]));
}
