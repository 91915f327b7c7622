/**
 * The settings that should be equal in the files of all nodes, for `status` to compare.
 *
 * Left out are those that the cluster record overrides (nodes, partitions, groups, siblings, caches), the TLS settings, which are local,
 * and the users, which have a check of their own.
 */

import { formatDurability, type ClusterSettings } from './cluster-settings.ts';

/** Each value is JSON, under its name in the file. Lists are sorted. */
export interface ComparableSettings {
  /** Defaults are applied. */
  readonly values: Readonly<Record<string, string>>;
}

export function listComparableSettings(settings: ClusterSettings): ComparableSettings {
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
    historyHours: (config.historyMs ?? 0) / 3_600_000,
    durability: formatDurability(settings.durability),
    allowedOrigins: [...new Set(settings.allowedOrigins)].toSorted(),
    redisFlush: settings.redisFlush,
    redisTransactions: settings.redisTransactions,
    redisUnordered: [...new Set(settings.redisUnordered)].toSorted(),
    ...Object.fromEntries(Object.entries(config.timing).map(([name, value]) => [`timing.${name}`, value])),
  };
  const entries = Object.entries(values).map(([name, value]) => [name, JSON.stringify(value)] as const);
  return { values: Object.fromEntries(entries) };
}
