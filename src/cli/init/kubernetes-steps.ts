/** What `init` does for Kubernetes, and the commands that it prints (`docs/operations/kubernetes.md`). */

import { existsSync } from 'node:fs';
import { join, relative } from 'node:path';

import { UsageFailure } from '../../program/command-failure.ts';
import { shellQuote } from '../../program/command-line.ts';
import { printDiagnostic, printLine } from '../../program/terminal.ts';
import { addMachines, createCluster, deployFolder, listMachines } from './cluster-folder.ts';
import {
  formatApplyCommand,
  secretsFile,
  valuesFile,
  writeSecrets,
  writeValues,
} from './kubernetes-files.ts';
import { listSharedHosts, parsePods, releaseFile, writeRelease, type Release } from './kubernetes-release.ts';
import { formatProxyConfig } from './proxy-config.ts';
import { proxyConfigFile, updateProxyConfig } from './proxy-files.ts';

/** Writes the folder of a new release, whose pods are `options.machines`. */
export async function createRelease(
  folder: string,
  release: Release,
  options: Parameters<typeof createCluster>[1],
): Promise<void> {
  const existing = [releaseFile, valuesFile, secretsFile, proxyConfigFile]
    .map((file) => join(folder, file))
    .find(existsSync);
  if (existing !== undefined)
    throw new UsageFailure(`${existing} already exists. Choose another folder for a new cluster.`);
  await createCluster(folder, {
    ...options,
    hosts: [...listSharedHosts(release), ...options.hosts],
    isForPods: true,
  });
  await writeRelease(folder, release);
  await writeValues(folder, release);
  printLine(
    `${folder} now contains the Secrets and the values of the cluster. Keep it safe: only it has ca.key.`,
  );
  printLine(
    `These namespaces must exist: ${[...new Set([release.namespace, ...release.appNamespaces])].join(', ')}.`,
  );
  await updateSecrets(folder, release);
  printLine(
    `  ${formatHelmCommand('install', release)} --values ${shellQuote(join(folder, valuesFile))} --set image=IMAGE --wait`,
  );
  printLine('\nEach pod needs its own machine. On kind or minikube, add: --set shareMachines=true');
  printLine(
    `Applications find their credentials in the Secret ${release.name}-app: docs/operations/kubernetes.md#connect`,
  );
  if (options.machines.length < 3)
    printDiagnostic(
      'With fewer than three pods, requests fail whenever a pod is down. The chart cannot add copies later.',
    );
}

/** Issues certificates for the pods that `args` names. */
export async function addPods(
  folder: string,
  release: Release,
  { args, hosts }: Readonly<Record<'args' | 'hosts', readonly string[]>>,
): Promise<void> {
  const pods = parsePods(release, args, await listMachines(folder));
  await addMachines(folder, pods, [...listSharedHosts(release), ...hosts], { isForPods: true });
  await updateSecrets(folder, release);
  const { length } = await listMachines(folder);
  printLine(`  ${formatHelmCommand('upgrade', release)} --reuse-values --set replicas=${length} --wait`);
  printLine(`  kubectl exec --namespace ${release.namespace} ${release.name}-0 -- mini-dynamo plan`);
  printLine(
    `\nAlso set "replicas: ${length}" in ${join(folder, valuesFile)}, or an upgrade with that file would remove these pods.`,
  );
}

/** Brings the sidecar's configuration and the manifest up to date, and prints the command that applies them. */
export async function updateSecrets(folder: string, release: Release): Promise<void> {
  // HAProxy's resolver ignores the search domains.
  const pods = (await listMachines(folder)).map(({ name, address: { host, port } }) => ({
    name,
    address: { host: `${host}.${release.clusterDomain}`, port },
  }));
  const warnings = await updateProxyConfig(folder, formatProxyConfig(pods, { isSidecar: true }));
  [...warnings, ...(await writeSecrets(folder, release))].forEach(printDiagnostic);
  printLine(`${join(folder, secretsFile)} is up to date. Run:\n\n  ${formatApplyCommand(folder)}`);
}

function formatHelmCommand(verb: string, { name, namespace }: Release): string {
  const chart = join(deployFolder, 'helm', 'mini-dynamo');
  const nearby = relative('', chart);
  return `helm ${verb} ${name} ${shellQuote(nearby.startsWith('..') ? chart : nearby)} --namespace ${namespace}`;
}
