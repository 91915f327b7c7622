/** Detects whether files have changed since they were read. */

import { statSync } from 'node:fs';
import { errorMessageOf } from '../core/errors.ts';

/**
 * Returns a fingerprint of the files' metadata. It changes when a file is modified or a symlink is retargeted. A missing file also has a
 * fingerprint.
 */
export function fingerprintFiles(paths: readonly string[]): string {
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
 * Whether a file that is individually bind-mounted into a container has been replaced on the host. In that case the path is still readable
 * in the container, but shows the old content.
 */
export function isStaleBindMount(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.nlink === 0;
}
