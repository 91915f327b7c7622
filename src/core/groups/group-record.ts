/** Recognizes the record that stores a key group (replica/groups/group-tree.ts). */

import type { StoredRecord } from '../record/record.ts';
import { possibleRecords } from '../record/write-intent.ts';

/** The content type that distinguishes a group from a value stored under the same key before groups were enabled. */
export const groupType = 'application/vnd.mini-dynamo.group';

/** Whether a record holds the keys of a group. A write intent does if its before or after image does. */
export function holdsGroup(record: StoredRecord): boolean {
  return possibleRecords(record).some((each) => each.isTree && each.hasContentType(groupType));
}
