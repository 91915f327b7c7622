/** The operator API of `MemoryNode`, with canned replies. Long-running jobs block until `node.work` resolves. */

import type { NodeId } from '../../../src/core/config.ts';
import type { NodeApi } from '../../../src/node/node-api.ts';
import type { OperatorApi } from '../../../src/node/operator/operator-api.ts';
import type { ScrubReport } from '../../../src/storage/store.ts';

const scrubbed: ScrubReport = { records: 12, bytes: 3_400, corrupt: 1, sumMismatches: 0 };

/** The fields of `MemoryNode` that the replies depend on. They are read again on each call. */
interface NodeState {
  readonly local: Pick<NodeApi['local'], 'get'>;
  readonly wallMs: number;
  readonly stopBlockers: readonly string[];
  readonly repaired: (readonly number[] | undefined)[];
  readonly work: Promise<void> | undefined;
}

export function memoryOperator(node: NodeState): OperatorApi {
  return {
    checkSafeToStop: async () => {
      const waitingFor = node.stopBlockers;
      return await Promise.resolve({ isSafe: waitingFor.length === 0, isPossible: true, waitingFor });
    },
    traceKey: async (key) => {
      const version = (await node.local.get(key))?.version;
      const arrival = { path: 'handoff', from: 'n3' as NodeId, atWallMs: node.wallMs - 1_500 } as const;
      const copy =
        version === undefined
          ? undefined
          : { fingerprint: version, valueBytes: version.value.length, arrival, siblings: [] };
      const hints = copy === undefined ? [] : [{ target: 'n2' as NodeId, copy }];
      const reply = { kind: 'key-trace', isAuthoritative: true, failure: undefined, copy, hints } as const;
      const down = { state: 'down', message: 'it cannot be reached', reply: undefined } as const;
      return {
        token: { high: 0x0000_00ab, low: 0xcdef_0123 },
        partition: 5,
        nodes: [
          { id: 'n1' as NodeId, role: 'owner', state: 'answered', message: '', reply },
          { id: 'n2' as NodeId, role: 'owner', ...down },
        ],
        newest: version,
        isInSync: false,
        wallMs: node.wallMs,
      };
    },
    repair: async ({ partitions, onProgress }) => {
      node.repaired.push(partitions);
      const peer = { peer: 'n2' as NodeId, partitions: 1, error: '' };
      onProgress?.({ peers: [{ ...peer, state: 'running', fetched: 1, sent: 0 }] });
      await node.work;
      return { peers: [{ ...peer, state: 'done', fetched: 3, sent: 4 }] };
    },
    scrub: async (onProgress) => {
      onProgress?.({ ...scrubbed, records: 6 });
      await node.work;
      return scrubbed;
    },
    scrubStatus: () => {
      const run = { isManual: true, state: 'done', startedAtWallMs: 9, elapsedMs: 2.5, error: '' } as const;
      return { periodMs: 86_400_000, completedCount: 1, latestRun: { ...run, report: scrubbed } };
    },
    compact: async () => await node.work,
    pauseWrites: () => Promise.resolve(() => true),
    backup: async () => await node.work,
    copyPast: async () => await node.work,
  };
}
