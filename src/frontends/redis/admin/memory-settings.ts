/**
 * The `maxmemory` and `maxmemory-policy` settings, which turn the whole keyspace into a cache. The size limit applies to the whole cluster,
 * not to a single server (docs/reference/configuration.md#caches).
 *
 * At its memory limit, Redis rejects writes by default. This store can enforce the limit only by evicting keys. Setting a size without an
 * eviction policy is therefore an error, because the user might not expect to lose keys.
 */

import type { CacheStatus, CachesStatus } from '../../../replica/caches/caches-api.ts';
import type { NodeApi } from '../../../replica/node-api.ts';
import { CommandError } from '../protocol/reply.ts';

export type MemorySetting = 'maxmemory' | 'maxmemory-policy';

export function isMemorySetting(name: string): name is MemorySetting {
  return name === 'maxmemory' || name === 'maxmemory-policy';
}

const [evicts, keeps] = ['allkeys-lru', 'noeviction'] as const;

/** The eviction policy that a client last set on each node. It is stored here because a client may set the policy before it sets a size. */
const wantedPolicies = new WeakMap<NodeApi, string>();

export interface MemoryStatus {
  readonly policy: string;
  /** The cache that covers all keys, if there is one. */
  readonly all: CacheStatus | undefined;
  readonly caches: CachesStatus['caches'];
  readonly goneKeys: number;
}

export function memoryStatusOf(node: NodeApi): MemoryStatus {
  const { caches, goneKeys } = node.caches?.status() ?? { caches: [], goneKeys: 0 };
  const all = caches.find(({ prefix }) => prefix === '');
  return { policy: all === undefined ? (wantedPolicies.get(node) ?? keeps) : evicts, all, caches, goneKeys };
}

/** Runs `CONFIG SET` for one or both settings. If it throws `CommandError`, nothing was changed. */
export async function setMemory(
  node: NodeApi,
  wanted: Readonly<Partial<Record<MemorySetting, string>>>,
): Promise<void> {
  const { policy: present, all, caches } = memoryStatusOf(node);
  const policy = (wanted['maxmemory-policy'] ?? present).toLowerCase();
  if (policy !== evicts && policy !== keeps) {
    throw refusal(
      'maxmemory-policy',
      `the policy must be ${evicts} or ${keeps}. Eviction always removes the least recently used keys, with or without a TTL`,
    );
  }
  const size = wanted.maxmemory;
  const bytes = size === undefined ? (all?.bytes ?? 0) : sizeIn(size);
  if (bytes === undefined) throw refusal('maxmemory', 'argument must be a memory value');
  if (bytes > 0 && policy === keeps && size !== undefined) {
    const command = `"CONFIG SET maxmemory-policy ${evicts}" or "mini-dynamo settings --caches =${size}"`;
    throw refusal('maxmemory', `a memory limit requires an eviction policy. Enable eviction with ${command}`);
  }
  const isFull = bytes > 0 && policy === evicts;
  if (isFull !== (all !== undefined) || (isFull && bytes !== all?.bytes)) {
    const trimmer = node.caches;
    if (trimmer === undefined) throw refusal('maxmemory', 'this node does not support caches');
    // A cache that covers all keys must be the only cache. Keep any other caches in the list, so that `trimmer.set` fails with an error
    // that names them.
    const next = isFull ? [{ prefix: '', bytes }, ...caches.filter(({ prefix }) => prefix !== '')] : [];
    // As in Redis, do not ask for confirmation, even if the new size would evict nearly all keys.
    await trimmer.set(next, { isConfirmed: true }).catch((error: unknown) => {
      throw refusal('maxmemory', error instanceof Error ? error.message : String(error));
    });
  }
  wantedPolicies.set(node, policy);
}

/** Parses a size such as `100mb` as Redis does: `mb` is 1,024 × 1,024 bytes, and `m` is a million. Undefined for invalid text. */
function sizeIn(text: string): number | undefined {
  const [, number, unit = '', isBinary] = /^(\d{1,15})([kmg]?)(b?)$/i.exec(text) ?? [];
  if (number === undefined) return undefined;
  const power = ['', 'k', 'm', 'g'].indexOf(unit.toLowerCase());
  const bytes = Number(number) * (isBinary === '' ? 1_000 : 1_024) ** power;
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}

function refusal(name: MemorySetting, problem: string): CommandError {
  return new CommandError(`ERR CONFIG SET failed (possibly related to argument '${name}') - ${problem}`);
}
