/**
 * The layer rules of oxlint.config.ts, tested by breaking them.
 *
 * Every case is a small file planted in an empty copy of the layout. One run of the linter over all of them
 * has to report each violation under its rule, and nothing of the kind in the legal files.
 */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { before, describe, test } from 'node:test';
import * as z from 'zod';
import { nodeFolders } from '../../oxlint.config.ts';

const repository = path.join(import.meta.dirname, '../..');

/** Bottom first; the same list as in docs/internals/architecture.md. */
const layers = [
  'core',
  'ports',
  'protocol',
  'storage',
  'node',
  'api',
  'values',
  'serving',
  'diagnosis',
  'redis',
  'http',
  'platform',
  'sim',
  'playground',
  'program',
  'config',
  'server',
  'testing',
  'tools',
  'cli',
];
const portable = ['core', 'protocol', 'ports', 'storage', 'node', 'sim', 'playground'];
const touchingTheMachine = layers.filter((layer) => !portable.includes(layer));

const mayImport = (layer: string, other: string): boolean =>
  layers.indexOf(other) <= layers.indexOf(layer) &&
  !(portable.includes(layer) && other === 'platform') &&
  !(layer === 'http' && other === 'redis');

/** What a planted file holds, and the rule that has to catch it; `undefined` where it is legal. */
interface Plant {
  readonly title: string;
  readonly folder: string;
  readonly source: string;
  readonly rule: string | undefined;
  readonly fileName?: string;
}

const imports = 'eslint(no-restricted-imports)';
const globals = 'eslint(no-restricted-globals)';
const properties = 'eslint(no-restricted-properties)';

function formatImport(folder: string, other: string): string {
  const relative = path.posix.relative(folder, `${other}/x.ts`);
  return relative.startsWith('..') ? relative : `./${relative}`;
}

const plants: readonly Plant[] = [
  {
    title: 'test may not import benchmark',
    folder: '../test',
    source: `export * from '../benchmark/x.ts';`,
    rule: imports,
  },
  {
    title: 'benchmark may import test',
    folder: '../benchmark',
    source: `export * from '../test/x.ts';`,
    rule: undefined,
  },
  ...layers.flatMap((layer) =>
    layers.map((other) => ({
      title: mayImport(layer, other) ? `${layer} may import ${other}` : `${layer} may not import ${other}`,
      folder: layer,
      source: `export { x } from '../${other}/x.ts';`,
      rule: mayImport(layer, other) ? undefined : imports,
    })),
  ),
  ...[
    `import { x } from '../sim/x.ts'; export const y = x;`,
    `import type { X } from '../sim/x.ts'; export type Y = X;`,
    `export * from '../sim/x.ts';`,
    `export const y = await import('../sim/x.ts');`,
    `import '../sim/x.ts';`,
  ].map((source) => ({ title: `core may not say ${source}`, folder: 'core', source, rule: imports })),
  {
    title: 'a folder inside a layer obeys the same rules',
    folder: 'core/ring',
    source: `export { x } from '../../node/x.ts';`,
    rule: imports,
  },
  {
    title: 'a subfolder may have the name of a higher layer',
    folder: 'node/requests',
    source: `export { x } from './api/x.ts';`,
    rule: undefined,
  },
  ...['protocol', 'memory', 'command', 'data-types', 'data-types/strings'].flatMap((folder) =>
    ['engine', 'lua', 'server', '../http'].map((other) => ({
      title: `redis/${folder} may not import ${other}`,
      folder: `redis/${folder}`,
      source: `export { x } from '${'../'.repeat(folder.split('/').length)}${other}/x.ts';`,
      rule: imports,
    })),
  ),
  ...nodeFolders.flatMap((folder, index) =>
    nodeFolders.map((other, otherIndex) => ({
      title: `node/${folder} may ${otherIndex > index ? 'not ' : ''}import node/${other}`,
      folder: `node/${folder}`,
      source: `import type { X } from '${formatImport(folder, other)}'; export type Y = X;`,
      rule: otherIndex > index ? imports : undefined,
    })),
  ),
  ...['../coordinator/x.ts', '../x.ts', '../../node/coordinator/x.ts', '../../http/x.ts', 'node:fs'].map(
    (module) => ({
      title: `node/replica may not import ${module}`,
      folder: 'node/replica',
      source: `export { x } from '${module}';`,
      rule: imports,
    }),
  ),
  {
    title: 'a type import in brackets is no way around them',
    folder: 'core',
    source: `export type Y = import('../sim/x.ts').X;`,
    rule: 'typescript(consistent-type-imports)',
  },
  ...portable.flatMap((layer) => [
    ...['node:fs', 'fs', 'zod', 'node:timers/promises'].map((module) => ({
      title: `${layer} may not import ${module}`,
      folder: layer,
      source: `export * from '${module}';`,
      rule: imports,
    })),
    ...[
      'Date.now()',
      'new Date()',
      'performance.now()',
      'setTimeout(() => {}, 1)',
      'setInterval(() => {}, 1)',
      'setImmediate(() => {})',
      'crypto.randomUUID()',
      'process.env',
      'Buffer.alloc(1)',
      'console.log(1)',
      `fetch('http://127.0.0.1')`,
      'globalThis.Date',
    ].map((expression) => ({
      title: `${layer} may not use ${expression}`,
      folder: layer,
      source: `export const y = ${expression};`,
      rule: globals,
    })),
    ...['Math.random()', 'AbortSignal.timeout(1)'].map((expression) => ({
      title: `${layer} may not use ${expression}`,
      folder: layer,
      source: `export const y = ${expression};`,
      rule: properties,
    })),
    {
      title: `${layer} may use Math.max and a clock that it was given`,
      folder: layer,
      source: `export const y = (clock: { wallNow(): number }): number => Math.max(1, clock.wallNow());`,
      rule: undefined,
    },
    {
      title: `a test in ${layer} may import the simulator, the platform and node:test`,
      folder: layer,
      source: `export * from '../sim/x.ts';\nexport * from '../platform/x.ts';\nexport * from 'node:test';`,
      rule: undefined,
      fileName: 'x.test.ts',
    },
  ]),
  ...touchingTheMachine.map((layer) => ({
    title: `${layer} may use node:*, the clock and packages`,
    folder: layer,
    source: `export * from 'node:fs';\nexport * from 'zod';\nexport const y = Date.now() + Math.random();`,
    rule: undefined,
  })),
];

const planted = plants.map((plant, index) => ({
  ...plant,
  file: path.posix.join('src', plant.folder, plant.fileName?.replace(/^x/, `x${index}`) ?? `x${index}.ts`),
}));

const Report = z.object({
  diagnostics: z.array(z.object({ code: z.string().optional(), filename: z.string(), message: z.string() })),
});

/** Lints files in a folder of their own by the rules of the repository. */
function lint(options: string, files: ReadonlyMap<string, string>): z.infer<typeof Report>['diagnostics'] {
  const folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-lint-'));
  try {
    const config = JSON.stringify(path.join(repository, 'oxlint.config.ts'));
    const own = `import config from ${config};\nexport default { ...config, options: { ...config.options, ${options} } };\n`;
    for (const [file, source] of [['oxlint.config.ts', own], ...files] as const) {
      mkdirSync(path.join(folder, path.dirname(file)), { recursive: true });
      writeFileSync(path.join(folder, file), source);
    }
    const oxlint = path.join(repository, 'node_modules/oxlint/bin/oxlint');
    const { stdout, stderr } = spawnSync(
      process.execPath,
      [oxlint, '--format=json', '--ignore-pattern=oxlint.config.ts'],
      {
        cwd: folder,
        encoding: 'utf8',
      },
    );
    assert.ok(stdout.startsWith('{'), `oxlint printed no report: ${stdout}${stderr}`);
    return Report.parse(JSON.parse(stdout)).diagnostics;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

test('the linter finds wrong types too, also in JavaScript [slow]', () => {
  const found = lint(
    '',
    new Map([
      [
        'tsconfig.json',
        '{ "compilerOptions": { "allowJs": true, "checkJs": true, "noEmit": true }, "include": ["src"] }',
      ],
      ['src/x.mjs', "export const x = 'a'.nothing;\n"],
    ]),
  );
  assert.ok(found.some(({ code }) => code === 'typescript(TS2339)'));
});

test('every source file is in a layer, at a depth that the rules cover', () => {
  const isCovered = ([layer = '', ...rest]: readonly string[]): boolean =>
    ['client', ...layers].includes(layer) && rest.length <= 4;
  const files = globSync('**/*.ts', { cwd: path.join(repository, 'src') });
  assert.deepEqual(
    files.filter((file) => !isCovered(file.split(path.sep))),
    [],
  );
});

test('every folder of the node has a place in its order, and the manual lists them in that order', () => {
  const files = globSync('**/*.ts', { cwd: path.join(repository, 'src/node') });
  const folders = new Set(files.map((file) => path.dirname(file).replaceAll(path.sep, '/')));
  assert.deepEqual([...folders].sort(), nodeFolders.toSorted());
  const page = readFileSync(path.join(repository, 'docs/internals/architecture.md'), 'utf8');
  const [, table = ''] = page.slice(page.indexOf('## The node')).split('```');
  assert.deepEqual(
    table.match(/^[a-z]+(?=\/)/gm)?.reverse(),
    nodeFolders.filter((folder) => /^[a-z]+$/.test(folder)),
  );
});

describe('the layers', () => {
  let diagnostics: z.infer<typeof Report>['diagnostics'] = [];

  before(() => {
    // What needs types knows nothing of layers, and takes most of the time.
    const options = 'typeAware: false, typeCheck: false';
    diagnostics = lint(options, new Map(planted.map(({ file, source }) => [file, `${source}\n`])));
  });

  for (const { title, file, source, rule } of planted) {
    test(title, () => {
      const reported = diagnostics.filter(({ filename }) => filename === file).map(({ code }) => code ?? '');
      if (rule === undefined) {
        const layerRules = reported.filter((code) => [imports, globals, properties].includes(code));
        assert.deepEqual(layerRules, [], source);
      } else {
        assert.ok(
          reported.includes(rule),
          `${rule} is missing for: ${source}\nreported: ${reported.join(', ')}`,
        );
      }
    });
  }
});
