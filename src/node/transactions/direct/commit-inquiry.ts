/**
 * A replica's answer to a coordinator that is in doubt about a direct commit (rule D7 in docs/internals/consensus.md). The coordinator's own
 * replica answers too: without its promises, a late write-back could store one version of a discarded attempt there.
 */

import { compareTimes, type HlcTime } from '../../../core/clock/hybrid-logical-clock.ts';
import { buildRun } from '../../../core/record/entry-run.ts';
import type { StoredRecord } from '../../../core/record/record.ts';
import { unknownDirectCommit } from '../../../core/record/tagged-fields.ts';
import { possibleRecords } from '../../../core/record/write-intent.ts';
import type { InquiryReply } from '../../../protocol/direct-commit-messages.ts';
import type { Store } from '../../../storage/store.ts';
import type { NodeContext } from '../../quorum/node-context.ts';

/**
 * Never rejects. `ageMsMax` is the maximum age of the ballot. A peer's unreadable version may hide the only trace. The coordinator's cannot,
 * and is not repaired while its key is held.
 */
export async function answerInquiry(
  { replica, checksum, store }: Pick<NodeContext, 'replica' | 'checksum'> & { readonly store: Store },
  prepares: readonly StoredRecord[],
  ageMsMax: number,
  role: 'coordinator' | 'peer' = 'peer',
): Promise<InquiryReply> {
  const refusals = await replica.promise(buildRun(prepares, checksum), { ageMsMax });
  // A higher ballot fences the attempts as well. So does a lost disk: they will have expired by the end of the rebuild.
  let isFenced = refusals.every(({ code }) => code === 'CLAIMED' || code === 'NOT_READY');
  let mayLackTraces = prepares.some((prepare) => store.commits.isCached(prepare));
  const traces: HlcTime[] = [];
  // An attempt that was accepted earlier may still be on its way to the disk.
  await store.sync().catch(() => (isFenced = false));
  for (const { key, token } of prepares) {
    const version = await Promise.resolve(store.get(key, token)).catch(
      () => void (isFenced &&= role === 'coordinator'),
    );
    const [trace] = version === undefined ? [] : listTraces(version);
    if (trace === undefined) continue;
    mayLackTraces ||= compareTimes(trace, unknownDirectCommit) === 0;
    traces.push(trace);
  }
  // A node that does not fsync every write would refuse each rewrite, and the coordinator would log them without end.
  const hasPromised = isFenced && refusals.length === 0 && (store.syncsBeforeAck || role === 'coordinator');
  return { kind: 'traces', isFenced, hasPromised, mayLackTraces, traces };
}

/** An intent's before image comes first. Its after image descends from the same version. */
function listTraces(version: StoredRecord): readonly HlcTime[] {
  return possibleRecords(version).flatMap(({ history }) => history?.lastDirectCommit ?? []);
}
