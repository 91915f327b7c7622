/** Downloads other versions of Node from the npm packages that also provide this project's pinned runtime. */

import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';

import { runtimePackages } from '../../../bin/runtime.mjs';
import { installedOnce, npm } from './installed-once.ts';

/** Returns the path of the `node` executable for `version`, or undefined if this platform has no package. Rejects if the download fails. */
export async function nodeOfVersion(version: string): Promise<string | undefined> {
  const name = runtimePackages[`${process.platform}-${process.arch}`];
  if (name === undefined) return undefined;
  const folder = await installedOnce(`node-${version}`, async (made) => {
    const archive = await npm(made, 'pack', '--silent', '--prefer-offline', `${name}@${version}`);
    // Extract only these paths, to skip hundreds of unneeded files.
    const wanted = ['package/package.json', 'package/bin'];
    await promisify(execFile)('tar', ['-xzf', archive, ...wanted], { cwd: made });
  });
  const { bin } = JSON.parse(await readFile(path.join(folder, 'package/package.json'), 'utf8')) as {
    readonly bin: { readonly node: string };
  };
  return path.join(folder, 'package', bin.node);
}
