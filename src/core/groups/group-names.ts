/** Validates the names of key groups, and changes to them: no change may move a key out of its group. */

import { byTag } from './named-groups.ts';

const namesMax = 16;
const nameLengthMax = 64;

/** Why these group names are invalid; undefined if they are valid. */
export function problemWithNames(names: readonly string[]): string | undefined {
  if (names.length > namesMax) return `has ${names.length} names, and at most ${namesMax} are allowed`;
  for (const [index, name] of names.entries()) {
    if (names.indexOf(name) !== index) return `has ${JSON.stringify(name)} twice`;
    if (name === byTag || name === '') continue;
    if (name.length > nameLengthMax || !name.isWellFormed())
      return `has a name of ${name.length} characters, and at most ${nameLengthMax} are allowed`;
    if (name.includes('{'))
      return `has ${JSON.stringify(name)}: "${byTag}" alone stands for keys with a {tag}`;
    if (/^@db(?:[1-9]|1[0-5])\//.test(name))
      return `has ${JSON.stringify(name)}: leave out the database, since a group has the keys of all of them`;
    const other = names.find((each) => each !== '' && each !== name && name.startsWith(each));
    if (other !== undefined)
      return `has ${JSON.stringify(name)}, which overlaps ${JSON.stringify(other)}: leave one of them out`;
  }
  return undefined;
}

/** Why this change of group names is not allowed; undefined if it is. */
export function problemWithChange(before: readonly string[], after: readonly string[]): string | undefined {
  const gone = before.find((name) => !after.includes(name));
  if (gone !== undefined) return `${JSON.stringify(gone)} has to stay, since there may be keys in this group`;
  const added = after.filter((name) => !before.includes(name));
  if (added.length === 0 || before.length === 0) return undefined;
  if (before.includes('')) return 'the group "" already covers all other keys';
  return added.includes(byTag)
    ? `"${byTag}" has to come first, since keys with a {tag} may be in another group`
    : undefined;
}
