/** Asks for missing B+tree pages (core/pages/page-tree.ts) by name. Sent only at compatibility levels that store collections as trees. */

import { nameBytes, type PageName } from '../core/pages/page-name.ts';
import { isTreeName, type TreeName } from '../core/pages/tree-name.ts';
import type { StoredRecord } from '../core/record/record.ts';
import { formsOf, record, timeoutMs } from './message-form.ts';
import { invalidFrame } from './message-frame.ts';
import { items, shortText, type Field } from '../core/fields.ts';

export interface GetPagesRequest {
  readonly kind: 'get-pages';
  readonly timeoutMs: number;
  readonly tree: TreeName;
  /** At most `pagesPerRequest`. */
  readonly names: readonly PageName[];
}

/** The requested pages that the receiver has, as far as they fit into one message; at least one. */
export interface PagesReply {
  readonly kind: 'pages';
  readonly records: readonly StoredRecord[];
}

/** About 250 KiB in most cases. */
export const pagesPerRequest = 256;

const tree: Field<TreeName> = {
  ...shortText,
  read: (reader) => {
    const text = shortText.read(reader);
    if (!isTreeName(text)) throw invalidFrame('a page request with an invalid tree name');
    return text;
  },
};
const name: Field<PageName> = {
  bytes: nameBytes,
  write: (writer, value) => writer.bytes(value),
  read: (reader) => reader.bytes(nameBytes),
};

export const pageRequests = formsOf<GetPagesRequest>({
  'get-pages': [40, { timeoutMs, tree, names: items(name, pagesPerRequest) }],
});

export const pageReplies = formsOf<PagesReply>({
  pages: [168, { records: items(record, pagesPerRequest) }],
});
