/**
 * Turns zod validation errors into messages that name the field, its value and the allowed values.
 *
 * Schemas state the allowed values as "must be …", so every problem reads like
 * `nodes[1].addr is "x", but must be host:port, …`.
 */

import type * as z from 'zod';

import { redactAddress } from '../redact-credentials.ts';

/** Returns one message for each validation error and each unknown field. `listAllowedFields` lists the allowed fields of the object at a path. */
export function formatProblems(
  raw: unknown,
  error: z.ZodError,
  listAllowedFields: (path: readonly PropertyKey[]) => readonly string[],
): string[] {
  return error.issues.flatMap((issue) => {
    if (issue.code === 'unrecognized_keys') {
      return issue.keys.map((key) => {
        const field = formatPath([...issue.path, key]);
        return `${field} is not a known setting; the allowed settings are ${listAllowedFields(issue.path).join(', ')}`;
      });
    }
    const value = valueAt(raw, issue.path);
    const field = issue.path.length === 0 ? 'the file' : formatPath(issue.path);
    if (value === undefined) return [`${field} is missing; it ${issue.message}`];
    // A string in place of a user's entry is probably the password.
    const isUserEntry =
      issue.code === 'invalid_type' &&
      issue.expected === 'object' &&
      listAllowedFields(issue.path).includes('password');
    const name = typeof value === 'string' && isUserEntry ? 'password' : issue.path.at(-1);
    return [`${field} is ${formatValue(name, value)}, but ${issue.message}`];
  });
}

/** Formats a value for an error message. Credentials are redacted, since the message may end up in a log. */
function formatValue(name: PropertyKey | undefined, value: unknown): string {
  const redact = (field: string, fieldValue: unknown): unknown => {
    if (/^(?:password|token)$/i.test(field)) return '…';
    return typeof fieldValue === 'string' && /:.*(?:@|%40)|:\/\/.*\?|mdt_/s.test(fieldValue)
      ? redactAddress(fieldValue)
      : fieldValue;
  };
  return shorten(JSON.stringify(redact(String(name), value), redact));
}

function valueAt(raw: unknown, path: readonly PropertyKey[]): unknown {
  let value: unknown = raw;
  for (const segment of path) {
    if (typeof value !== 'object' || value === null) return undefined;
    value = Object.getOwnPropertyDescriptor(value, segment)?.value;
  }
  return value;
}

/** Formats a field path, such as `nodes[1].addr`. */
export function formatPath(path: readonly PropertyKey[]): string {
  return path
    .map((segment, index) =>
      typeof segment === 'number' ? `[${segment}]` : formatField(String(segment), index),
    )
    .join('');
}

function formatField(field: string, index: number): string {
  if (!/^[A-Za-z0-9_-]+$/.test(field)) return `[${shorten(JSON.stringify(field))}]`;
  return index === 0 ? field : `.${field}`;
}

function shorten(text: string): string {
  return text.length > 80 ? `${text.slice(0, 77)}…` : text;
}
