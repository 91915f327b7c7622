/** The requests on whole records, on which reads of several keys and key groups are built. */

import type { StoredRecord } from '../../core/record/record.ts';
import { toCurrentValue } from '../consensus/key-state.ts';
import type { ReadOutcome } from '../requests/api/request-outcomes.ts';
import type { Coordinator } from '../coordinator/coordinator.ts';
import type { TreePages } from '../pages/tree-pages.ts';
import type { MultiKeyUpdateRequest, CurrentValue, UpdateOutcome } from '../requests/api/update-request.ts';
import type { ClientRequests } from '../requests/api/client-request.ts';
import type { KeyValueApi, ClockApi } from '../requests/api/client-api.ts';

export interface RecordRequests extends Pick<KeyValueApi, 'scan' | 'watch'>, Pick<ClockApi, 'wallNow'> {
  readonly requests: ClientRequests;
  readonly updateRecords: <Result>(request: MultiKeyUpdateRequest<Result>) => Promise<UpdateOutcome<Result>>;
  readonly runWideRead: Coordinator['runWideRead'];
  readonly pagesOf: (record: StoredRecord | undefined) => TreePages | undefined;
}

/** The value that a read found. If the key still has siblings from an earlier configuration, returns the newest. */
export function extractValue(
  read: Exclude<ReadOutcome, { readonly kind: 'unavailable' }>,
  nowMs: number,
  pages: TreePages | undefined,
): CurrentValue | undefined {
  const current = toCurrentValue(read.record, nowMs, pages);
  if (current === undefined || read.kind !== 'found' || pages !== undefined) return current;
  const { value, contentType, expiresAtMs } = read.version;
  return { ...current, value, contentType, expiresAtMs };
}
