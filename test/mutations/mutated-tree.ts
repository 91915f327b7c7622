/**
 * A copy of the sources in a temporary directory, to which one mutation at a time is applied.
 *
 * The checkout itself is never modified, so a killed run leaves only that directory behind.
 */

import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { Mutation } from './mutation.ts';

export const repository = path.join(import.meta.dirname, '../..');
const copied = [
  'package.json',
  'tsconfig.json',
  'nodes.json',
  'bin',
  'console',
  'deploy',
  'docs',
  'scripts',
  'src',
  'test',
];

/** The number of times that a mutation's `find` text occurs in its file. Any count other than 1 means that the mutation is out of date. */
export function occurrences(mutation: Mutation, root: string = repository): number {
  return readFileSync(path.join(root, mutation.file), 'utf8').split(mutation.find).length - 1;
}

export class MutatedTree {
  readonly root: string;

  constructor() {
    this.root = mkdtempSync(path.join(tmpdir(), 'mutants-'));
    for (const name of copied) {
      cpSync(path.join(repository, name), path.join(this.root, name), { recursive: true });
    }
    symlinkSync(path.join(repository, 'node_modules'), path.join(this.root, 'node_modules'), 'junction');
    // Some tests extract earlier releases from the history.
    symlinkSync(path.join(repository, '.git'), path.join(this.root, '.git'), 'junction');
    // For the temporary files of tests, which are killed before they can clean up.
    mkdirSync(path.join(this.root, 'tmp'));
  }

  /** Applies a mutation, and returns a function that reverts it. Throws unless the `find` text occurs exactly once. */
  apply(mutation: Mutation): () => void {
    const found = occurrences(mutation, this.root);
    if (found !== 1) {
      throw new Error(
        `${mutation.name}: its text occurs ${found} times in ${mutation.file}; bring the list up to date`,
      );
    }
    const file = path.join(this.root, mutation.file);
    const text = readFileSync(file, 'utf8');
    // Pass a function, because `replace` would interpret `$` patterns in a replacement string.
    writeFileSync(
      file,
      text.replace(mutation.find, () => mutation.replace),
    );
    return () => writeFileSync(file, text);
  }

  remove(): void {
    rmSync(this.root, { recursive: true, force: true });
  }
}
