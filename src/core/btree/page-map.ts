/**
 * A map whose keys are the ids of B+tree pages.
 *
 * With string keys, lookups were a large part of the cost of a tree update, because V8 interns each `Map` key in the old generation of its
 * heap. So this map is keyed by a small integer hash of the name, and resolves collisions by chaining.
 */

import { outOfRange } from '../errors.ts';
import { equalBytes } from '../bytes/bytes.ts';
import type { PageId } from './page-id.ts';

interface ChainNode<Value> {
  readonly id: PageId;
  readonly treeName: string;
  value: Value;
  next: ChainNode<Value> | undefined;
}

/**
 * Page names are unique only within one tree, so pass `treeName` if the map holds pages of several trees. The caller must not modify a name
 * after inserting it.
 */
export class PageMap<Value> {
  readonly #chains = new Map<number, ChainNode<Value>>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(id: PageId, treeName = ''): Value | undefined {
    return find(this.#chains.get(hashPageId(id)), id, treeName)?.value;
  }

  has(id: PageId, treeName = ''): boolean {
    return find(this.#chains.get(hashPageId(id)), id, treeName) !== undefined;
  }

  set(id: PageId, value: Value, treeName = ''): void {
    const hash = hashPageId(id);
    const first = this.#chains.get(hash);
    const node = find(first, id, treeName);
    if (node !== undefined) node.value = value;
    else {
      this.#chains.set(hash, { id, treeName, value, next: first });
      this.#size++;
    }
  }

  /** Returns the values in insertion order, except that hash collisions may reorder them. */
  values(): Value[] {
    const values: Value[] = [];
    for (const first of this.#chains.values())
      for (let node: ChainNode<Value> | undefined = first; node !== undefined; node = node.next)
        values.push(node.value);
    return values;
  }
}

function find<Value>(
  first: ChainNode<Value> | undefined,
  id: PageId,
  treeName: string,
): ChainNode<Value> | undefined {
  let node = first;
  while (node !== undefined && !(equalBytes(node.id, id) && node.treeName === treeName)) node = node.next;
  return node;
}

/** The FNV-1a hash, reduced to 30 bits so that V8 can store it without a heap allocation. */
function hashPageId(id: PageId): number {
  let hash = 0x811c_9dc5 | 0;
  for (let index = 0; index < id.length; index++)
    hash = Math.imul(hash ^ (id[index] ?? outOfRange()), 0x0100_0193);
  return hash >>> 2;
}
