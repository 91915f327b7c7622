/** Extracts an earlier release (see `release-list.ts`) from the git history, either as a runnable program or as nodes for the simulator. */

import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';

import { build, stop } from 'esbuild';

import { bundle, rewritePlugin } from '../../../scripts/build/bundle-cli.mjs';
import * as presentErrors from '../../../src/core/errors.ts';
import { murmur3 } from '../../../src/core/ring/partitioner.ts';
import type { OtherRelease } from '../../../src/sim/other-release.ts';
import { missing, systemOnly } from '../skips.ts';
import { installCached, npm } from './install-cache.ts';
import type { Release } from './release-list.ts';
import type { AdmissionApi } from '../../../src/node/requests/api/client-api.ts';
import renamed from './renamed-members.json' with { type: 'json' };

const repository = path.join(import.meta.dirname, '../../..');
const run = promisify(execFile);

/** The last level whose releases have the folder `replica` in place of `node`, and the levels in `core/ring`. */
const lastLevelWithFormerFolders = 6;

/** The modules that export `latestLevel` and most members of `OtherRelease`. */
const entryPoints = [
  'core/cluster/cluster-level.ts',
  'node/node-process.ts',
  'storage/caches/store-caches.ts',
  'storage/log-store.ts',
];

/** The last level whose releases have the former names of `renamed-members.json`. */
const lastLevelWithFormerNames = 5;

type RenamedMember = Readonly<Record<'file' | 'type' | 'former' | 'present', string>>;

const levelOfPartitioners = 6;
const levelOfRenames = 5;
/** Class members that the simulator uses, and that have other names in releases below `levelOfRenames`. */
const renamedMembers: readonly RenamedMember[] = [
  { file: 'storage/log-store.ts', type: 'LogStore', former: 'claims', present: 'storedPromises' },
  { file: 'node/node.ts', type: 'DynamoNode', former: 'takesSteps', present: 'supportsTransactions' },
  { file: 'core/record/record.ts', type: 'StoredRecord', former: 'isOpen', present: 'isIntent' },
];

/** What today's frontends call, and earlier releases lack. Later releases hide these with fields of their own. */
const admissionDefaults: Partial<AdmissionApi> & ThisType<AdmissionApi> = {
  measurePauseAgeMs: () => Infinity,
  recordDrop: () => {},
  dropIfAbandoned(client) {
    return this.isAbandoned(client);
  },
};

/** Packages that a release imports at run time but lists as development dependencies, because its build bundles them. */
const bundledPackages = ['@exodus/bytes', 'commander', 'jsonc-parser', 'undici', 'wasmoon-lua5.1', 'zod'];

type Manifest = Readonly<Record<'dependencies' | 'devDependencies', Readonly<Record<string, string>>>>;

/** The `skip` value for a test that needs this release: false if the git history contains it, otherwise the result of `missing`. */
export function withoutRelease({ commit }: Release): string | false {
  const { status } = spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: repository });
  return systemOnly || (status !== 0 && missing(`commit ${commit} (git fetch --unshallow)`));
}

/** Extracts the release into a temporary folder, which the caller must remove. `main` is the release's `mini-dynamo` entry script. */
export async function extractPreviousProgram({
  commit,
}: Release): Promise<{ readonly main: string; readonly folder: string }> {
  const folder = await extractToTemporaryFolder(commit, ['bin', 'console', 'package.json', 'src']);
  await symlink(await installPackages(commit), path.join(folder, 'node_modules'), 'junction');
  // Bundle the sources, because loading separate modules takes half of the startup time.
  const main = path.join(folder, 'src/cli/main.ts');
  await bundle({ entryPoints: [main], outfile: main, allowOverwrite: true, packages: 'external' });
  return { main, folder };
}

/** Extracts the release into a temporary folder, which the caller must remove, and loads its node implementation for the simulator. */
export async function loadPreviousRelease({
  commit,
  level,
}: Release): Promise<{ readonly nodes: OtherRelease; readonly folder: string }> {
  const folder = await extractToTemporaryFolder(commit, ['package.json', 'src']);
  const hasFormerNames = level <= lastLevelWithFormerNames;
  // Make the release use the current error classes, because the simulated disks throw those classes.
  const errors = 'src/core/errors.ts';
  const currentErrorsUrl = JSON.stringify(pathToFileURL(path.join(repository, errors)).href);
  const aliases = Object.entries<string>(renamed.errorExports).map(
    ([oldName, name]) => `${name} as ${oldName}`,
  );
  await writeFile(
    path.join(folder, errors),
    `export { ${[...Object.keys(presentErrors), ...aliases].join(', ')} } from ${currentErrorsUrl};\n`,
  );
  const entry = path.join(folder, 'src/simulated-release.ts');
  const lines = [
    ...entryPoints.map((file) => `export * from './${file}';`),
    hasFormerNames
      ? "export * from './node/caches/serve-caches.ts';"
      : "export { startCaches as serveCaches } from './node/caches/start-caches.ts';",
    ...renamedMembers.map(({ file, type }) => `export { ${type} } from './${file}';`),
  ];
  const source = lines.join('\n');
  await writeFile(entry, level <= lastLevelWithFormerFolders ? withFormerFolders(source) : source);
  const outfile = path.join(folder, 'simulated-release.mjs');
  await bundleRelease(entry, outfile, hasFormerNames);
  const loaded = (await import(pathToFileURL(outfile).href)) as OtherRelease & {
    readonly latestLevel: number;
    readonly DynamoNode: { readonly prototype: object };
  };
  assert.equal(loaded.latestLevel, level, `the level of ${commit}`);
  if (level < levelOfRenames) for (const member of renamedMembers) addPresentName(loaded, member);
  for (const [oldName, name] of Object.entries<string>(hasFormerNames ? renamed.nodeMembers : {}))
    addPresentName(loaded, { type: 'DynamoNode', former: oldName, present: name });
  // The simulator's clients ask a node for its partitioner. Releases before there was a choice always use murmur3.
  const { prototype } = loaded.DynamoNode;
  if (level < levelOfPartitioners) Object.defineProperty(prototype, 'partitioner', { value: murmur3 });
  Object.assign(prototype, admissionDefaults);
  return { nodes: { ...loaded, level }, folder };
}

function withFormerFolders(source: string): string {
  return source.replaceAll("'./node/", "'./replica/").replaceAll("'./core/cluster/", "'./core/ring/");
}

/**
 * Bundles a release. The simulator calls it, and is called by it, with today's names. So the members and kinds that have been renamed since
 * are renamed throughout the release's code. None of them is stored or sent.
 */
async function bundleRelease(entry: string, outfile: string, hasFormerNames: boolean): Promise<void> {
  const members: Record<string, string> = {
    ...(hasFormerNames && renamed.members),
    ...renamed.membersOfAllReleases,
  };
  const kinds = new Map(Object.entries<string>(hasFormerNames ? renamed.kinds : {}));
  const renameKinds = (source: string): string =>
    source.replaceAll(/'([\w-]+)'/g, (_, kind: string) => `'${kinds.get(kind) ?? kind}'`);
  await build({
    entryPoints: [entry],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'es2024',
    external: ['file:*'],
    mangleProps: new RegExp(`^(${Object.keys(members).join('|')})$`),
    mangleCache: members,
    mangleQuoted: true,
    plugins: [rewritePlugin(renameKinds)],
  });
  await stop();
}

/** Makes a member of one of the release's classes available under its present name too. */
function addPresentName(
  release: object,
  { type, former: oldName, present: currentName }: Omit<RenamedMember, 'file'>,
): void {
  const prototype = (release as Record<string, { readonly prototype: object }>)[type]?.prototype;
  const name = (renamed.members as Record<string, string>)[oldName] ?? oldName;
  assert.ok(prototype !== undefined, `the release has ${type}`);
  // A getter also serves for members that are fields of the instance.
  Object.defineProperty(prototype, currentName, {
    get(this: Record<string, unknown>) {
      assert.ok(name in this, `the release has ${type}.${oldName}`);
      return this[name];
    },
  });
}

/**
 * Extracts `paths` into a new temporary folder. Sources cannot be cached in `node_modules`, because Node refuses to run TypeScript there.
 */
async function extractToTemporaryFolder(commit: string, paths: readonly string[]): Promise<string> {
  const folder = await mkdtemp(path.join(tmpdir(), 'mini-dynamo-former-'));
  await extract(commit, paths, folder);
  return folder;
}

/** Installs the release's dependencies, unless they are cached, and returns the path of their `node_modules` folder. */
async function installPackages(commit: string): Promise<string> {
  const folder = await installCached(`release-packages/${commit}`, async (target) => {
    await extract(commit, ['package.json', 'package-lock.json', '.npmrc'], target);
    const file = path.join(target, 'package.json');
    const { dependencies, devDependencies } = JSON.parse(await readFile(file, 'utf8')) as Manifest;
    const bundled = Object.entries(devDependencies).filter(([name]) => bundledPackages.includes(name));
    await writeFile(
      file,
      JSON.stringify({ dependencies: { ...dependencies, ...Object.fromEntries(bundled) } }),
    );
    await npm(target, 'install', '--omit=peer', '--ignore-scripts', '--no-audit', '--no-fund');
  });
  return path.join(folder, 'node_modules');
}

async function extract(commit: string, paths: readonly string[], folder: string): Promise<void> {
  const archive = path.join(folder, 'release.tar');
  await run('git', ['archive', '--output', archive, commit, ...paths], { cwd: repository });
  await run('tar', ['-xf', archive, '-C', folder]);
  await rm(archive);
}
