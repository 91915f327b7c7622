/**
 * Merge functions for keys that keep siblings: `await db.merge<string[]>('tags/1', unionOfSets)`.
 *
 * Each merges several JSON values into one. They are commutative, associative and idempotent (state-based CRDTs), so all clients converge
 * on the same JSON text, regardless of the order and number of merges. Each throws a `TypeError` for a value of the wrong shape, because
 * guessing would lose data.
 */

/** Merges several values into one. May return `undefined` for an empty list. */
export type Merge<Value> = (values: readonly Value[]) => Value | undefined;

/** A value with the time of its write, as Unix time in milliseconds. */
export interface Stamped<Value> {
  readonly value: Value;
  readonly at: number;
}

/** Wraps a value with a timestamp for `lastWriter`. The timestamp is later than `replaced.at`, even if the local clock is behind. */
export function stamp<Value>(value: Value, replaced?: Stamped<unknown>): Stamped<Value> {
  return { value, at: Math.max(Date.now(), (replaced?.at ?? 0) + 1) };
}

/** Last write wins: returns the value with the latest timestamp, and drops the rest. With clock skew, an older value may win. */
export function lastWriter<Value>(values: readonly Stamped<Value>[]): Stamped<Value> | undefined {
  let last: Stamped<Value> | undefined;
  for (const stamped of values) {
    if (typeof toFields(stamped)['at'] !== 'number')
      throw createShapeError('lastWriter', '{ value, at }', stamped);
    if (last === undefined || isLater(stamped, last)) last = stamped;
  }
  return last;
}

function isLater(left: Stamped<unknown>, right: Stamped<unknown>): boolean {
  // All clients must break a tie in the same way.
  return left.at === right.at ? JSON.stringify(left) > JSON.stringify(right) : left.at > right.at;
}

/**
 * Merges sets, stored as arrays, into their union. The result is sorted by the members' JSON text. A removed member reappears if a sibling
 * still contains it. To support removal, use `mapsByField(lastWriter)`.
 */
export function unionOfSets<Member>(sets: readonly (readonly Member[])[]): Member[] {
  const texts = sets.flatMap((set) => {
    if (!Array.isArray(set)) throw createShapeError('unionOfSets', 'arrays', set);
    return set.map(toCanonicalJson);
  });
  return [...new Set(texts)].sort().map((text) => JSON.parse(text) as Member);
}

/**
 * Merges objects field by field. Pass one merge function for all fields, or an object with a merge function per field. A removed field
 * reappears if a sibling still contains it, so write `stamp(null)` instead of removing the field.
 */
export function mapsByField<Value>(
  merge: Merge<Value>,
): (maps: readonly Readonly<Record<string, Value>>[]) => Record<string, Value>;
export function mapsByField<Fields extends object>(merges: {
  readonly [Name in keyof Fields]-?: Merge<Exclude<Fields[Name], undefined>>;
}): (maps: readonly Fields[]) => Fields;
export function mapsByField(
  merges: Merge<unknown> | Readonly<Record<string, Merge<unknown>>>,
): (maps: readonly object[]) => object {
  return (maps) => {
    const valuesByName = groupByField(maps, 'mapsByField');
    const merged = valuesByName.map(([name, values]) => {
      const merge = typeof merges === 'function' ? merges : Object.hasOwn(merges, name) && merges[name];
      if (!merge) throw new TypeError(`mapsByField has no merge function for the field ${name}`);
      return [name, merge(values)] as const;
    });
    return Object.fromEntries(merged.filter(([, value]) => value !== undefined));
  };
}

/**
 * Merges grow-only counters (G-Counters), such as `{ "phone": 3, "laptop": 5 }`, by taking the maximum count of each actor. The
 * counter's value is the sum of the counts. Each actor must increment only its own count, one increment at a time. To support decrements,
 * count them in a second counter.
 */
export function countersByActor(
  counters: readonly Readonly<Record<string, number>>[],
): Record<string, number> {
  const maxima = groupByField(counters, 'countersByActor').map(([actor, counts]) => {
    const invalid = counts.find((count) => typeof count !== 'number');
    if (invalid !== undefined) throw createShapeError('countersByActor', 'a number for each actor', invalid);
    return [actor, Math.max(...(counts as number[]))] as const;
  });
  return Object.fromEntries(maxima);
}

/** Groups the values of all objects by field, sorted by field name. */
function groupByField(maps: readonly object[], functionName: string): [name: string, values: unknown[]][] {
  const valuesByName = new Map<string, unknown[]>();
  for (const map of maps) {
    if (!isPlainObject(map)) throw createShapeError(functionName, 'objects', map);
    for (const [name, value] of Object.entries(map)) {
      const values = valuesByName.get(name);
      if (values === undefined) valuesByName.set(name, [value]);
      else values.push(value);
    }
  }
  return sortByName([...valuesByName]);
}

/** Canonical JSON: equal values give the same text, whatever the order of their fields. */
function toCanonicalJson(value: unknown): string {
  return JSON.stringify(value, (_, inner: unknown) =>
    isPlainObject(inner) ? Object.fromEntries(sortByName(Object.entries(inner))) : inner,
  );
}

function sortByName<Value>(entries: [name: string, Value][]): [name: string, Value][] {
  return entries.sort(([left], [right]) => (left < right ? -1 : 1));
}

function isPlainObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function toFields(value: unknown): Readonly<Record<string, unknown>> {
  return isPlainObject(value) ? { ...value } : {};
}

function createShapeError(functionName: string, expected: string, value: unknown): TypeError {
  const text = JSON.stringify(value) as string | undefined;
  return new TypeError(
    `${functionName} expects ${expected}, but one value is ${text?.slice(0, 60) ?? typeof value}`,
  );
}
