/**
 * Repeats a change of the users in each machine's folder, whose `users.json` is the one that gets installed (`cluster-folder.ts`).
 *
 * A copy is edited rather than replaced, because an operator may have changed other users in it.
 */

import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';

import { updateUsersFile, type UsersEdit } from '../../config/users-edit.ts';
import { errorMessageOf } from '../../core/errors.ts';

const usersFileName = 'users.json';

/**
 * Applies `edit` to the machines' copies of the file at `usersPath`, if it is in a folder from `init`. Returns the lines to show to the
 * operator. A copy that cannot be changed yields a warning, and does not keep the others from changing.
 */
export async function updateMachineUsers(usersPath: string, edit: UsersEdit): Promise<readonly string[]> {
  const folder = dirname(usersPath);
  if (basename(usersPath) !== usersFileName || !existsSync(join(folder, 'ca.crt'))) return [];
  const changedNames: string[] = [];
  const warnings: string[] = [];
  for (const name of (await readdir(folder)).toSorted()) {
    if (!['install.sh', usersFileName].every((file) => existsSync(join(folder, name, file)))) continue;
    try {
      await updateUsersFile(join(folder, name, usersFileName), edit);
      changedNames.push(name);
    } catch (error) {
      warnings.push(`Warning: the folder of ${name} keeps its previous users. ${errorMessageOf(error)}`);
    }
  }
  if (changedNames.length === 0) return warnings;
  const summary = `The same change was made in the folders of ${changedNames.join(', ')}, for machines that are not installed yet.`;
  return [summary, ...warnings];
}
