/** Edits members of the top-level object in a JSON file, and preserves all other text, including formatting and comments. */

import { toStrictJson, withoutComments } from './commented-json.ts';

interface Member {
  readonly name: string;
  readonly start: number;
  readonly valueStart: number;
  readonly end: number;
}

/** Replaces the member `name` in `json`, or appends it. `json` must be the text of a valid object, and `value` is JSON text too. */
export function withMember(json: string, name: string, value: string): string {
  const { members, closeIndex } = scanMembers(toStrictJson(json));
  const member = members.find((candidate) => candidate.name === name);
  if (member !== undefined) return json.slice(0, member.valueStart) + value + json.slice(member.end);
  const last = members.at(-1);
  const end = last?.end ?? toStrictJson(json).indexOf('{') + 1;
  const rest = json.slice(end, closeIndex);
  // Preserve any trailing comma or comment after the last member.
  const trailer = rest.trimEnd();
  const comma = last === undefined || withoutComments(trailer).includes(',') ? '' : ',';
  const whitespace =
    trailer.includes('//') && !detectMemberWhitespace(json).includes('\n')
      ? '\n'
      : detectMemberWhitespace(json);
  const newMember = `${whitespace}${JSON.stringify(name)}: ${value}`;
  return `${json.slice(0, end)}${comma}${trailer}${newMember}${rest.slice(trailer.length)}${json.slice(closeIndex)}`;
}

/** Removes the member `name` from the text of an object. Comments around the member are preserved. */
export function withoutMember(json: string, name: string): string {
  const { members } = scanMembers(toStrictJson(json));
  const index = members.findIndex((candidate) => candidate.name === name);
  const member = members[index];
  if (member === undefined) return json;
  const findCommaAfter = ({ end }: Member): number | undefined => {
    const match = /^\s*,/.exec(withoutComments(json).slice(end));
    return match === null ? undefined : end + match[0].length - 1;
  };
  const previous = members[index - 1];
  const commaIndex = findCommaAfter(member) ?? (previous && findCommaAfter(previous));
  const rest = commaIndex === undefined ? json : json.slice(0, commaIndex) + json.slice(commaIndex + 1);
  const shift = commaIndex !== undefined && commaIndex < member.start ? 1 : 0;
  const before = rest.slice(0, member.start - shift).replace(/[ \t]+$/, '');
  const after = rest.slice(member.end - shift);
  if (!before.endsWith('\n')) return before + after;
  // Remove the line if it contained only the member. If a comment remains on the line, keep its indentation.
  const restOfLine = /^[ \t]*(\r?\n)?/.exec(after);
  const indent = restOfLine?.[1] === undefined ? rest.slice(before.length, member.start - shift) : '';
  return before + indent + after.slice(restOfLine?.[0].length);
}

/** The text of a member's value, with its comments; undefined if the object has no such member. */
export function memberText(json: string, name: string): string | undefined {
  const member = scanMembers(toStrictJson(json)).members.find((candidate) => candidate.name === name);
  return member && json.slice(member.valueStart, member.end);
}

/** Edits JSON text to represent `value`, changing as few object members as possible. New values are written on a single line. */
export function withValue(json: string, value: unknown): string {
  const current: unknown = JSON.parse(toStrictJson(json));
  if (JSON.stringify(current) === JSON.stringify(value)) return json;
  if (!isObject(current) || !isObject(value)) return formatInlineJson(value);
  let text = json;
  for (const [name, memberValue] of Object.entries(value)) {
    if (Object.hasOwn(current, name) && JSON.stringify(current[name]) === JSON.stringify(memberValue))
      continue;
    const oldText = memberText(text, name);
    text = withMember(
      text,
      name,
      oldText === undefined ? formatInlineJson(memberValue) : withValue(oldText, memberValue),
    );
  }
  for (const name of Object.keys(current)) if (!Object.hasOwn(value, name)) text = withoutMember(text, name);
  return text;
}

/** Formats a value as one line of JSON, with spaces after commas and colons. */
export function formatInlineJson(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(formatInlineJson).join(', ')}]`;
  if (!isObject(value)) return JSON.stringify(value);
  const members = Object.entries(value).map(
    ([name, memberValue]) => `${JSON.stringify(name)}: ${formatInlineJson(memberValue)}`,
  );
  return members.length === 0 ? '{}' : `{ ${members.join(', ')} }`;
}

/** The whitespace that precedes each member of the object, such as a newline and two spaces. */
export function detectMemberWhitespace(json: string): string {
  const [, opening = '', whitespace = ' '] = /^(\s*\{)(\s*)"/.exec(toStrictJson(json)) ?? [];
  const lineEnd = /\r?\n(?=[ \t]*$)/.exec(whitespace);
  if (lineEnd === null) return whitespace.slice(0, 1);
  return /^\r?\n[ \t]*/.exec(json.slice(opening.length + lineEnd.index))?.[0] ?? lineEnd[0];
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function scanMembers(json: string): { readonly members: readonly Member[]; readonly closeIndex: number } {
  const members: Member[] = [];
  let depth = 0;
  let name: { readonly text: string; readonly start: number } | undefined;
  let valueStart = 0;
  let closeIndex = json.length;
  for (const { 0: token, index } of json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]/g)) {
    if (token === '{' || token === '[') {
      depth++;
    } else if (depth > 1) {
      if (token === '}' || token === ']') depth--;
    } else if (token === ':') {
      valueStart = index + 1 + (/^\s*/.exec(json.slice(index + 1))?.[0].length ?? 0);
    } else if (token === ',' || token === '}') {
      const end = index - (/\s*$/.exec(json.slice(valueStart, index))?.[0].length ?? 0);
      if (name !== undefined) members.push({ name: name.text, start: name.start, valueStart, end });
      name = undefined;
      if (token === '}') closeIndex = index;
    } else {
      name ??= { text: String(JSON.parse(token)), start: index };
    }
  }
  return { members, closeIndex };
}
