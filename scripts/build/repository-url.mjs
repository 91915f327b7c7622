/** Derives the repository's public URL from the git remote of this checkout. */

import { spawnSync } from 'node:child_process';
import path from 'node:path';

/** The URL of the repository's web page; undefined if git is missing or the remote is not a public address. */
export function findRepositoryUrl() {
  const { stdout } = spawnSync('git', ['config', '--get', 'remote.origin.url'], {
    cwd: path.join(import.meta.dirname, '../..'),
    encoding: 'utf8',
  });
  const [, host, repositoryPath] =
    /^(?:https:\/\/|(?:ssh:\/\/)?git@)([\w-]+\.[\w.-]+)[/:](.+?)(?:\.git)?\s*$/.exec(stdout ?? '') ?? [];
  return host === undefined ? undefined : `https://${host}/${repositoryPath}`;
}
