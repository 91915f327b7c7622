/** The Helm release that a folder from `init --kubernetes` is for, and the names that the chart derives from it. */

import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import * as z from 'zod';

import { UsageFailure } from '../../program/command-failure.ts';
import { parseJson, readJsonText } from '../../program/json/json-file.ts';
import { parseMachines, type Machine } from './machines.ts';

export const releaseFile = 'kubernetes.json';
const defaultPods = ['mini-dynamo-0', 'mini-dynamo-1', 'mini-dynamo-2'];
const labelPattern = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/;
/** The chart's CronJob limits the name to 45 characters. */
const podPattern = /^([a-z](?:[a-z0-9-]{0,43}[a-z0-9])?)-(?:0|[1-9]\d*)$/;
const podPort = 9001;

export interface Release {
  /** The name of the StatefulSet, and the prefix of all other names. */
  readonly name: string;
  readonly namespace: string;
  /** Each of these namespaces gets the application's Secret. */
  readonly appNamespaces: readonly string[];
  readonly clusterDomain: string;
}

/** Derives a new release and its pods from the arguments of `init`. Throws `UsageFailure`. */
export function planRelease(
  args: readonly string[],
  { namespace, appNamespaces }: Pick<Release, 'namespace' | 'appNamespaces'>,
): { readonly release: Release; readonly pods: readonly Machine[] } {
  const invalid = [namespace, ...appNamespaces].find((text) => !labelPattern.test(text));
  if (invalid !== undefined)
    throw new UsageFailure(
      `${JSON.stringify(invalid)} is not a namespace, which has up to 63 lower-case letters, digits or "-".`,
    );
  const podArgs = args.length === 0 ? defaultPods : args;
  const release = {
    name: podPattern.exec(parseMachines(podArgs)[0]?.name ?? '')?.[1] ?? 'mini-dynamo',
    namespace,
    appNamespaces: appNamespaces.length === 0 ? [namespace] : [...new Set(appNamespaces)],
    clusterDomain: 'cluster.local',
  };
  return { release, pods: parsePods(release, podArgs, []) };
}

/** Parses the names of pods. Throws `UsageFailure` unless they and the `existing` pods are numbered from 0 without a gap. */
export function parsePods(
  { name, namespace }: Release,
  args: readonly string[],
  existing: readonly Machine[],
): readonly Machine[] {
  const pods = parseMachines(args);
  const names = new Set([...existing, ...pods].map((pod) => pod.name));
  const isNumbered = [...names].every((_, ordinal) => names.has(`${name}-${ordinal}`));
  if (
    pods.length === 0 ||
    !isNumbered ||
    pods.some((pod) => pod.address.host !== pod.name || pod.address.port !== podPort)
  )
    throw new UsageFailure(
      `Name the pods as a StatefulSet does, without a gap or an address. The next is ${name}-${existing.length}.`,
    );
  return pods.map((pod) => ({
    name: pod.name,
    address: { host: `${pod.name}.${name}.${namespace}.svc`, port: podPort },
  }));
}

/** The names by which clients reach any pod: those of the Services, and `localhost` for `kubectl port-forward`. */
export function listSharedHosts({ name, namespace, clusterDomain }: Release): readonly string[] {
  const suffixes = ['', `.${namespace}`, `.${namespace}.svc`, `.${namespace}.svc.${clusterDomain}`];
  return [
    'localhost',
    ...['clients', 'redis', 'sentinel'].flatMap((service) =>
      suffixes.map((suffix) => `${name}-${service}${suffix}`),
    ),
  ];
}

export async function writeRelease(folder: string, release: Release): Promise<void> {
  await writeFile(join(folder, releaseFile), `${JSON.stringify(release, undefined, 2)}\n`, {
    flag: 'wx',
    mode: 0o600,
  });
}

/** Resolves to undefined if the folder is not for Kubernetes. Throws `UsageFailure` if its file is invalid. */
export async function readRelease(folder: string): Promise<Release | undefined> {
  const path = join(folder, releaseFile);
  // A folder for machines may hold an unrelated file of this name.
  if (!existsSync(path) || existsSync(join(folder, 'install-all.sh'))) return undefined;
  const label = z.string().regex(labelPattern);
  const { data, error } = z
    .object({
      name: label,
      namespace: label,
      appNamespaces: z.array(label),
      clusterDomain: z.string().regex(/^[a-z0-9.-]+$/),
    })
    .safeParse(parseJson(await readJsonText(path, ''), path));
  if (data !== undefined) return data;
  throw new UsageFailure(
    `${path}: ${error.issues.map((issue) => issue.path.join('.')).join(', ')} is missing, or is not a lower-case DNS name.`,
  );
}
