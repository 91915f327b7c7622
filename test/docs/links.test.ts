/**
 * Every relative link in the pages of the root and of docs/ leads to a file that exists, and to a heading of it.
 * So do the pages that messages, comments and tests name, and names of functions.
 */

import assert from 'node:assert/strict';
import { existsSync, globSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';

import { releasedLinks } from './released-links.ts';

const repository = path.join(import.meta.dirname, '../..');
const pages = globSync(
  ['*.md', '{src,test,tooling}/*.md', '{benchmark,deploy,examples}/**/*.md', 'docs/**/*.md'],
  {
    cwd: repository,
  },
);

/** The anchors that GitHub gives to the headings of a page. */
function anchorsOf(text: string): Set<string> {
  const headings = text.replaceAll(/^```[^]*?^```/gm, '').matchAll(/^#+ (.+)$/gm);
  return new Set(Array.from(headings, ([, heading = '']) => anchorOf(heading)));
}

function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-');
}

/** Whether the file is there, and has that section if one is named: by its anchor or by its heading. */
function leadsSomewhere(file: string, section: string | undefined): boolean {
  return (
    existsSync(file) &&
    (section === undefined || anchorsOf(readFileSync(file, 'utf8')).has(anchorOf(section)))
  );
}

test('every link between the pages leads somewhere', () => {
  assert.ok(pages.length > 10);
  const broken = pages.flatMap((page) => {
    const text = readFileSync(path.join(repository, page), 'utf8');
    return Array.from(text.matchAll(/\]\(([^)\s]+)\)/g), ([, link = '']) => link)
      .filter((link) => !/^[a-z]+:/.test(link))
      .filter((link) => {
        const [file = '', anchor] = link.split('#');
        const target = file === '' ? path.join(repository, page) : path.join(repository, page, '..', file);
        return !leadsSomewhere(target, anchor);
      })
      .map((link) => `${page}: ${link}`);
  });
  assert.deepEqual(broken, []);
});

test('every page and heading that a message, a comment or a test names exists', () => {
  const folders = '{bin,src,console,deploy,scripts,test,benchmark,examples,.github}';
  const files = globSync(
    [`${folders}/**/*.{ts,mjs,js,html,yaml,yml,sh,cfg,service,txt}`, '*.{ts,yaml}', 'Makefile'],
    {
      cwd: repository,
      exclude: ['**/node_modules'],
    },
  );
  const found = files.flatMap((file) => {
    const text = readFileSync(path.join(repository, file), 'utf8');
    // Tests quote them in regular expressions, too.
    const names = text.matchAll(/\bdocs\\?\/((?:[\w-]+\/)?[\w-]+)\\?\.md(?:#([\w-]+)|, "([^"]+)")?/g);
    return Array.from(names, ([name, page = '', anchor, heading]) => {
      const isThere = leadsSomewhere(path.join(repository, 'docs', `${page}.md`), anchor ?? heading);
      return { name: `${file}: ${name}`, isThere };
    });
  });
  assert.ok(found.length > 50);
  assert.deepEqual(
    found.filter(({ isThere }) => !isThere).map(({ name }) => name),
    [],
  );
});

test('every link that a released version prints still leads somewhere', () => {
  const broken = releasedLinks.filter((link) => {
    const [file = '', anchor] = link.split('#');
    return !leadsSomewhere(path.join(repository, file), anchor);
  });
  assert.deepEqual(broken, []);
});

test('a function that a table names beside its file exists', () => {
  const page = readFileSync(path.join(repository, 'docs/internals/architecture.md'), 'utf8');
  const named = Array.from(page.matchAll(/^\| \[.*?\]\(\.\.\/\.\.\/(.*?)\) `(.*?)` \|/gm));
  assert.ok(named.length > 10);
  const missing = named.filter(
    ([, file = '', name = '']) =>
      !new RegExp(`^(?:  |export )(?:async )?(?:function )?${name}[(<]`, 'm').test(
        readFileSync(path.join(repository, file), 'utf8'),
      ),
  );
  assert.deepEqual(
    missing.map(([row]) => row),
    [],
  );
});
