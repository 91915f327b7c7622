/**
 * `node.log`: the standard output and error of a background node.
 *
 * Each run appends to the file. If the file exceeds its size limit when the node starts, it is first renamed to `node.log.1`, so there are
 * never more than two log files.
 */

import { mkdir, open, stat } from 'node:fs/promises';
import { join } from 'node:path';

import { programLimits } from '../../program/program-limits.ts';
import { errnoOf } from '../../platform/disk/disk-error.ts';
import { renameWithRetries } from '../../platform/disk/rename-with-retries.ts';

/** Maximum number of bytes to read from a log per call. It is enough for thousands of lines. */
const tailBytesMax = 256 * 1024;

export function logPathOf(dataDirectory: string): string {
  return join(dataDirectory, 'node.log');
}

/**
 * Creates or rotates the log before a node starts. Resolves to the offset at which the node's output will begin. Throws if the log is not
 * writable.
 */
export async function prepareLog(dataDirectory: string): Promise<number> {
  await mkdir(dataDirectory, { recursive: true });
  const path = logPathOf(dataDirectory);
  await (await open(path, 'a')).close();
  const size = await fileSize(path);
  if (size <= programLimits.nodeLogBytesMax) return size;
  await renameWithRetries(path, `${path}.1`);
  return 0;
}

/** The last `count` lines of a log between two offsets; empty if the log does not exist. */
export async function readLastLines(
  path: string,
  range: { readonly count: number; readonly startOffset: number; readonly endOffset: number },
): Promise<readonly string[]> {
  const { count, startOffset, endOffset } = range;
  const start = Math.max(startOffset, endOffset - tailBytesMax);
  const lines = (await readRange(path, start, endOffset)).split('\n');
  // Drop the first line if it may be partial, and the empty string after the last line break.
  if (start > startOffset) lines.shift();
  if (lines.at(-1) === '') lines.pop();
  return count === 0 ? [] : lines.slice(-count);
}

/** The complete lines after `offset`, and the offset for the next call. */
export async function readNewLines(
  path: string,
  offset: number,
): Promise<{ readonly lines: readonly string[]; readonly offset: number }> {
  const size = await fileSize(path);
  // If the file has shrunk, the log was rotated, so read from the start.
  const start = size < offset ? 0 : offset;
  const text = await readRange(path, start, Math.min(size, start + tailBytesMax));
  const completeText = text.slice(0, text.lastIndexOf('\n') + 1);
  if (completeText === '') return { lines: [], offset: start };
  return { lines: completeText.slice(0, -1).split('\n'), offset: start + Buffer.byteLength(completeText) };
}

/** The size of a log in bytes; 0 if the file does not exist. */
export async function fileSize(path: string): Promise<number> {
  try {
    return (await stat(path)).size;
  } catch (error) {
    // A node that has never started has no log.
    if (errnoOf(error) === 'ENOENT') return 0;
    throw error;
  }
}

async function readRange(path: string, start: number, end: number): Promise<string> {
  if (end <= start) return '';
  const file = await open(path, 'r');
  try {
    const bytes = Buffer.alloc(end - start);
    const { bytesRead } = await file.read(bytes, 0, bytes.length, start);
    return bytes.toString('utf8', 0, bytesRead);
  } finally {
    await file.close();
  }
}
