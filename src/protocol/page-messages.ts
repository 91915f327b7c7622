/**
 * The RPC that fetches missing B+tree pages (core/btree/btree.ts) by id. It is sent only at compatibility levels that store
 * collections as trees.
 */

import { pageIdBytes, type PageId } from '../core/btree/page-id.ts';
import { isTreeName, type TreeName } from '../core/btree/tree-name.ts';
import type { StoredRecord } from '../core/record/record.ts';
import { defineCodecs, record, timeoutMs } from './codec-table.ts';
import { invalidFrame } from './message-frame.ts';
import { listOf, shortText, type Field } from '../core/bytes/field-codecs.ts';

export interface GetPagesRequest {
  readonly kind: 'get-pages';
  readonly timeoutMs: number;
  readonly tree: TreeName;
  /** The pages to fetch; at most `pagesPerRequest`. A request for no page asks the replica to keep the tree's dead pages (retained-trees.ts). */
  readonly names: readonly PageId[];
}

/** The requested pages that the replica has, up to the message size limit. The first page is included whatever its size. */
export interface PagesReply {
  readonly kind: 'pages';
  readonly records: readonly StoredRecord[];
}

/** Maximum pages per request. The reply is then typically about 250 KiB. */
export const pagesPerRequest = 256;

const tree: Field<TreeName> = {
  ...shortText,
  read: (reader) => {
    const text = shortText.read(reader);
    if (!isTreeName(text)) throw invalidFrame('a page request has an invalid tree name');
    return text;
  },
};
const pageIdField: Field<PageId> = {
  bytes: pageIdBytes,
  write: (writer, value) => writer.bytes(value),
  read: (reader) => reader.bytes(pageIdBytes),
};

export const pageRequestCodecs = defineCodecs<GetPagesRequest>({
  'get-pages': [40, { timeoutMs, tree, names: listOf(pageIdField, pagesPerRequest) }],
});

export const pageReplyCodecs = defineCodecs<PagesReply>({
  pages: [168, { records: listOf(record, pagesPerRequest) }],
});
