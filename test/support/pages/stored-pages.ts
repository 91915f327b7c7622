/** An in-memory store of B+tree pages. As in the real store, each page is written once, and page names are never reused. */

import { NewPages, type PageId } from '../../../src/core/btree/page-id.ts';
import type { PageLimits } from '../../../src/core/btree/page-split.ts';
import { BTree, type PageSource } from '../../../src/core/btree/btree.ts';
import { decodePage, isTreePage, referencedIds, type Page } from '../../../src/core/btree/page.ts';

export class StoredPages implements PageSource {
  readonly #pages = new Map<string, Uint8Array>();
  readonly #limits: PageLimits;
  #versions = 0;

  constructor(limits: PageLimits) {
    this.#limits = limits;
  }

  getPage(name: PageId): Page | undefined {
    const bytes = this.#pages.get(formatPageName(name));
    return bytes && decodePage(bytes);
  }

  /** Stores the new pages of a tree. Returns the tree as decoded from the stored bytes, and the sizes of the new pages. */
  commit(tree: BTree): { readonly tree: BTree; readonly written: readonly number[] } {
    const pages = new NewPages({ wallMs: 1_000 + this.#versions++, counter: 0, actor: 'n1.a' });
    const root = decodePage(tree.write(pages));
    if (!isTreePage(root)) throw new Error('a root is a page of a tree');
    for (const { id, bytes } of pages.pages) {
      const missing = referencedIds(decodePage(bytes)).find(
        (descendants) => !this.#pages.has(formatPageName(descendants)),
      );
      if (missing !== undefined) throw new Error('a page comes before one that it refers to');
      if (this.#pages.has(formatPageName(id))) throw new Error('a name is used twice');
      this.#pages.set(formatPageName(id), bytes);
    }
    return {
      tree: new BTree(root, this, this.#limits),
      written: pages.pages.map(({ bytes }) => bytes.length),
    };
  }

  /** The bytes of all pages below a root. */
  descendants(root: Page): Uint8Array[] {
    return referencedIds(root).flatMap((name) => {
      const bytes = this.#pages.get(formatPageName(name));
      if (bytes === undefined) throw new Error('a page is missing');
      return [bytes, ...this.descendants(decodePage(bytes))];
    });
  }
}

/** A page name as a string, for sets and comparisons in tests. */
export function formatPageName(name: Uint8Array): string {
  return name.join();
}
