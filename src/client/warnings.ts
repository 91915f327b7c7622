/**
 * Warnings about calls that succeed, but probably do not do what the programmer meant. They are not errors, because existing programs make
 * such calls. Each warning is printed once per process.
 */

const printed = new Set<string>();

/** `topic` identifies the warning. It must come from a small set, because all topics stay in memory. */
export function warnOnce(topic: string, advice: string): void {
  if (printed.has(topic)) return;
  printed.add(topic);
  console.warn(`mini-dynamo: ${topic}: ${advice}`);
}

/** For tests, which share a process. */
export function forgetWarnings(): void {
  printed.clear();
}

/** Lower-case names of options, separated by spaces, and what to do instead. */
type IgnoredOptions = readonly [names: string, advice: string];

const expiryNames =
  'ex px exat pxat expirein expiresin expireat expiresat expiresatms expiration expirationttl';
const expiries: IgnoredOptions = [expiryNames, 'use ttlMs, in milliseconds'];
const conditionNames = 'nx xx ifversion ifabsent';
const conditions: IgnoredOptions = [
  conditionNames,
  'check the value in your function, or use put with a condition',
];
const listings: readonly IgnoredOptions[] = [
  ['order orderby sort direction desc descending rev scanindexforward', 'use reverse'],
  ['gt gte from min since startat startkey', 'use start, which is inclusive'],
  ['lt lte to max until before endat endbefore endkey', 'use end, which is exclusive'],
  ['after startafter exclusivestartkey offset skip page', 'use the cursor of the previous page'],
  ['count take pagesize maxkeys', 'use limit'],
  ['match pattern filter where delimiter', 'use prefix, or filter the entries'],
];

/** Options of other libraries and of other methods, which would restrict a call if they were supported. */
const ignoredOptionsByMethod: Readonly<Partial<Record<string, readonly IgnoredOptions[]>>> = {
  put: [
    expiries,
    ['nx', 'use ifAbsent'],
    ['xx', 'use ifVersion'],
    ['keepttl', 'use update, which keeps the expiry'],
  ],
  add: [expiries, ['min minimum', 'use least'], ['max maximum', 'use most'], [conditionNames, 'use update']],
  update: [expiries, conditions],
  merge: [expiries],
  transact: [[`${expiryNames} ttlms`, 'pass ttlMs to set or add'], conditions],
  once: [expiries, conditions],
  set: [[`${expiryNames} ttl`, expiries[1]], conditions],
  keys: [
    ['match pattern', 'use prefix'],
    ['limit cursor reverse start end', 'use list'],
  ],
  list: listings,
  entries: listings,
};

export function warnOfIgnoredOptions(method: string, options: object): void {
  for (const [names, advice] of ignoredOptionsByMethod[method] ?? []) {
    for (const [name, value] of Object.entries(options)) {
      // `false` turns an option off, except in DynamoDB's way to ask for descending order.
      const isSet = value !== undefined && (value !== false || name === 'ScanIndexForward');
      if (isSet && ` ${names} `.includes(` ${name.toLowerCase()} `))
        warnOnce(`${method} ignores the option "${name}"`, advice);
    }
  }
}

/** What `JSON.stringify` makes of the values that it cannot represent. A text without any of these needs no inspection. */
const lossPattern = /\{\}|null|\{"0":|\{"type":"Buffer"|"_readableState"/;

/** Warns if `json`, the JSON text of `value`, has lost the content of a nested value. */
export function warnOfLostContent(value: unknown, json: string): void {
  if (!lossPattern.test(json)) return;
  const parents = isSerializedByFields(value) ? [value] : [];
  for (let parent = parents.pop(); parent !== undefined; parent = parents.pop()) {
    for (const [name, member] of Object.entries<unknown>(parent)) {
      const loss = describeLoss(member);
      if (loss !== undefined)
        warnOnce(
          `a nested ${loss}`,
          `JSON cannot represent it, so convert or await the field "${name}" first`,
        );
      else if (isSerializedByFields(member)) parents.push(member);
    }
  }
}

/** Whether JSON would hold a stream's internal fields instead of its content. */
export function isNodeStream(value: unknown): boolean {
  return (
    isSerializedByFields(value) && typeof value['pipe'] === 'function' && typeof value['on'] === 'function'
  );
}

function describeLoss(value: unknown): string | undefined {
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : `${value} is stored as null`;
  if (ArrayBuffer.isView(value) && value.constructor.name === 'Buffer')
    return 'Buffer is stored as a plain object';
  if (isNodeStream(value)) return 'stream is stored without its content';
  if (!isSerializedByFields(value)) return undefined;
  // `instanceof` would fail under Jest, where values may come from another JavaScript realm.
  const type = Object.prototype.toString.call(value).slice('[object '.length, -1);
  if (type === 'Object' || type === 'Array') return undefined;
  if (ArrayBuffer.isView(value)) return `${type} is stored as a plain object`;
  return JSON.stringify(value) === '{}' ? `${type} is stored as {}` : undefined;
}

function isSerializedByFields(value: unknown): value is Record<string, unknown> {
  return (
    typeof value === 'object' && value !== null && !('toJSON' in value && typeof value.toJSON === 'function')
  );
}
