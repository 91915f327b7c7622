/** Reads and edits the users of a cluster. They are stored in the nodes file, or in a separate users file that it refers to. */

import { stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';

import { StoreError } from '../core/errors.ts';
import { parseJson, readJsonText } from '../program/json/json-file.ts';
import {
  detectMemberWhitespace,
  formatInlineJson,
  memberText,
  withMember,
  withValue,
} from '../program/json/json-member.ts';
import { programLimits } from '../program/program-limits.ts';
import { rewriteFile } from '../program/rewrite-file.ts';
import { parseNodesFile } from './nodes-file.ts';
import { checkUsers } from './users-schema.ts';

/** A user, in the format of the file. */
export interface StoredUser {
  readonly password?: string;
  readonly token?: string;
  readonly databases?: readonly number[];
  readonly read?: readonly string[];
  readonly write?: readonly string[];
  readonly channels?: readonly string[];
  readonly flush?: boolean;
  readonly monitor?: boolean;
  readonly admin?: boolean;
}

export interface StoredUsers {
  /** The file in which the users are stored. */
  readonly path: string;
  readonly users: ReadonlyMap<string, StoredUser>;
  /** Returns the text of the file at `path`, with its users replaced by `users`. Throws `CONFIG_INVALID` if the result is invalid. */
  readonly formatFile: (users: ReadonlyMap<string, StoredUser>) => string;
}

/** Returns the new users. It runs while their file is locked. */
export type UsersEdit = (stored: StoredUsers) => ReadonlyMap<string, StoredUser>;

/** Reads the users that a nodes file defines or refers to. The map is empty if there are none. Throws `CONFIG_INVALID`. */
export async function readUsers(nodesPath: string): Promise<StoredUsers> {
  const text = await readJsonText(nodesPath, 'Users are stored in the nodes file. Specify its path with -c.');
  parseNodesFile(text, nodesPath);
  const { users } = parseJson(text, nodesPath) as { readonly users?: string | Record<string, StoredUser> };
  if (typeof users === 'string') return await readUsersFile(resolve(dirname(nodesPath), users));
  return {
    path: nodesPath,
    users: usersByName(users ?? {}),
    formatFile: (newUsers) => {
      const newText = withMember(
        text,
        'users',
        formatUsers(memberText(text, 'users'), newUsers, detectMemberWhitespace(text)),
      );
      parseNodesFile(newText, nodesPath);
      return newText;
    },
  };
}

/**
 * Applies `edit` to the users, saves them, and returns the new users. The file is locked, so concurrent edits are serialised. If the new
 * users are invalid, throws `CONFIG_INVALID` and writes nothing.
 */
export async function updateUsers(
  nodesPath: string,
  edit: UsersEdit,
): Promise<ReadonlyMap<string, StoredUser>> {
  const { path } = await readUsers(nodesPath);
  return await rewriteUsers(path, { permissionsFrom: nodesPath, read: () => readUsers(nodesPath), edit });
}

/** Like `updateUsers`, but takes the path of an existing users file. */
export async function updateUsersFile(path: string, edit: UsersEdit): Promise<void> {
  await rewriteUsers(path, { permissionsFrom: path, read: () => readUsersFile(path), edit });
}

async function rewriteUsers(
  path: string,
  {
    permissionsFrom,
    read,
    edit,
  }: {
    readonly permissionsFrom: string;
    readonly read: () => Promise<StoredUsers>;
    readonly edit: UsersEdit;
  },
): Promise<ReadonlyMap<string, StoredUser>> {
  let newUsers: ReadonlyMap<string, StoredUser> = new Map();
  await rewriteFile(path, {
    permissionsFrom,
    produceText: async () => {
      const stored = await read();
      newUsers = edit(stored);
      const text = stored.formatFile(newUsers);
      const byteCount = Buffer.byteLength(text);
      if (byteCount <= programLimits.nodesFileBytesMax) return text;
      throw new StoreError(
        'CONFIG_INVALID',
        `${path} would grow to ${byteCount} bytes, which exceeds the limit of ${programLimits.nodesFileBytesMax} bytes`,
      );
    },
  });
  return newUsers;
}

async function readUsersFile(path: string): Promise<StoredUsers> {
  const exists = await stat(path).then(
    () => true,
    (error: NodeJS.ErrnoException) => error.code !== 'ENOENT',
  );
  const text = exists ? await readJsonText(path, '') : undefined;
  const raw = text === undefined ? {} : parseJson(text, path);
  if (exists) validateUsers(raw, path);
  return {
    path,
    users: usersByName(raw as Record<string, StoredUser>),
    formatFile: (newUsers) => {
      validateUsers(Object.fromEntries(newUsers), path);
      return `${formatUsers(text, newUsers, '\n')}${text === undefined ? '\n' : ''}`;
    },
  };
}

/** Indexes users by their NFC-normalized names, the form in which nodes compare them. */
function usersByName(users: Readonly<Record<string, StoredUser>>): ReadonlyMap<string, StoredUser> {
  return new Map(Object.entries(users).map(([name, user]) => [name.normalize('NFC'), user]));
}

function validateUsers(raw: unknown, path: string): void {
  const result = checkUsers(raw);
  if (result.ok) return;
  throw new StoreError('CONFIG_INVALID', result.problems.map((problem) => `${path}: ${problem}`).join('\n'));
}

/**
 * Formats `users` as a JSON object. `existingText` is the existing text of that object, if any; only the changed users are edited in it. Without
 * existing text, each user is written on one line. `whitespace` is the white space before the "users" field in the file.
 */
function formatUsers(
  existingText: string | undefined,
  users: ReadonlyMap<string, StoredUser>,
  whitespace: string,
): string {
  if (existingText === undefined) {
    const indent = whitespace.includes('\n') ? '  ' : '';
    const lines = [...users].map(
      ([name, user]) => `${whitespace}${indent}${JSON.stringify(name)}: ${formatInlineJson(user)}`,
    );
    return `{${lines.join(',')}${whitespace}}`;
  }
  const originalNames = new Map(
    Object.keys(parseJson(existingText, '') as object).map((name) => [name.normalize('NFC'), name]),
  );
  return withValue(
    existingText,
    Object.fromEntries([...users].map(([name, user]) => [originalNames.get(name) ?? name, user])),
  );
}
