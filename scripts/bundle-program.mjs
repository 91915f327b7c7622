/**
 * Bundles the program for tests, with the thread of `simulate`. They start it hundreds of times, and loading five hundred modules takes
 * more than half of the startup time.
 */

import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, stop } from 'esbuild';
import { entries } from './load-bundle.mjs';

const root = path.join(import.meta.dirname, '..');

const option = `--import=${new URL('load-bundle.mjs', import.meta.url).href}`;

/**
 * Writes the bundle, unless this process runs it already. Returns the options of Node with which a process runs it in
 * place of the sources.
 */
export async function bundleProgram() {
  const given = process.env['NODE_OPTIONS'] ?? '';
  if (given.includes(option)) return given;
  const files = await bundle({
    entryPoints: entries.map((entry) => path.join(root, 'src/cli', `${entry}.ts`)),
    outbase: path.join(root, 'src/cli'),
    outdir: path.join(root, 'node_modules/.cache/program'),
    outExtension: { '.js': '.mjs' },
    splitting: true,
    write: false,
  });
  // Other processes may be starting from the previous bundle. So each file is replaced atomically, and the entry points, which have no hash
  // in their names, are written last.
  const hasHash = (/** @type {import('esbuild').OutputFile} */ file) => /-[0-9A-Z]{8}\.mjs$/.test(file.path);
  for (const file of files.filter(hasHash)) publish(file);
  for (const file of files.filter((each) => !hasHash(each))) publish(file);
  return `${given} ${option}`;
}

/** @param {import('esbuild').OutputFile} file */
function publish({ path: file, contents }) {
  if (existsSync(file) && readFileSync(file).equals(contents)) return;
  mkdirSync(path.dirname(file), { recursive: true });
  const beside = `${file}.${process.pid}`;
  writeFileSync(beside, contents);
  renameSync(beside, file);
}

/**
 * Bundles modules of this program, or of another release. Resolves to the files if they are not to be written.
 * @param {import('esbuild').BuildOptions} files
 */
export async function bundle(files) {
  const { outputFiles = [] } = await build({
    ...files,
    bundle: true,
    minifyWhitespace: true,
    legalComments: 'none',
    logLevel: 'warning',
    platform: 'node',
    format: 'esm',
    target: 'es2024',
    // Loaded only on demand, and the first need not be installed.
    external: ['@opentelemetry/*', 'wasmoon-lua5.1'],
    // CommonJS packages load Node's built-in modules through this function.
    banner: {
      js: "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);",
    },
    plugins: [rewriting(withItsPlace)],
  });
  // Otherwise esbuild keeps a process for the next build.
  await stop();
  return outputFiles;
}

/**
 * Changes the text of each module before it is bundled.
 * @param {(text: string, file: string) => string} rewrite
 * @returns {import('esbuild').Plugin}
 */
export function rewriting(rewrite) {
  return {
    name: 'rewriting',
    setup: (bundler) =>
      bundler.onLoad({ filter: /\/src\/.*\.ts$/ }, async ({ path: file }) => {
        return { contents: rewrite(await readFile(file, 'utf8'), file), loader: 'ts' };
      }),
  };
}

/**
 * A module finds other files relative to its own path, which differs from the bundle's.
 * @param {string} text
 * @param {string} file
 */
function withItsPlace(text, file) {
  const places = { dirname: path.dirname(file), filename: file, url: pathToFileURL(file).href };
  return text.replaceAll(/\bimport\.meta\.(dirname|filename|url)\b/g, (_, name) =>
    JSON.stringify(places[/** @type {keyof typeof places} */ (name)]),
  );
}
