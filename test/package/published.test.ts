/** What `npm publish` would send, installed in an empty folder and run there. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import {
  existsSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { after, before, test } from 'node:test';
import * as z from 'zod';
import manifest from '../../package.json' with { type: 'json' };
import { requestNode } from '../../src/program/api-client/node-client.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { ServeProcess } from '../e2e/serve-process.ts';
import { patientTiming, waitTimeoutMs } from '../e2e/wait-timeout.ts';
import { installCached, npm } from '../support/releases/install-cache.ts';
import { run } from './run-program.ts';

const repository = path.join(import.meta.dirname, '../..');
/** The first program of the README. */
const [, example = ''] =
  /```ts\n(.*?)```/s.exec(readFileSync(path.join(repository, 'README.md'), 'utf8')) ?? [];
/** As the tutorial says for a Node that runs no TypeScript. */
const withoutTypes = example.replace('<{ apples: number }>', '');

/** The second brings TypeScript 5, which still has the module resolution `node10`. */
const linters = ['publint@0.3.25', '@arethetypeswrong/cli@0.18.5'];
const compiler = path.join(repository, 'node_modules/typescript/bin/tsc');

let folder = '';
let tarball = '';
let files: readonly string[] = [];
/** What npm said. */
let installed = '';
let modulesBytes = 0;
const node = process.execPath;
let command = '';

before(async () => {
  folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-published-'));
  // `npm run lint` checks the types of the same sources.
  const filename = run('npm', ['run', '--silent', 'package', '--', folder, '--noCheck'], repository).trim();
  tarball = path.join(folder, filename);
  const entries = run('tar', ['-tzf', filename], folder).trim().split('\n');
  files = entries.map((entry) => entry.replace(/^package\//, ''));
  writeFileSync(path.join(folder, 'package.json'), '{}');
  const install = ['install', '--loglevel=warn', '--offline', '--no-audit', '--no-fund'];
  // An empty cache stands for a machine that reaches no registry.
  install.push('--cache', path.join(folder, 'empty-cache'));
  installed = run('npm', [...install, `./${filename}`], folder, true);
  modulesBytes = bytesIn(path.join(folder, 'node_modules'));
  command = path.join(folder, 'node_modules/mini-dynamo/bin/mini-dynamo.mjs');
});
after(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));

test('the package holds the compiled program and what it reads, and no source or test', () => {
  for (const file of [
    'bin/mini-dynamo.mjs',
    'bin/check-node.mjs',
    'dist/cli/main.js',
    'dist/cli/simulate/seed-worker.js',
    'dist/client/client.js',
    'dist/client/node-entry.js',
    'dist/static/console/console.js',
    'dist/static/playground/index.html',
    'dist/static/playground/worker.js',
    'dist/sim/stories/partition.story',
    'dist/lua/liblua5.1.wasm',
    'examples/shop.mjs',
    'deploy/alerts.yml',
    'nodes.json',
    'LICENSE',
    // Messages name its pages.
    'docs/operations/security.md',
  ]) {
    assert.ok(files.includes(file), `${file} is missing`);
  }
  const allowed =
    /^(bin\/[\w-]+\.mjs|deploy\/.+|dist\/.+\.(js|d\.ts|story)|dist\/(require|types)\/package\.json|dist\/licenses\.txt|dist\/lua\/\w+\.\w+\.wasm|dist\/static\/(console|playground)\/\w+\.(html|css|svg|txt)|docs\/README\.md|docs\/(guides|reference|operations|internals|images)\/[\w-]+\.(md|png|svg)|examples\/[\w-]+\.(mjs|mts|md|json)|examples\/failover\/[\w-]+\.(mjs|py|go|java|properties|rb|sh|conf|md)|package\.json|nodes\.json|LICENSE|README\.md|CHANGELOG\.md)$/;
  assert.deepEqual(
    files.filter((file) => !allowed.test(file)),
    [],
  );
  assert.deepEqual(
    files.filter((file) => /\.test\.|contract/.test(file)),
    [],
  );
});

test('the licences of all bundled code come with it', () => {
  const text = readFileSync(path.join(folder, 'node_modules/mini-dynamo/dist/licenses.txt'), 'utf8');
  for (const name of [
    /^commander$/m,
    /^zod$/m,
    /^preact$/m,
    /^uplot$/m,
    /^wasmoon-lua5.1$/m,
    /^undici$/m,
    /^@exodus\/bytes$/m,
    /^jsonc-parser$/m,
    /^@peculiar\/x509$/m,
    // Only another package imports this one.
    /^tsyringe$/m,
    /Lua\.org, PUC-Rio/,
    /Emscripten authors/,
    /^musl: .* Rich Felker/m,
  ])
    assert.match(text, name);
});

test('every file that the manifest or a page refers to exists', () => {
  const place = path.join(folder, 'node_modules/mini-dynamo');
  // TypeScript 5 and older bundlers know no `exports`.
  const { main, types, typesVersions, exports } = manifest;
  const named = JSON.stringify([main, types, typesVersions, exports]).match(/\bdist\/[^"]+/g) ?? [];
  assert.ok(named.length > 12);
  const pages = files.filter((file) => file.endsWith('.md'));
  const linked = pages.flatMap((page) =>
    [...readFileSync(path.join(place, page), 'utf8').matchAll(/\]\((?![a-z]+:|#)([^)#\s]+)/g)].map(
      ([, target = '']) => path.join(path.dirname(page), target),
    ),
  );
  assert.ok(linked.length > 100);
  assert.deepEqual(
    [...named, ...linked].filter((file) => !existsSync(path.join(place, file))),
    [],
  );
});

test('an installation is small: one package, no scripts and no warnings', (context) => {
  assert.doesNotMatch(installed, /warn|error/i);
  const lock = z.object({
    packages: z.record(
      z.string(),
      z.object({
        hasInstallScript: z.boolean().optional(),
        engines: z.object({ node: z.string().optional() }).optional(),
      }),
    ),
  });
  const modules = path.join(folder, 'node_modules');
  const { packages } = lock.parse(JSON.parse(readFileSync(path.join(modules, '.package-lock.json'), 'utf8')));
  const names = Object.keys(packages);
  context.diagnostic(`${names.length} packages, ${(modulesBytes / 1e6).toFixed(1)} MB`);
  assert.deepEqual(names, ['node_modules/mini-dynamo']);
  assert.ok(modulesBytes < 10_500_000, `${modulesBytes} bytes`);
  assert.deepEqual(
    names.filter((name) => packages[name]?.hasInstallScript === true),
    [],
  );
  assert.equal(packages['node_modules/mini-dynamo']?.engines?.node, manifest.engines.node);
});

test("the README's commands work even after a node was killed, and so do the console and CommonJS tests, as in Jest", () => {
  const addresses = /\[('http:.*?)\]/;
  assert.match(example, addresses);
  // Jest gives tests a realm of their own, where the errors of Node are no `instanceof Error`.
  const source = `
    const { execFileSync } = require('node:child_process');
    const { writeFileSync } = require('node:fs');
    Object.defineProperty(Error, Symbol.hasInstance, { value: () => false });
    const { StoreError } = require('mini-dynamo');
    const { startCluster } = require('mini-dynamo/testing');
    startCluster({ settings: { timing: ${JSON.stringify(patientTiming)} } }).then(test);
    async function test(cluster) {
      const options = { timeoutMs: ${waitTimeoutMs} };
      const urls = cluster.nodes.map((node) => "'" + cluster.url(node) + "'").join(', ');
      writeFileSync('visits.mjs', ${JSON.stringify(withoutTypes)}.replace(${String(addresses)}, '[' + urls + '], ' + JSON.stringify(options)));
      const run = () => process.stdout.write(execFileSync(process.execPath, ['visits.mjs']));
      try {
        run();
        await cluster.kill('n3');
        run();
        await cluster.start('n3');
        const db = cluster.client(undefined, options);
        console.log((await db.get('visits')).value);
        const error = await db.put('visits', 1, { ifAbsent: true }).catch((error) => error);
        console.log(error.constructor === StoreError, error.code);
        console.log((await fetch(new URL('/ui', cluster.url('n1')))).status);
      } finally {
        await cluster.close();
      }
    }
  `;
  writeFileSync(path.join(folder, 'readme.cjs'), source);
  assert.equal(
    run(node, ['readme.cjs'], folder),
    'Visit 1: 2 apples\nVisit 2: 2 apples\n2\ntrue CONDITION_FAILED\n200\n',
  );
});

test('nodes that speak TLS take a restarted peer back without refusing its certificate', async () => {
  const ports = await findFreePorts(2);
  run(node, [command, 'init', 'shop', ...ports.map((port, index) => `n${index}=127.0.0.1:${port}`)], folder);
  for (const id of ['n0', 'n1']) {
    const file = path.join(folder, 'shop', id, 'nodes.json');
    const settings = JSON.parse(readFileSync(file, 'utf8')) as object;
    writeFileSync(file, JSON.stringify({ ...settings, timing: patientTiming }));
  }
  const serve = (id: string): ServeProcess =>
    new ServeProcess(['serve', '--id', id, '--config', `shop/${id}/nodes.json`, '--data-dir', id], {
      main: command,
      cwd: folder,
    });
  const isReady = async (): Promise<boolean> => {
    const address = { host: '127.0.0.1', port: ports[1] ?? 0, tls: { ca: path.join(folder, 'shop/ca.crt') } };
    const reply = await requestNode(address, { method: 'GET', path: '/ready', timeoutMs: waitTimeoutMs });
    return reply.kind === 'answered' && reply.status === 200;
  };
  await using first = serve('n0');
  let log = '';
  for (let attempt = 1; attempt <= 4; attempt++) {
    await using peer = serve('n1');
    await peer.waitUntil(isReady);
    log += (await peer.end('SIGKILL')).stderr;
  }
  log += first.log;
  assert.match(log, /peer\.connected/);
  assert.doesNotMatch(log, /CERTIFICATE_REFUSED/);
});

test('the installed package prints its help', () => {
  const help = run(node, [command, '--help'], folder);
  for (const name of [
    'serve',
    'up',
    'down',
    'ps',
    'logs',
    'kill',
    'start',
    'put',
    'get',
    'delete',
    'health',
    'status',
    'simulate',
  ]) {
    assert.match(help, new RegExp(`^ +${name}\\b`, 'm'));
  }
});

test('the installed package simulates a seed, in a thread', () => {
  assert.match(
    run(node, [command, 'simulate', '--seed', '1074'], folder),
    /^✔ no guarantee violated in 1 seed; /,
  );
});

test('the installed package runs a lesson of the playground', () => {
  const told = run(node, [command, 'simulate', '--story', '#story=write-and-read'], folder);
  assert.match(told, /^# any node takes a write.*\nTrace hash: [0-9a-f]{16}\n$/s);
});

test('an application that installed the package uses the client, and tests itself against a simulated cluster', () => {
  const source = `
    import { connect, StoreError, type Found, type Written } from 'mini-dynamo';
    import { simulate, type SimulatedWrite } from 'mini-dynamo/simulation';
    const db = connect('http://127.0.0.1:9001', { timeoutMs: 1 });
    const read: (key: string) => Promise<Found<{ apples: number }> | undefined> = (key) => db.get(key);
    const write: (key: string) => Promise<Written> = (key) => db.put(key, { apples: 1 });
    const { result } = await simulate(7, { nodes: 3 }, async (cluster): Promise<string | undefined> => {
      const client = cluster.client();
      const write: SimulatedWrite = await client.put('cart', 'one apple');
      cluster.losePower();
      await cluster.restart();
      await cluster.untilHealthy();
      return write.kind === 'stored' ? (await client.get('cart')).text : write.code;
    });
    console.log(result, typeof read, typeof write, new StoreError('TIMEOUT', '').code);
  `;
  writeFileSync(path.join(folder, 'application.mts'), source);
  writeFileSync(path.join(folder, 'readme.mts'), example);
  const options = [
    '--noEmit',
    '--strict',
    '--module',
    'nodenext',
    '--target',
    'es2024',
    '--lib',
    'es2024,dom',
  ];
  run(
    process.execPath,
    [compiler, '--ignoreConfig', ...options, '--types', '', 'application.mts', 'readme.mts'],
    folder,
  );
  assert.equal(run(process.execPath, ['application.mts'], folder), 'one apple function function TIMEOUT\n');
});

test('publint and attw find no problem in the tarball', async () => {
  const modules = await installLinters();
  run(path.join(modules, '.bin/publint'), ['run', '--strict', tarball], folder);
  run(path.join(modules, '.bin/attw'), ['--no-definitely-typed', tarball], folder);
});

test('the package declares no internals', () => {
  const text = files
    .filter((file) => file.endsWith('.d.ts'))
    .map((file) => readFileSync(path.join(folder, 'node_modules/mini-dynamo', file), 'utf8'))
    .join('');
  assert.deepEqual(Array.from(text.matchAll(/\bdeclare class (\w+)/g), ([, name = '']) => name).toSorted(), [
    'Client',
    'SimulatedClient',
    'SimulatedCluster',
    'StoreError',
    'TestCluster',
  ]);
  assert.deepEqual(
    files.filter((file) => /^dist\/types\/(?:replica|storage|protocol|core\/btree|sim\/kernel)\//.test(file)),
    [],
  );
});

test('a default import of any entry point does not compile, since it would fail at run time', () => {
  const entryPoints = ['', '/testing', '/node', '/simulation'];
  const imports = entryPoints.map((name, index) => `import entry${index} from 'mini-dynamo${name}';\n`);
  writeFileSync(path.join(folder, 'default.mts'), imports.join(''));
  const args = [
    compiler,
    '--ignoreConfig',
    '--noEmit',
    '--skipLibCheck',
    '--module',
    'nodenext',
    'default.mts',
  ];
  const { stdout } = spawnSync(process.execPath, args, { cwd: folder, encoding: 'utf8' });
  assert.deepEqual(
    stdout.match(/TS\d+/g),
    entryPoints.map(() => 'TS1192'),
    stdout,
  );
});

test('ES modules and CommonJS share one set of types, under every module resolution', async () => {
  const library = `
    import { connect, type Client } from 'mini-dynamo';
    import { startNode } from 'mini-dynamo/node';
    import { simulate } from 'mini-dynamo/simulation';
    import { startCluster } from 'mini-dynamo/testing';
    declare module 'mini-dynamo' { interface Client { tag?: string } }
    export const db = connect('http://127.0.0.1:9001');
    export const readTag = (client: Client): string | undefined => client.tag;
    export const entryPoints = { startNode, simulate, startCluster };
  `;
  const sources = {
    'library.ts': library,
    'library.cts': library,
    'library.mts': library,
    'mixed.mts': `
      import * as commonJs from './library.cjs';
      import * as esModule from './library.mjs';
      export const both: [typeof commonJs.entryPoints, typeof esModule.entryPoints] = [esModule.entryPoints, commonJs.entryPoints];
      commonJs.readTag(esModule.db);
      esModule.readTag(commonJs.db);
    `,
    // The declarations of these two must name `Client`, although neither imports it.
    'cluster.mts':
      "import { startCluster } from 'mini-dynamo/testing'; export const db = (await startCluster()).client();",
    'node.mts':
      "import type { ApplicationNode } from 'mini-dynamo/node'; export const open = (node: ApplicationNode) => node.client();",
  };
  for (const [name, text] of Object.entries(sources)) writeFileSync(path.join(folder, name), text);
  const oldCompiler = path.join(await installLinters(), 'typescript/bin/tsc');
  const common = [
    '--strict',
    '--declaration',
    '--emitDeclarationOnly',
    '--outDir',
    'declared',
    '--target',
    'es2022',
  ];
  for (const [program, module, resolution, file] of [
    [compiler, 'nodenext', 'nodenext', 'mixed.mts'],
    [compiler, 'nodenext', 'nodenext', 'cluster.mts'],
    [compiler, 'nodenext', 'nodenext', 'node.mts'],
    [compiler, 'node16', 'node16', 'mixed.mts'],
    [compiler, 'preserve', 'bundler', 'mixed.mts'],
    [oldCompiler, 'commonjs', 'node10', 'library.ts'],
  ] as const) {
    const options = [
      ...common,
      '--lib',
      'es2022,esnext.disposable,dom',
      '--module',
      module,
      '--moduleResolution',
      resolution,
    ];
    run(process.execPath, [program, ...options, file], folder);
  }
});

/** Returns the `node_modules` folder that holds the linters. */
async function installLinters(): Promise<string> {
  const cached = await installCached(
    `package-linters/${linters.join('+').replaceAll('/', '-')}`,
    async (target) => {
      writeFileSync(path.join(target, 'package.json'), '{}');
      await npm(target, 'install', '--ignore-scripts', '--no-audit', '--no-fund', ...linters);
    },
  );
  return path.join(cached, 'node_modules');
}

function bytesIn(place: string): number {
  return readdirSync(place, { recursive: true, encoding: 'utf8' })
    .map((name) => lstatSync(path.join(place, name)))
    .reduce((sum, entry) => sum + (entry.isFile() ? entry.size : 0), 0);
}
