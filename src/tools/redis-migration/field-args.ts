/** Helpers for building commands that set hash field expiries. Each command can set only one expiry time. */

import type { Arg } from './resp.ts';

/** The trailing `FIELDS <count> <name>…` arguments of a command. */
export function fieldArgs(names: readonly Arg[]): readonly Arg[] {
  return ['FIELDS', String(names.length), ...names];
}

export function groupByExpiry<Field>(
  fields: Iterable<readonly [Field, expiresAtMs: number]>,
): ReadonlyMap<number, readonly Field[]> {
  const groups = new Map<number, Field[]>();
  for (const [field, expiresAtMs] of fields) {
    const group = groups.get(expiresAtMs) ?? [];
    group.push(field);
    groups.set(expiresAtMs, group);
  }
  return groups;
}
