import { access, close, fsync, open } from 'node:fs';

import { fromVoidCallback, fromCallback } from './from-callback.ts';

/** Fsyncs a folder, which makes its directory entries durable. */
export async function syncFolder(fullPath: string): Promise<void> {
  // Windows cannot open a folder for an fsync, but its file systems journal directory entries. A missing folder is still an error.
  if (process.platform === 'win32') return await fromVoidCallback((done) => access(fullPath, done));
  const descriptor = await fromCallback<number>((done) => open(fullPath, 'r', done));
  try {
    await fromVoidCallback((done) => fsync(descriptor, done));
  } finally {
    await fromVoidCallback((done) => close(descriptor, done));
  }
}
