import { close, fsync, open } from 'node:fs';

import { completed, promised } from './promised.ts';

/** Fsyncs a folder, which makes its directory entries durable. */
export async function syncFolder(fullPath: string): Promise<void> {
  // Windows cannot open a folder for an fsync, but its file systems journal directory entries.
  if (process.platform === 'win32') return;
  const descriptor = await promised<number>((done) => open(fullPath, 'r', done));
  try {
    await completed((done) => fsync(descriptor, done));
  } finally {
    await completed((done) => close(descriptor, done));
  }
}
