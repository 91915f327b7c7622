/**
 * Traces a key for an operator: reports the version on each replica, the pending hints, and how each copy arrived.
 *
 * Every member is queried, since any member may store a hint. Each member reports only what is on its own disk. A trace modifies nothing
 * and does not compare clocks. The result shows which nodes are down or missed the deadline.
 */

import { decodeTreeValue, countPages, estimateTreeBytes } from '../../core/btree/tree-value.ts';
import type { NodeId } from '../../core/config.ts';
import { formatDuration } from '../../core/text/format-duration.ts';
import { errorCodeOf, errorMessageOf } from '../../core/errors.ts';
import { compareVersions } from '../../core/record/merge.ts';
import { decodeIntent } from '../../core/record/write-intent.ts';
import type { StoredRecord, VersionFingerprint } from '../../core/record/record.ts';
import { joinedActor, readSiblings } from '../../core/siblings/sibling-record.ts';
import { partitionOf, type Token } from '../../core/ring/token.ts';
import type { KeyTraceReply, TracedCopy } from '../../protocol/key-trace-messages.ts';
import type { Store } from '../../storage/store.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { readLedger } from '../quorum/ledger-reads.ts';
import type { PartitionAuthority } from '../replica/partition-authority.ts';

export interface TracedNode {
  readonly id: NodeId;
  readonly role: 'owner' | 'fallback';
  readonly state: 'answered' | 'down' | 'silent' | 'refused';
  /** Why the node gave no result; empty if it did. */
  readonly message: string;
  readonly reply: KeyTraceReply | undefined;
}

export interface KeyTrace {
  readonly token: Token;
  readonly partition: number;
  /** All members: the key's replicas first, in preference order, then the fallback nodes. */
  readonly nodes: readonly TracedNode[];
  /** The latest version among all copies and hints. */
  readonly newest: VersionFingerprint | undefined;
  /** True if all replicas replied, and either all hold the newest version with the same checksum or none holds the key. */
  readonly isInSync: boolean;
  /** When the trace was requested. */
  readonly wallMs: number;
}

export class KeyTracer {
  readonly #nodeContext: NodeContext;
  readonly #store: Store;
  readonly #authority: PartitionAuthority;

  constructor(options: {
    readonly nodeContext: NodeContext;
    readonly store: Store;
    readonly authority: PartitionAuthority;
  }) {
    this.#nodeContext = options.nodeContext;
    this.#store = options.store;
    this.#authority = options.authority;
  }

  /** Traces the key on this node. An unreadable record is reported in the `failure` field instead of being thrown. */
  async traceLocally(key: Uint8Array): Promise<KeyTraceReply> {
    const token = this.#nodeContext.partitioner.tokenOf(key);
    const partition = partitionOf(token, this.#nodeContext.placement.partitions);
    const hints: { target: NodeId; copy: TracedCopy }[] = [];
    for (const { target } of this.#store.hints()) {
      const record = await this.#store.findHint(key, token, target);
      const copy = record && (await this.#describeCopy(record));
      if (copy !== undefined) hints.push({ target, copy });
    }
    const isAuthoritative = this.#authority.isAuthoritative(partition);
    try {
      const record = await this.#store.get(key, token);
      const copy = record && (await this.#describeCopy(record));
      return { kind: 'key-trace', isAuthoritative, failure: undefined, copy, hints };
    } catch (error) {
      return { kind: 'key-trace', isAuthoritative, failure: errorCodeOf(error), copy: undefined, hints };
    }
  }

  /** Traces the key on every member. Never rejects. */
  async trace(key: Uint8Array): Promise<KeyTrace> {
    const { placement, clock } = this.#nodeContext;
    const token = this.#nodeContext.partitioner.tokenOf(key);
    const partition = partitionOf(token, placement.partitions);
    const replicaIds = placement.replicaIds(partition);
    const wallMs = clock.wallNow();
    const nodes = await Promise.all([
      ...replicaIds.map((id) => this.#traceNode(id, 'owner', key)),
      ...placement.fallbacks(partition).map((id) => this.#traceNode(id, 'fallback', key)),
    ]);
    const newest = findNewest(nodes);
    return { token, partition, nodes, newest, isInSync: isInSync(nodes, newest), wallMs };
  }

  async #traceNode(id: NodeId, role: TracedNode['role'], key: Uint8Array): Promise<TracedNode> {
    const { rpc, config, isUp } = this.#nodeContext;
    const noReply = { id, role, reply: undefined } as const;
    try {
      if (id === config.id) {
        return { id, role, state: 'answered', message: '', reply: await this.traceLocally(key) };
      }
      if (!isUp(id)) return { ...noReply, state: 'down', message: 'no recent heartbeat' };
      const timeoutMs = config.timing.requestTimeoutMs;
      const result = await rpc.callOne(id, { kind: 'trace-key', timeoutMs, key }, timeoutMs);
      switch (result.kind) {
        case 'key-trace':
          return { id, role, state: 'answered', message: '', reply: result };
        case 'refused':
          return { ...noReply, state: 'refused', message: `${result.code}: ${result.message}` };
        case 'unreachable':
          return { ...noReply, state: 'down', message: 'it cannot be reached' };
        default:
          return { ...noReply, state: 'silent', message: `no reply within ${formatDuration(timeoutMs)}` };
      }
    } catch (error) {
      return { ...noReply, state: 'refused', message: errorMessageOf(error) };
    }
  }

  /** Describes a stored copy. Undefined if the copy is an uncommitted write intent for a key that did not exist before. */
  async #describeCopy(stored: StoredRecord): Promise<TracedCopy | undefined> {
    const record = stored.isIntent ? await this.#resolveIntent(stored) : stored;
    if (record === undefined) return undefined;
    const { dot, expiresAtMs, tombstone, checksum, value, isTree } = record.version;
    const { checksum: computeChecksum, replica } = this.#nodeContext;
    const { siblings: storedSiblings } =
      record.actor === joinedActor ? readSiblings(record) : { siblings: [] };
    const siblings = storedSiblings.map((sibling) => ({
      fingerprint: {
        dot: sibling.dot,
        expiresAtMs: sibling.expiresAtMs,
        tombstone: false,
        checksum: computeChecksum(sibling.value),
      },
      valueBytes: sibling.value.length,
      arrival: replica.arrivals.findWrite({ token: record.token, ...sibling.dot }),
    }));
    // A record of merged siblings never arrived as a whole, so report the arrival of its latest sibling.
    const lastWrite = siblings
      .flatMap(({ arrival }) => arrival ?? [])
      .toSorted((left, right) => right.atWallMs - left.atWallMs)[0];
    return {
      siblings,
      fingerprint: { dot, expiresAtMs, tombstone, checksum },
      valueBytes: value.length + (isTree === true ? estimateSubtreeBytes(value) : 0),
      arrival: replica.arrivals.find(stored) ?? lastWrite,
    };
  }

  /** Resolves a write intent to the new record if its transaction has committed, and otherwise to the previous record. */
  async #resolveIntent(intent: StoredRecord): Promise<StoredRecord | undefined> {
    const { clock, config } = this.#nodeContext;
    const { ledger, before, after } = decodeIntent(intent);
    // Use only half the request timeout, so that the reply arrives before the requesting node gives up.
    const deadlineMs = clock.monotonicNow() + config.timing.requestTimeoutMs / 2;
    const ledgerRead = await readLedger(this.#nodeContext, { ledger, dot: intent.version.dot }, deadlineMs);
    return ledgerRead?.entry?.isCommitted === true ? after : before;
  }
}

/** The approximate size of a large collection's pages, capped to fit the 32-bit field in the reply. */
function estimateSubtreeBytes(value: Uint8Array): number {
  return Math.min(2 ** 31, estimateTreeBytes(countPages(decodeTreeValue(value))));
}

/** The latest version among all copies and hints. */
export function findNewest(nodes: readonly Pick<TracedNode, 'reply'>[]): VersionFingerprint | undefined {
  let newest: VersionFingerprint | undefined;
  for (const { reply } of nodes) {
    const copies = [reply?.copy, ...(reply?.hints ?? []).map(({ copy }) => copy)];
    for (const copy of copies) {
      if (copy === undefined) continue;
      if (newest === undefined || compareVersions(copy.fingerprint, newest) > 0) newest = copy.fingerprint;
    }
  }
  return newest;
}

/** True if the replicas are in sync: every replica replied and holds the newest version. */
export function isInSync(
  nodes: readonly Pick<TracedNode, 'role' | 'reply'>[],
  newest: VersionFingerprint | undefined,
): boolean {
  return nodes.every(({ role, reply }) => {
    if (role !== 'owner') return true;
    if (reply === undefined || reply.failure !== undefined) return false;
    if (newest === undefined) return reply.copy === undefined;
    return reply.copy !== undefined && compareVersions(reply.copy.fingerprint, newest) === 0;
  });
}
