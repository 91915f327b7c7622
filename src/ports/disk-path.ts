/**
 * Validates the paths passed to the `Disk` interface. A path is relative to the data directory, uses `/` as its separator, and must stay
 * inside that directory.
 *
 * The check is purely lexical. Real and simulated disks share it, so both reject the same paths.
 */

import { StoreError } from '../core/errors.ts';

/** Maximum path length, in characters. File systems allow 255 bytes for a name and 4096 for a path. */
const pathLengthMax = 1024;

/** Returns the path unchanged, or throws `BAD_REQUEST`. The empty path is the data directory itself. */
export function checkDiskPath(path: string): string {
  if (path === '') return path;
  // A NUL truncates the path in C, and backslashes and drive letters are special on Windows.
  const isPortable = path.length <= pathLengthMax && /^[\x20-\x7e]+$/.test(path) && !/[\\:]/.test(path);
  if (!isPortable || path.split('/').some((part) => part === '' || part === '.' || part === '..')) {
    throw new StoreError(
      'BAD_REQUEST',
      `${JSON.stringify(path.slice(0, 100))} is not a path inside the data directory: use printable ASCII ` +
        'names separated by "/"; no name may be empty, "." or ".."',
    );
  }
  return path;
}
