/** Downloads other versions of Node from the npm packages that also provide this project's pinned runtime. */

import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';

import { runtimePackages } from '../../../bin/runtime.mjs';
import { installCached, npm } from './install-cache.ts';

/** Returns the path of the `node` executable for `version`, or undefined if this platform has no package. Rejects if the download fails. */
export async function downloadNode(version: string): Promise<string | undefined> {
  const name = runtimePackages[`${process.platform}-${process.arch}`];
  if (name === undefined) return undefined;
  const folder = await installCached(`node-${version}`, async (target) => {
    const archive = await npm(target, 'pack', '--silent', '--prefer-offline', `${name}@${version}`);
    // Extract only these paths, to skip hundreds of unneeded files.
    const paths = ['package/package.json', 'package/bin'];
    await promisify(execFile)('tar', ['-xzf', archive, ...paths], { cwd: target });
  });
  const { bin } = JSON.parse(await readFile(path.join(folder, 'package/package.json'), 'utf8')) as {
    readonly bin: { readonly node: string };
  };
  return path.join(folder, 'package', bin.node);
}
