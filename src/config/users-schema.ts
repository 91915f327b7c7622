/**
 * The schema of the users, which are listed by name in the nodes file or in a separate file:
 *
 *   "users": { "alice": { "password": "$scrypt$…", "write": ["cart/"] }, "ops": { "token": "$sha256$…", "admin": true } }
 *
 * `mini-dynamo user` writes them.
 */

import * as z from 'zod';

import { isTokenHash, parsePasswordHash, type PasswordHash } from '../frontends/access/password-hash.ts';
import { defaultUser, type UserEntry } from '../frontends/access/users.ts';
import { problemsOf } from '../program/schema-problems.ts';

const nameForm = '1 to 64 letters, digits, ".", "_", "@" or "-", beginning with a letter or digit';
const namePattern = /^[\p{L}\p{N}][\p{L}\p{N}._@-]{0,63}$/u;
const prefixesError = 'must be a list of key prefixes, such as ["cart/"]; [""] stands for all keys';
const channelsError = 'must be a list of channel prefixes, such as ["chat/"]; [""] stands for all channels';
const passwordError = 'must be a hash that `mini-dynamo user add` has made ($scrypt$ln=…)';
const tokenError = 'must be a hash that `mini-dynamo user add --token` has made ($sha256$…)';

const prefixesSchema = prefixesOf('keys', prefixesError);

function prefixesOf(what: string, error: string): z.ZodOptional<z.ZodArray<z.ZodString>> {
  const prefix = z.string({ error: `must be a prefix of ${what}, as text` }).regex(/^(?:|[^]*[^*])$/, {
    error: `must be a plain prefix of ${what}: leave out the trailing *`,
  });
  return z.array(prefix, { error }).optional();
}

const userSchema = z.strictObject(
  {
    password: z
      .string({ error: passwordError })
      .transform((text, context): PasswordHash => {
        const hash = parsePasswordHash(text);
        if (hash !== undefined) return hash;
        context.addIssue({ code: 'custom', message: passwordError });
        return z.NEVER;
      })
      .optional(),
    token: z.string({ error: tokenError }).refine(isTokenHash, { error: tokenError }).optional(),
    read: prefixesSchema,
    write: prefixesSchema,
    channels: prefixesOf('channels', channelsError),
    monitor: z
      .boolean({ error: 'must be true or false: whether the user may read the metrics of the nodes' })
      .optional(),
    admin: z.boolean({ error: 'must be true or false: whether the user may do everything' }).optional(),
  },
  { error: 'must be an object such as {"password":"$scrypt$…","write":["cart/"]}' },
);

export const userFields = Object.keys(userSchema.shape);

const entriesSchema = z
  .record(z.string(), userSchema, {
    error: 'must be an object of users by their names, or the path of a file with one',
  })
  .superRefine((users, context) => {
    if (Object.keys(users).length === 0) {
      context.addIssue({ code: 'custom', message: 'must have a user; without users leave out the field' });
    }
    const names = new Set<string>();
    for (const [name, { password, token }] of Object.entries(users)) {
      const form = name.normalize('NFC');
      if (names.has(form)) {
        const message = 'must have a unique name: another name differs only in its Unicode normalization';
        context.addIssue({ code: 'custom', path: [name], message });
      }
      names.add(form);
      if (!namePattern.test(form)) {
        context.addIssue({ code: 'custom', path: [name], message: `must have a name of ${nameForm}` });
      } else if (name !== defaultUser && password === undefined && token === undefined) {
        const message = `must have a password or a token: nobody could log in as ${name}`;
        context.addIssue({ code: 'custom', path: [name], message });
      }
    }
  })
  .transform((users): readonly UserEntry[] =>
    Object.entries(users).map(
      ([
        name,
        { password, token, read = [], write = [], channels = [], monitor = false, admin = false },
      ]) => ({
        name: name.normalize('NFC'),
        password,
        token,
        read,
        write,
        channels,
        isMonitor: monitor,
        isAdmin: admin,
      }),
    ),
  );

const pathSchema = z
  .string()
  .regex(/^[^\p{Cc}]+$/u, { error: 'must be the path of a file, relative to this one' });

/** Users, or the path of their file. */
export const usersSchema = z.unknown().transform((raw, context): readonly UserEntry[] | string => {
  const result = (typeof raw === 'string' ? pathSchema : entriesSchema).safeParse(raw);
  if (result.success) return result.data;
  for (const issue of result.error.issues) context.addIssue({ ...issue, path: [...issue.path] });
  return z.NEVER;
});

/** Checks the content of a file of users; `problems` are sentences without the path of the file. */
export function checkUsers(
  raw: unknown,
):
  | { readonly ok: true; readonly users: readonly UserEntry[] }
  | { readonly ok: false; readonly problems: readonly string[] } {
  const result = entriesSchema.safeParse(raw);
  if (result.success) return { ok: true, users: result.data };
  return { ok: false, problems: problemsOf(raw, result.error, () => userFields) };
}
