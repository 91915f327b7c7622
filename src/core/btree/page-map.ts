/**
 * A map whose keys are the names (ids) of B+tree pages.
 *
 * With string keys, lookups were a large part of the cost of a tree update, because V8 interns each `Map` key in the old generation of its
 * heap. So this map is keyed by a small integer hash of the name, and resolves collisions by chaining.
 */

import { outOfRange } from '../errors.ts';
import { equalBytes } from '../bytes/bytes.ts';
import type { PageId } from './page-id.ts';

interface Link<Value> {
  readonly id: PageId;
  readonly tree: string;
  value: Value;
  next: Link<Value> | undefined;
}

/**
 * Page names are unique only within one tree, so pass `tree` if the map holds pages of several trees. The caller must not modify a name
 * after inserting it.
 */
export class PageMap<Value> {
  readonly #chains = new Map<number, Link<Value>>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(id: PageId, tree = ''): Value | undefined {
    return find(this.#chains.get(hashOf(id)), id, tree)?.value;
  }

  has(id: PageId, tree = ''): boolean {
    return find(this.#chains.get(hashOf(id)), id, tree) !== undefined;
  }

  set(id: PageId, value: Value, tree = ''): void {
    const hash = hashOf(id);
    const first = this.#chains.get(hash);
    const link = find(first, id, tree);
    if (link !== undefined) link.value = value;
    else {
      this.#chains.set(hash, { id, tree, value, next: first });
      this.#size++;
    }
  }

  /** Returns the values in insertion order, except that hash collisions may reorder them. */
  values(): Value[] {
    const values: Value[] = [];
    for (const first of this.#chains.values())
      for (let link: Link<Value> | undefined = first; link !== undefined; link = link.next)
        values.push(link.value);
    return values;
  }
}

function find<Value>(first: Link<Value> | undefined, id: PageId, tree: string): Link<Value> | undefined {
  let link = first;
  while (link !== undefined && !(equalBytes(link.id, id) && link.tree === tree)) link = link.next;
  return link;
}

/** The FNV-1a hash, reduced to 30 bits so that V8 can store it without a heap allocation. */
function hashOf(id: PageId): number {
  let hash = 0x811c_9dc5 | 0;
  for (let at = 0; at < id.length; at++) hash = Math.imul(hash ^ (id[at] ?? outOfRange()), 0x0100_0193);
  return hash >>> 2;
}
