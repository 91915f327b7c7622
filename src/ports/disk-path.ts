/**
 * Paths of the disk port: relative to the data directory, with `/` between the parts, and always inside it.
 *
 * The check reads only the text. Real and simulated disks share it, so both refuse the same paths.
 */

import { StoreError } from '../core/errors.ts';

/** Maximum path length, in characters. File systems allow 255 bytes for a name and 4096 for a path. */
const pathLengthMax = 1024;

/** Returns the path unchanged, or throws `BAD_REQUEST`. The empty path is the data directory itself. */
export function checkDiskPath(path: string): string {
  if (path === '') return path;
  // A NUL ends the name early in C, and backslashes and drive letters have a meaning on Windows.
  const isPlain = path.length <= pathLengthMax && /^[\x20-\x7e]+$/.test(path) && !/[\\:]/.test(path);
  if (!isPlain || path.split('/').some((part) => part === '' || part === '.' || part === '..')) {
    throw new StoreError(
      'BAD_REQUEST',
      `${JSON.stringify(path.slice(0, 100))} is not a path inside the data directory: use printable ASCII ` +
        'parts with "/" between them; no part may be empty, "." or ".."',
    );
  }
  return path;
}
