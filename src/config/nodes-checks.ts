/**
 * Cross-field validation of `nodes.json`: duplicate ids and addresses, and settings that contradict each other. The quorum and timing
 * defaults are also applied here, because the checks depend on them.
 */

import { explainUnevictable, validateCaches } from '../core/caches/cache-limits.ts';
import {
  defaultQuorum,
  defaultTiming,
  defaultVnodes,
  choosePartitionCount,
  type QuorumSettings,
  type Timing,
} from '../core/config.ts';
import { limits } from '../core/limits.ts';
import { slotCount } from '../core/ring/partitioner.ts';
import { formatAddress, type Address } from '../program/address.ts';
import type { NodesFile } from './nodes-schema.ts';
import { engineWarnings } from './cluster-settings.ts';
import { hasWorkers, expandWorkers, validateWorkers, workerCount } from './worker-members.ts';
import { describeAtomicRisk } from '../node/operator/atomic-availability.ts';

/** Returns an error message for each contradiction in the file. */
export function findContradictions(file: NodesFile): string[] {
  const problems: string[] = [];
  const { n, r, w } = resolveQuorum(file);
  const totalMembers = countMembers(file);
  if (n > totalMembers) {
    const defaultNote = file.n === undefined ? ' (the default)' : '';
    problems.push(
      `n is ${n}${defaultNote}, but must be at most ${totalMembers}, the number of nodes: each replica needs its own node`,
    );
  }
  if (r > n) problems.push(`r is ${r}, but must be at most n, which is ${n}`);
  if (w > n) problems.push(`w is ${w}, but must be at most n, which is ${n}`);
  // The duplicate check derives the workers' addresses, so it can run only if the worker settings are valid.
  const workerProblems = findWorkerProblems(file);
  problems.push(...workerProblems, ...(workerProblems.length === 0 ? findDuplicates(file) : []));
  problems.push(...findPartitionProblems(file), ...findTimingProblems(file));
  const { caches = [], siblings, groups } = file;
  const cacheProblem = validateCaches(caches, { ...(siblings && { siblings }), ...(groups && { groups }) });
  if (cacheProblem !== undefined) problems.push(`caches is invalid: ${cacheProblem}`);
  if (file.tls?.clientCertificates === true && file.tls.ca === undefined) {
    problems.push(
      'tls.ca is missing; with tls.clientCertificates it must be the CA that signs the client certificates',
    );
  }
  return problems;
}

function countMembers(file: NodesFile): number {
  return file.nodes.reduce((sum, node) => sum + workerCount(node), 0);
}

function findWorkerProblems(file: NodesFile): string[] {
  const { nodes } = file;
  const problems = nodes.flatMap((node, index) =>
    validateWorkers(node).map((problem) => `nodes[${index}].${problem}`),
  );
  const totalMembers = countMembers(file);
  if (totalMembers > limits.membersMax) {
    problems.push(`the nodes have ${totalMembers} workers in total, but the maximum is ${limits.membersMax}`);
  }
  if (!nodes.some(hasWorkers)) return problems;
  const zones = new Set(nodes.map((node) => node.zone));
  if (zones.has(undefined) && zones.size > 1) {
    problems.push(
      'only some nodes have a zone; in a cluster with workers, set a zone on all nodes, or on none to make each machine its own zone',
    );
  } else if (
    !zones.has(undefined) &&
    zones.size < resolveQuorum(file).n &&
    nodes.length >= resolveQuorum(file).n
  ) {
    // Placement spreads replicas over zones, not machines, so a zone with two replicas might keep both on one machine.
    problems.push(
      `n is ${resolveQuorum(file).n} and there are ${zones.size} zones, so two replicas of a key could be on one machine; ` +
        'in a cluster with workers, define at least n zones, or none',
    );
  }
  return problems;
}

function findDuplicates(file: NodesFile): string[] {
  const problems: string[] = [];
  const fieldByValue = new Map<string, string>();
  function checkUnique(kind: string, value: string, field: string, displayValue: string): void {
    const firstField = fieldByValue.get(`${kind} ${value}`);
    if (firstField === undefined) fieldByValue.set(`${kind} ${value}`, field);
    else problems.push(`${field} is ${JSON.stringify(displayValue)}, but must differ from ${firstField}`);
  }
  file.nodes.forEach((node, index) => {
    const field = `nodes[${index}]`;
    // Ids name data directories, and some file systems treat `n1` and `N1` as one name.
    checkUnique('id', node.id.toLowerCase(), `${field}.id`, node.id);
    checkUnique('addr', canonicalAddress(node.addr), `${field}.addr`, formatAddress(node.addr));
    if (node.peerAddr === undefined) return;
    checkUnique('addr', canonicalAddress(node.peerAddr), `${field}.peerAddr`, formatAddress(node.peerAddr));
    for (const { id, address } of expandWorkers([node]).slice(1)) {
      checkUnique('id', id.toLowerCase(), `the id of worker ${id} of ${field}`, id);
      checkUnique(
        'addr',
        canonicalAddress(address),
        `the address of worker ${id} of ${field}`,
        formatAddress(address),
      );
    }
  });
  return problems;
}

/** The canonical form of an address, for comparisons. Only `localhost` is resolved, because other host names have no fixed IP address. */
function canonicalAddress({ host, port }: Address): string {
  return formatAddress({ host: host === 'localhost' ? '127.0.0.1' : host, port });
}

function findPartitionProblems(file: NodesFile): string[] {
  const { partitions, vnodes = defaultVnodes } = file;
  const totalMembers = countMembers(file);
  const derivedPartitions = choosePartitionCount(file.nodes.length, vnodes);
  if (file.partitioner === 'redis-slots' && (partitions ?? derivedPartitions) > slotCount) {
    return [
      `there are ${partitions ?? derivedPartitions} partitions, but the partitioner redis-slots allows at most ${slotCount}, one for each hash slot`,
    ];
  }
  if (partitions === undefined) {
    if (derivedPartitions >= totalMembers) return [];
    return [
      `vnodes is ${vnodes}, which gives ${derivedPartitions} partitions, but there must be at least ${totalMembers}, ` +
        'the number of workers',
    ];
  }
  if (!Number.isInteger(Math.log2(partitions))) {
    return [`partitions is ${partitions}, but must be a power of two from 1 to ${limits.partitionsMax}`];
  }
  if (partitions < totalMembers) {
    return [`partitions is ${partitions}, but must be at least ${totalMembers}, the number of nodes`];
  }
  return [];
}

function findTimingProblems(file: NodesFile): string[] {
  const timing = resolveTiming(file);
  const problems: string[] = [];
  if (timing.peerDownAfterMs <= timing.heartbeatMs) {
    problems.push(
      `timing.peerDownAfterMs is ${timing.peerDownAfterMs}, but must be above timing.heartbeatMs, ` +
        `which is ${timing.heartbeatMs}; otherwise healthy peers would be marked down between heartbeats`,
    );
  }
  if (timing.hintRetryMsMax < timing.hintRetryMsMin) {
    problems.push(
      `timing.hintRetryMsMax is ${timing.hintRetryMsMax}, but must be at least timing.hintRetryMsMin, ` +
        `which is ${timing.hintRetryMsMin}`,
    );
  }
  return problems;
}

export function resolveQuorum(file: NodesFile): QuorumSettings {
  const { n = defaultQuorum.n } = file;
  const majority = Math.floor(n / 2) + 1;
  return { n, r: file.r ?? majority, w: file.w ?? majority };
}

/** The timing settings of the file, with defaults applied. */
export function resolveTiming(file: NodesFile): Timing {
  const overrides = Object.entries(file.timing ?? {}).filter(([, value]) => value !== undefined);
  return { ...defaultTiming, ...Object.fromEntries(overrides) };
}

/** Returns a warning for each setting that is valid but probably a mistake. */
export function collectWarnings(file: NodesFile): string[] {
  const { n, r, w } = resolveQuorum(file);
  const warnings = engineWarnings(file.engine);
  if (r + w <= n) {
    warnings.push(`r + w is ${r + w}, not above n (${n}): a read may miss an acknowledged write`);
  }
  const atomicRisk = describeAtomicRisk({ n, r, w });
  if (atomicRisk !== undefined) warnings.push(atomicRisk);
  if (file.partitions !== undefined && file.vnodes !== undefined) {
    warnings.push('vnodes is ignored because partitions is set');
  }
  if (file.nodes.some(hasWorkers) && file.nodes.length < n) {
    const nodeCountText = file.nodes.length === 1 ? 'is one node' : `are ${file.nodes.length} nodes`;
    warnings.push(
      `n is ${n} and there ${nodeCountText}: workers of one machine hold several copies of a key, ` +
        'and all those copies are lost if that machine fails',
    );
  }
  for (const { prefix } of file.caches ?? []) {
    const reason = explainUnevictable(prefix, file.groups ?? []);
    if (reason !== undefined) warnings.push(`the cache ${JSON.stringify(prefix)} evicts nothing: ${reason}`);
    if (!prefix.endsWith('*')) continue;
    const suggestedPrefix = JSON.stringify(prefix.slice(0, -1));
    warnings.push(
      `the cache ${JSON.stringify(prefix)} matches only keys with a literal *: use ${suggestedPrefix} to match all keys with this prefix`,
    );
  }
  return warnings;
}
