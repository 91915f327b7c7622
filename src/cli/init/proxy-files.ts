/** Keeps the files for the applications' proxy current in the folder that `init` writes. An edited file is never overwritten. */

import { existsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { formatCommandLine } from '../../program/command-line.ts';
import { deployFolder, installProxyScript, listMachines, readText } from './cluster-folder.ts';
import { formatProxyConfig, haveSameOrigin, isEdited } from './proxy-config.ts';

export const proxyConfigFile = 'proxy.cfg';
/** Where the current configuration goes if `proxyConfigFile` has been edited. */
const newProxyConfigFile = 'proxy.cfg.new';

/** Writes the configuration for the folder's machines, and its script and unit if they are missing. See `updateProxyConfig`. */
export async function updateProxyFiles(folder: string): Promise<readonly string[]> {
  const generated = formatProxyConfig(await listMachines(folder));
  for (const file of [installProxyScript, 'mini-dynamo-proxy.service']) {
    if (!existsSync(join(folder, file)))
      await writeFile(join(folder, file), await readText(deployFolder, file), { mode: 0o600 });
  }
  return await updateProxyConfig(folder, generated);
}

/** Saves a generated configuration. Resolves to warnings if the file in the folder is both edited and out of date. */
export async function updateProxyConfig(folder: string, generated: string): Promise<readonly string[]> {
  const [path, newPath] = [join(folder, proxyConfigFile), join(folder, newProxyConfigFile)];
  const existing = existsSync(path) ? await readText(folder, proxyConfigFile) : undefined;
  if (existsSync(newPath) && !isEdited(await readText(folder, newProxyConfigFile))) await rm(newPath);
  if (existing !== undefined && haveSameOrigin({ edited: existing, generated })) return [];
  if (existing === undefined || !isEdited(existing)) {
    await writeFile(path, generated, { mode: 0o600 });
    return [];
  }
  const problem = `${path} has been edited, so it is kept, but it is out of date.`;
  if (existsSync(newPath))
    return [
      `${problem} ${newProxyConfigFile} has been edited too. Rename it to ${proxyConfigFile}, and run: ${formatCommandLine('init', folder, '--proxy')}`,
    ];
  await writeFile(newPath, generated, { mode: 0o600 });
  return [
    `${problem} Repeat your edits in ${newProxyConfigFile}, and rename that file to ${proxyConfigFile}.`,
  ];
}
