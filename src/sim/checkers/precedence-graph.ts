/** A graph of "must take effect before" constraints. An order that meets them all exists exactly if the graph has no cycle. */

export interface Precedence<Vertex> {
  readonly before: Vertex;
  readonly after: Vertex;
  readonly reason: string;
}

export class PrecedenceGraph<Vertex> {
  readonly #edges = new Map<Vertex, Precedence<Vertex>[]>();

  /** Adds a constraint, unless a vertex is undefined or both are the same. */
  add(before: Vertex | undefined, reason: string, after: Vertex | undefined): void {
    if (before === undefined || after === undefined || before === after) return;
    const edges = this.#edges.get(before) ?? [];
    edges.push({ before, after, reason });
    this.#edges.set(before, edges);
  }

  /** Returns a shortest cycle, or an empty list if there is none. */
  findCycle(): readonly Precedence<Vertex>[] {
    const cycles = this.#findUnsortable().map((vertex) => this.#findCycleThrough(vertex));
    return (
      cycles.filter(({ length }) => length > 0).sort((left, right) => left.length - right.length)[0] ?? []
    );
  }

  /** The vertices that a topological sort (Kahn 1962) leaves over: those in or after a cycle. */
  #findUnsortable(): Vertex[] {
    const inDegrees = new Map<Vertex, number>();
    for (const { after } of [...this.#edges.values()].flat())
      inDegrees.set(after, (inDegrees.get(after) ?? 0) + 1);
    const sorted = [...this.#edges.keys()].filter((vertex) => !inDegrees.has(vertex));
    for (const vertex of sorted) {
      for (const { after } of this.#edges.get(vertex) ?? []) {
        const inDegree = (inDegrees.get(after) ?? 0) - 1;
        inDegrees.set(after, inDegree);
        if (inDegree === 0) sorted.push(after);
      }
    }
    return [...inDegrees.keys()].filter((vertex) => inDegrees.get(vertex) !== 0);
  }

  /** Searches breadth first. */
  #findCycleThrough(start: Vertex): Precedence<Vertex>[] {
    const reachedBy = new Map<Vertex, Precedence<Vertex> | undefined>([[start, undefined]]);
    for (const vertex of reachedBy.keys()) {
      for (const edge of this.#edges.get(vertex) ?? []) {
        if (!reachedBy.has(edge.after)) reachedBy.set(edge.after, edge);
        if (edge.after !== start) continue;
        const cycle = [edge];
        for (let last = reachedBy.get(vertex); last !== undefined; last = reachedBy.get(last.before))
          cycle.unshift(last);
        return cycle;
      }
    }
    return [];
  }
}
