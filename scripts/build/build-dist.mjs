/**
 * `npm run build`: compiles the package to `dist`. It builds in a temporary folder and then renames it, so `dist` is never half-built.
 * Extra arguments are passed to the compiler.
 */

import { mkdirSync, mkdtempDisposableSync, rmSync } from 'node:fs';
import path from 'node:path';
import { compile } from './compile-package.mjs';
import { renameOutput } from './rename-output.mjs';

const root = path.join(import.meta.dirname, '../..');
const tempRoot = path.join(root, '.tmp');
mkdirSync(tempRoot, { recursive: true });
using temporary = mkdtempDisposableSync(path.join(tempRoot, 'build-'));
const folder = temporary.path;
await compile(path.join(folder, 'dist'), process.argv.slice(2));
rmSync(path.join(root, 'dist'), { recursive: true, force: true });
await renameOutput(path.join(folder, 'dist'), path.join(root, 'dist'));
