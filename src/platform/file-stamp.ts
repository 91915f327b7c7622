/** Detects whether files have changed since they were read. */

import { statSync } from 'node:fs';
import { errorMessageOf } from '../core/errors.ts';

/** A fingerprint of the files' metadata. It changes when a file, or a link to it, changes. A missing file has a fingerprint too. */
export function stampOf(paths: readonly string[]): string {
  return paths
    .map((path) => {
      try {
        const { dev, ino, size, mtimeMs } = statSync(path);
        return `${dev}:${ino}:${size}:${mtimeMs}`;
      } catch (error) {
        return errorMessageOf(error);
      }
    })
    .join(' ');
}

/**
 * Whether a file that is bind-mounted into a container on its own was replaced on the host. The path then still works in the
 * container, but shows the old content.
 */
export function isReplacedOutside(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.nlink === 0;
}
