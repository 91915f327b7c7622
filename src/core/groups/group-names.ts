/** Validates the list of key group names, and validates any change to that list. A change must not move any key out of its group. */

import { hashTagGroupName } from './named-groups.ts';

const namesMax = 16;
const nameLengthMax = 64;

/** Returns the reason why the group names are invalid; undefined if they are valid. */
export function validateGroupNames(names: readonly string[]): string | undefined {
  if (names.length > namesMax) return `has ${names.length} names; at most ${namesMax} are allowed`;
  for (const [index, name] of names.entries()) {
    if (names.indexOf(name) !== index) return `has ${JSON.stringify(name)} twice`;
    if (name === hashTagGroupName || name === '') continue;
    if (name.length > nameLengthMax || !name.isWellFormed())
      return `has a name of ${name.length} characters; a name must be valid Unicode of at most ${nameLengthMax} characters`;
    if (name.includes('{'))
      return `has ${JSON.stringify(name)}, but "{" is allowed only in the name "${hashTagGroupName}", which groups keys by hash tag`;
    if (/^@db(?:[1-9]|1[0-5])\//.test(name))
      return `has ${JSON.stringify(name)}: remove the database prefix, since a group covers all databases`;
    const other = names.find(
      (candidate) => candidate !== '' && candidate !== name && name.startsWith(candidate),
    );
    if (other !== undefined)
      return `has ${JSON.stringify(name)}, which overlaps ${JSON.stringify(other)}: remove one of them`;
  }
  return undefined;
}

/** Returns the reason why the list of groups may not change from `before` to `after`; undefined if the change is allowed. */
export function validateGroupChange(before: readonly string[], after: readonly string[]): string | undefined {
  const removed = before.find((name) => !after.includes(name));
  if (removed !== undefined)
    return `${JSON.stringify(removed)} cannot be removed, since the group may contain keys`;
  const added = after.filter((name) => !before.includes(name));
  if (added.length === 0 || before.length === 0) return undefined;
  if (before.includes('')) return 'no group can be added, since the group "" already covers all other keys';
  return added.includes(hashTagGroupName)
    ? `"${hashTagGroupName}" cannot be added once other groups exist, since they may already contain keys with a {tag}`
    : undefined;
}
