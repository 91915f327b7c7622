/** Finds the nested values that `JSON.stringify` silently drops or garbles. */

/** What `JSON.stringify` makes of the values that it cannot represent. A text without any of these needs no inspection. */
const lossPattern = /\{\}|null|\{"0":|\{"type":"Buffer"|"_readableState"/;

/** Throws a `TypeError` if `json`, the JSON text of `value`, has lost the content of a nested value. */
export function refuseLostContent(value: unknown, json: string): void {
  if (!lossPattern.test(json)) return;
  const parents = isSerializedByFields(value) ? [value] : [];
  for (let parent = parents.pop(); parent !== undefined; parent = parents.pop()) {
    for (const [name, member] of Object.entries<unknown>(parent)) {
      const loss = describeLoss(member);
      if (loss !== undefined) throw new TypeError(`the field "${name}" cannot be stored as JSON: ${loss}`);
      if (isSerializedByFields(member)) parents.push(member);
    }
  }
}

/** Whether JSON would hold a stream's internal fields instead of its content. */
export function isNodeStream(value: unknown): boolean {
  return (
    isSerializedByFields(value) && typeof value['pipe'] === 'function' && typeof value['on'] === 'function'
  );
}

const conversions: Readonly<Partial<Record<string, string>>> = {
  Set: 'store Array.from(value)',
  Map: 'store Object.fromEntries(value)',
  Promise: 'await it',
};

function describeLoss(value: unknown): string | undefined {
  if (typeof value === 'number')
    return Number.isFinite(value) ? undefined : `${value} would become null, so store null or a string`;
  if (ArrayBuffer.isView(value) && value.constructor.name === 'Buffer')
    return "a Buffer would become a plain object, so store toString('base64')";
  if (isNodeStream(value)) return 'a stream would lose its content, so read it into a string first';
  if (!isSerializedByFields(value)) return undefined;
  // `instanceof` would fail under Jest, where values may come from another JavaScript realm.
  const type = Object.prototype.toString.call(value).slice('[object '.length, -1);
  if (type === 'Object' || type === 'Array') return undefined;
  if (ArrayBuffer.isView(value)) return `a ${type} would become a plain object, so store Array.from(value)`;
  return JSON.stringify(value) === '{}'
    ? `its ${type} would become {}, so ${conversions[type] ?? 'convert it to a plain object'}`
    : undefined;
}

function isSerializedByFields(value: unknown): value is Record<string, unknown> {
  return (
    typeof value === 'object' && value !== null && !('toJSON' in value && typeof value.toJSON === 'function')
  );
}
