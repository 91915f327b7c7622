/**
 * A map whose keys are the names (ids) of B+tree pages.
 *
 * With string keys, lookups were a large part of the cost of a tree update, because V8 interns each `Map` key in the old generation of its
 * heap. So this map is keyed by a small integer hash of the name, and resolves collisions by chaining.
 */

import { outOfRange } from '../errors.ts';
import { equalBytes } from '../bytes/bytes.ts';
import type { PageName } from '../pages/page-name.ts';

interface Link<Value> {
  readonly name: PageName;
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

  get(name: PageName, tree = ''): Value | undefined {
    return find(this.#chains.get(hashOf(name)), name, tree)?.value;
  }

  has(name: PageName, tree = ''): boolean {
    return find(this.#chains.get(hashOf(name)), name, tree) !== undefined;
  }

  set(name: PageName, value: Value, tree = ''): void {
    const hash = hashOf(name);
    const first = this.#chains.get(hash);
    const link = find(first, name, tree);
    if (link !== undefined) link.value = value;
    else {
      this.#chains.set(hash, { name, tree, value, next: first });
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

function find<Value>(first: Link<Value> | undefined, name: PageName, tree: string): Link<Value> | undefined {
  let link = first;
  while (link !== undefined && !(equalBytes(link.name, name) && link.tree === tree)) link = link.next;
  return link;
}

/** The FNV-1a hash, reduced to 30 bits so that V8 can store it without a heap allocation. */
function hashOf(name: PageName): number {
  let hash = 0x811c_9dc5 | 0;
  for (let at = 0; at < name.length; at++) hash = Math.imul(hash ^ (name[at] ?? outOfRange()), 0x0100_0193);
  return hash >>> 2;
}
