import assert from 'node:assert/strict';
import { test } from 'node:test';

import { selectPublicDeclarations } from '../../scripts/build/public-declarations.mjs';

/** Asserts that of the lines of `files`, exactly those that start with `-` are dropped. `api.d.ts` is the entry point. */
function assertDrops(files: Readonly<Record<string, readonly string[]>>): void {
  const read = (file: string): string =>
    files[file]?.map((line) => `${line.replace(/^-/, '')}\n`).join('') ?? '';
  const expected = Object.entries(files)
    .map(([file, lines]) => [file, lines.map((line) => (line.startsWith('-') ? '' : `${line}\n`)).join('')])
    .filter(([, text]) => text !== '');
  assert.deepEqual(
    Object.fromEntries(selectPublicDeclarations(['api.d.ts'], read)),
    Object.fromEntries(expected),
  );
}

test('a declaration is kept only if an export refers to it, and a comment is no reference', () => {
  assertDrops({
    'api.d.ts': ["export type { Options } from './core/config.ts';"],
    'core/config.d.ts': [
      "-import type { Page } from './page.ts';",
      "import { type Duration as Timeout } from '../time.ts';",
      '-/**',
      '- * Internal.',
      '- */',
      '-export declare class Store {',
      '-    page: Page;',
      '-}',
      '/** The options of a Store. */',
      'export type Options = ',
      '/** A member of a union is in the first column. */',
      '{',
      '    timeout: Timeout;',
      "    parse: typeof import('./parse.ts').parse;",
      '};',
    ],
    'time.d.ts': ['export type Duration = number;', '-export type Timeout = never;'],
    'core/parse.d.ts': [
      'export declare function parse(text: string): number;',
      'export declare function parse(bytes: Uint8Array): number;',
      '-export declare const limit = 1;',
    ],
    'core/page.d.ts': ['-export interface Page {', '-}'],
  });
});

test('a statement without a name is kept, with all that it refers to', () => {
  assertDrops({
    'api.d.ts': ["export { Lock } from './lock.ts';", "export * from './errors.ts';"],
    'lock.d.ts': [
      '/// <reference lib="esnext.disposable" />',
      'type Tag = string;',
      'declare global {',
      '    var tag: Tag;',
      '}',
      'export declare class Lock {',
      '}',
      '-export declare function acquire(): Lock;',
      'export {};',
    ],
    'errors.d.ts': ['export type Code = string;', 'export type Outcome = string;'],
  });
});
