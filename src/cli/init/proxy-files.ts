/** Keeps the files for the applications' proxy current in the folder that `init` writes. An edited file is never overwritten. */

import { existsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { UsageFailure } from '../../program/command-failure.ts';
import { deployFolder, listMachines, readText } from './cluster-folder.ts';
import { formatProxyConfig, haveSameOrigin, isEdited } from './proxy-config.ts';

export const proxyConfigFile = 'proxy.cfg';
/** Where the current configuration goes if `proxyConfigFile` has been edited. */
export const newProxyConfigFile = 'proxy.cfg.new';
export const installProxyScript = 'install-proxy.sh';

/** `conflict` means that the file is both edited and out of date. */
export type ProxyUpdate = 'written' | 'unchanged' | 'conflict';

/** Writes the configuration for the folder's machines, and its script and unit if they are missing. Throws `UsageFailure`. */
export async function updateProxyFiles(folder: string): Promise<ProxyUpdate> {
  const generated = formatProxyConfig(await listMachines(folder));
  const has = (file: string): boolean => existsSync(join(folder, file));
  const write = (file: string, text: string): Promise<void> =>
    writeFile(join(folder, file), text, { mode: 0o600 });
  for (const file of [installProxyScript, 'mini-dynamo-proxy.service']) {
    if (!has(file)) await write(file, await readText(deployFolder, file));
  }
  const existing = has(proxyConfigFile) ? await readText(folder, proxyConfigFile) : undefined;
  if (has(newProxyConfigFile) && !isEdited(await readText(folder, newProxyConfigFile)))
    await rm(join(folder, newProxyConfigFile));
  if (existing !== undefined && haveSameOrigin({ edited: existing, generated })) return 'unchanged';
  if (existing === undefined || !isEdited(existing)) {
    await write(proxyConfigFile, generated);
    return 'written';
  }
  if (has(newProxyConfigFile))
    throw new UsageFailure(
      `${join(folder, newProxyConfigFile)} has been edited. Rename it to ${proxyConfigFile}, or delete it.`,
    );
  await write(newProxyConfigFile, generated);
  return 'conflict';
}
