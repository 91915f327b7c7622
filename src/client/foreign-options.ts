/** Refuses the options of other libraries and of other methods, where ignoring one would drop a condition, a bound or an expiry. */

/** Lower-case names of options, separated by spaces, and what to do instead. */
type ForeignOptions = readonly [names: string, advice: string];

const expiryNames =
  'ex px exat pxat expirein expiresin expireat expiresat expiresatms expiration expirationttl';
const expiries: ForeignOptions = [expiryNames, 'use ttlMs, in milliseconds'];
const conditionNames = 'nx xx ifversion ifabsent';
const conditions: ForeignOptions = [
  conditionNames,
  'check the value in your function, or use put with a condition',
];
const writes: readonly ForeignOptions[] = [
  expiries,
  ['nx', 'use ifAbsent'],
  ['xx', 'use ifVersion'],
  ['keepttl', 'use update, which keeps the expiry'],
];
const listings: readonly ForeignOptions[] = [
  ['order orderby sort direction desc descending rev scanindexforward', 'use reverse'],
  ['gt gte from min since startat startkey', 'use start, which is inclusive'],
  ['lt lte to max until before endat endbefore endkey', 'use end, which is exclusive'],
  ['after startafter exclusivestartkey offset skip page', 'use the cursor of the previous page'],
  ['count take pagesize maxkeys', 'use limit'],
  ['match pattern filter where delimiter', 'use prefix, or filter the entries'],
];

/** Options of other libraries and of other methods, which would restrict a call if they were supported. */
const foreignOptionsByMethod: Readonly<Partial<Record<string, readonly ForeignOptions[]>>> = {
  put: writes,
  putMany: writes,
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

/** Throws a `TypeError` that names what to write instead. */
export function refuseForeignOptions(method: string, options: object): void {
  for (const [names, advice] of foreignOptionsByMethod[method] ?? []) {
    for (const [name, value] of Object.entries(options)) {
      // `false` turns an option off, except in DynamoDB's way to ask for descending order.
      const isSet = value !== undefined && (value !== false || name === 'ScanIndexForward');
      if (isSet && ` ${names} `.includes(` ${name.toLowerCase()} `))
        throw new TypeError(`${method} has no option "${name}": ${advice}`);
    }
  }
}
