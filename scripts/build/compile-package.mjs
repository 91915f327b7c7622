/**
 * Compiles the package's `dist` folder. Modules are bundled: loading them one by one would take half of the startup time, and users
 * need no registry: the package has no dependencies.
 *
 *   cli, client, ...   ES modules, laid out like their sources; common chunks are in `shared`
 *   require            the exports as CommonJS, for Jest and other tools that can't load ES modules
 *   types              type declarations, marked as CommonJS; a `.d.ts` file beside each exported ES module re-exports them
 *   lua, static        the Lua VM, the console and the playground
 */

import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { build, stop } from 'esbuild';
import { nodeMajorMin } from '../../bin/check-node.mjs';
import { mainFields, rewritePlugin } from './bundle-cli.mjs';
import { writePage } from './bundle-pages.mjs';
import { selectPublicDeclarations } from './public-declarations.mjs';

const root = path.join(import.meta.dirname, '../..');
const source = path.join(root, 'src');
const commonJs = '{ "type": "commonjs" }\n';
/** The entry points of processes and threads. */
const programs = ['cli/main', 'cli/simulate/seed-worker', 'testing/sidecar'];
/** The modules behind the package's exports. */
const exportEntries = ['client/client', 'testing/test-cluster', 'server/start-node', 'sim/simulation-api'];
/** The client as Node imports it. It has the types of `client/client`. */
const nodeClientEntry = 'client/node-entry';
/** All entry points, relative to `src`. */
export const entries = [...programs, ...exportEntries, nodeClientEntry];
const luaFile = 'wasmoon-lua5.1/dist/liblua5.1.wasm';

/** @type {import('esbuild').BuildOptions} */
const common = {
  bundle: true,
  legalComments: 'none',
  logLevel: 'warning',
  // Names and short lines keep stack traces readable.
  minifySyntax: true,
  minifyWhitespace: true,
  lineLimit: 300,
  platform: 'node',
  mainFields,
  target: `node${nodeMajorMin}`,
  external: ['@opentelemetry/*'],
  // With this name defined, undici leaves out its second, experimental HTTP parser.
  define: { esbuildDetection: '"bundled"' },
};

/**
 * Compiles the whole package into `folder`, which must be named `dist`.
 * @param {string} folder
 * @param {readonly string[]} compilerOptions such as `--noCheck`
 */
export async function compile(folder, compilerOptions) {
  writeTypes(path.join(folder, 'types'), compilerOptions);
  const { metafile } = await build({
    ...common,
    metafile: true,
    entryPoints: entries.map((name) => path.join(source, `${name}.ts`)),
    outbase: source,
    outdir: folder,
    chunkNames: 'shared/[name]-[hash]',
    splitting: true,
    format: 'esm',
    plugins: [builtinsPlugin, withoutFormDataPlugin, rewritePlugin(rewriteImportMeta)],
  });
  for (const name of exportEntries) writeModuleTypes(name, folder);
  const commonJsFolder = path.join(folder, 'require');
  for (const name of exportEntries) await bundleForRequire(name, commonJsFolder);
  writeFileSync(path.join(commonJsFolder, 'package.json'), commonJs);
  // Stop esbuild's child process, which would otherwise stay alive for later builds.
  await stop();
  for (const page of /** @type {const} */ (['console', 'playground']))
    await writePage(page, path.join(folder, 'static', page));
  cpSync(path.join(source, 'sim/stories'), path.join(folder, 'sim/stories'), {
    recursive: true,
    filter: (file) => !file.endsWith('.ts'),
  });
  cpSync(path.join(root, 'node_modules', luaFile), path.join(folder, 'lua', path.basename(luaFile)));
  writeFileSync(path.join(folder, 'licenses.txt'), collectLicenses(metafile));
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  // Some files are legitimately empty: esbuild emits an empty file for a module that is entirely unused.
  const expectedEmpty = Object.keys(metafile.outputs).filter((file) => metafile.outputs[file]?.bytes === 0);
  const mayBeEmpty = new Set(expectedEmpty.map((file) => path.resolve(file)));
  const empty = names.filter((name) => {
    const stats = statSync(path.join(folder, name));
    // On Windows, every folder has the size 0.
    return stats.isFile() && stats.size === 0 && !mayBeEmpty.has(path.resolve(folder, name));
  });
  if (empty.length > 0) throw new Error(`these files came out empty: ${empty.join(', ')}`);
}

/**
 * Lets a bundled CommonJS package load Node's built-in modules in an ES module, which has no `require`.
 * @type {import('esbuild').Plugin}
 */
const builtinsPlugin = {
  name: 'builtins without require',
  setup: (bundler) => {
    bundler.onResolve({ filter: /^node:/ }, ({ kind, path: name }) =>
      kind === 'require-call' ? { path: name, namespace: 'builtin' } : undefined,
    );
    bundler.onLoad({ filter: /^/, namespace: 'builtin' }, ({ path: name }) => ({
      contents: `module.exports = process.getBuiltinModule('${name}');`,
    }));
  },
};

/**
 * Leaves out undici's implementation of the Fetch standard. Its dispatcher loads that only to send a `FormData`, which the client never does.
 * @type {import('esbuild').Plugin}
 */
const withoutFormDataPlugin = {
  name: 'undici without FormData',
  setup: (bundler) =>
    bundler.onLoad({ filter: /[\\/]undici[\\/]lib[\\/]web[\\/]/ }, () => ({
      contents: '',
    })),
};

/**
 * Makes every bundle import the client instead of inlining it, so that all exports throw the same `StoreError` class.
 * @type {import('esbuild').Plugin}
 */
const sharedClientPlugin = {
  name: 'one client',
  setup: (bundler) =>
    bundler.onResolve({ filter: /[\\/]client[\\/]client\.ts$/ }, () => ({
      path: './client.js',
      external: true,
    })),
};

/**
 * @param {string} name
 * @param {string} folder
 */
async function bundleForRequire(name, folder) {
  const isClient = name === 'client/client';
  await build({
    ...common,
    entryPoints: [path.join(source, `${isClient ? nodeClientEntry : name}.ts`)],
    outfile: path.join(folder, `${path.basename(name)}.js`),
    format: 'cjs',
    define: { ...common.define, 'import.meta.url': 'bundleUrl' },
    banner: { js: "const bundleUrl = require('node:url').pathToFileURL(__filename).href;" },
    // A bundler for browsers may be given the client, and would fail to resolve a `require` of Node's modules.
    plugins: [
      ...(isClient ? [builtinsPlugin, withoutFormDataPlugin] : [sharedClientPlugin]),
      rewritePlugin(rewriteImportMeta),
    ],
  });
}

/**
 * Writes the type declarations that are reachable from the package's exports.
 * @param {string} folder
 * @param {readonly string[]} compilerOptions
 */
function writeTypes(folder, compilerOptions) {
  const compiler = path.join(root, 'node_modules/typescript/bin/tsc');
  const args = [compiler, '--project', path.join(root, 'tsconfig.build.json'), '--outDir', folder];
  execFileSync(process.execPath, [...args, ...compilerOptions], { stdio: 'inherit' });
  const declarations = selectPublicDeclarations(
    exportEntries.map((name) => `${name}.d.ts`),
    (name) => readFileSync(path.join(folder, name), 'utf8'),
  );
  rmSync(folder, { recursive: true });
  for (const [name, text] of declarations) {
    mkdirSync(path.dirname(path.join(folder, name)), { recursive: true });
    writeFileSync(path.join(folder, name), text);
  }
  writeFileSync(path.join(folder, 'package.json'), commonJs);
}

/**
 * Declares an exported ES module. Under the CommonJS declarations, a default import would compile and then fail at run time. They are
 * re-exported rather than copied, because two copies of a class with private fields are incompatible types.
 * @param {string} name
 * @param {string} folder
 */
function writeModuleTypes(name, folder) {
  const lines = [`export * from '../types/${name}.js';`];
  // An application that emits declarations can name the inferred type of `cluster.client()` only if it has loaded the client's module.
  if (name === 'testing/test-cluster' || name === 'server/start-node')
    lines.push("import '../client/client.js';");
  writeFileSync(path.join(folder, `${name}.d.ts`), `${lines.join('\n')}\n`);
}

/**
 * Rewrites a module's `import.meta` paths to those that it would have as an unbundled file in the package.
 * @param {string} text
 * @param {string} file
 */
function rewriteImportMeta(text, file) {
  const name = path.relative(source, file).replaceAll(path.sep, '/').replace(/\.ts$/, '.js');
  const rewritten = text
    .replaceAll(/\bimport\.meta\.dirname\b/g, `fileInPackage('${path.posix.dirname(name)}')`)
    .replaceAll(/\bimport\.meta\.filename\b/g, `fileInPackage('${name}')`)
    .replaceAll(/\bimport\.meta\.url\b/g, `urlInPackage('${name}')`)
    .replaceAll(`import.meta.resolve('${luaFile}')`, `urlInPackage('lua/${path.basename(luaFile)}')`);
  if (rewritten === text) return text;
  const helperPath = JSON.stringify(path.join(import.meta.dirname, 'package-paths.mjs'));
  return `import { fileInPackage, urlInPackage } from ${helperPath};\n${rewritten}`;
}

/**
 * The licences of all packages whose code is in the bundles.
 * @param {import('esbuild').Metafile} metafile
 */
function collectLicenses({ inputs }) {
  const folders = new Set([
    ...Object.keys(inputs).flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? []),
    // The Lua VM is copied, and the console is bundled separately.
    ...['wasmoon-lua5.1', 'preact', 'uplot'].map((name) => `${root}/node_modules/${name}`),
  ]);
  const sections = [...folders].map((folder) => {
    const name = folder.replace(/^.*node_modules\//, '');
    const files = readdirSync(folder).filter((file) =>
      /^(?:licen[cs]e|notice|copyrightnotice)\b/i.test(file),
    );
    if (files.length === 0) throw new Error(`${name} is bundled, but has no licence file`);
    return [name, ...files.map((file) => readFileSync(path.join(folder, file), 'utf8'))].join('\n\n');
  });
  // The Lua VM is compiled from the sources of Lua, Emscripten and musl, whose notices its npm package lacks.
  const lua = readFileSync(path.join(import.meta.dirname, 'lua-license.txt'), 'utf8');
  return [...sections, `liblua5.1.wasm\n\n${lua}`].join('\n');
}
