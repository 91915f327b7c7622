/**
 * Lint rules. The layers of docs/internals/architecture.md are rules here: a file imports only from its own layer
 * and those below it, and the layers that also run in the simulator and in a browser get time,
 * randomness, network and disk from ports alone. test/lint/layers.test.ts plants violations of each
 * and sees them caught.
 */

import path from 'node:path';
import { defineConfig, type OxlintOverride } from 'oxlint';

/** Bottom first. The client library imports no other layer: applications load it without the store. */
const layers = [
  'client',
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

/** The same code in production, in the simulator and in a browser. */
const portable = ['core', 'protocol', 'ports', 'storage', 'node', 'sim', 'playground'];

/** Files to which the rules of their layer don't apply, each with its reason. */
const exceptions = [
  // Catches code that reaches for the real clock or randomness, so it has to name them.
  'src/sim/kernel/determinism-guard.ts',
  // Lets the real event loop empty the microtask queue between two simulated events.
  'src/sim/kernel/drain.ts',
  // The Redis frontend reads Buffers from a stream. No browser loads these files.
  'src/sim/clients/sim-redis-client.ts',
  'src/sim/clients/sim-socket.ts',
  // The client must hash keys as the nodes do. It imports only the partitioner and the hash.
  'src/client/ring.ts',
];

/** Tests and what they share (test/support) may import any layer. */
const tests = ['**/*.test.ts', 'test/**/*.ts'];

const time = 'time comes from the Clock port';
const timers = 'timers come from the Clock port';
const randomness = 'randomness comes from the Random port';
const network = 'messages to other nodes go through the Transport port';
const anywhere = 'this layer also runs in a browser and in the simulator';
const hides = 'it would hide time, randomness and I/O from these rules';

const bannedGlobals = {
  Date: time,
  performance: time,
  Temporal: time,
  setTimeout: timers,
  setInterval: timers,
  setImmediate: timers,
  clearTimeout: timers,
  clearInterval: timers,
  clearImmediate: timers,
  crypto: randomness,
  fetch: network,
  WebSocket: network,
  process: anywhere,
  require: anywhere,
  Buffer: `${anywhere}: use Uint8Array`,
  console: `${anywhere}: use the Observer port`,
  globalThis: hides,
  global: hides,
  window: hides,
  self: hides,
};

const bannedProperties = [
  { object: 'Math', property: 'random', message: randomness },
  { object: 'AbortSignal', property: 'timeout', message: timers },
];

/** The lower layers of `src/redis`, bottom first. They know nothing of sessions, which its other folders share. */
const redisLayers = ['protocol', 'memory', 'command', 'data-types'];
const redisFolders = [...redisLayers, 'engine', 'lua', 'server'];

/** Every folder of `src/node`, bottom first. The files beside `node.ts` wire them up, so no folder imports those. */
export const nodeFolders = [
  'base',
  'peers/liveness',
  'peers/rpc',
  'peers/clock',
  'peers/identity',
  'peers',
  'pages',
  'requests/admission',
  'requests/api',
  'requests',
  'pubsub',
  'workers',
  'replica',
  'members',
  'quorum',
  'repair',
  'coordinator',
  'consensus',
  'transactions',
  'transactions/direct',
  'updates',
  'groups',
  'counts',
  'siblings',
  'backup',
  'regions',
  'floor',
  'master',
  'operator',
  'caches',
  '.',
];

/** The rules match relative paths, so each depth of folders needs its own. The test checks that no file lies deeper. */
const depths = [1, 2, 3, 4];

interface ImportPattern {
  readonly regex: string;
  readonly message: string;
}

/** Bans the imports that go up by `depth` folders, and then into one of the `banned` ones. */
function banFolders(depth: number, banned: readonly string[], message: string): ImportPattern {
  return { regex: String.raw`^(\.\./){${depth}}(\.\./src/)?(${banned.join('|')})/`, message };
}

function layerPatterns(layer: string, depth: number): ImportPattern[] {
  const isPortable = portable.includes(layer);
  const allowed = layers
    .slice(0, layers.indexOf(layer) + 1)
    // The two frontends know nothing of each other.
    .filter((other) => !(isPortable && other === 'platform') && !(layer === 'http' && other === 'redis'));
  const banned = layers.filter((other) => !allowed.includes(other));
  const patterns = [banFolders(depth, banned, `${layer} may import from ${allowed.join(', ')} only`)];
  if (isPortable)
    patterns.push({
      regex: '^[^.]',
      message: `${layer} imports no package and no node:* module; use a port`,
    });
  return patterns;
}

function restrictImports(folder: string, depth: number, patterns: ImportPattern[]): OxlintOverride {
  return {
    files: [`src/${folder}/${'*/'.repeat(depth - 1)}*.ts`],
    rules: { 'no-restricted-imports': ['error', { patterns }] },
  };
}

function layerOverrides(layer: string): OxlintOverride[] {
  return depths.map((depth) => restrictImports(layer, depth, layerPatterns(layer, depth)));
}

function redisOverrides(layer: string): OxlintOverride[] {
  const banned = redisFolders.slice(redisFolders.indexOf(layer) + 1);
  const message = `redis/${layer} imports nothing from ${banned.join(', ')}`;
  return depths.map((depth) =>
    restrictImports(`redis/${layer}`, depth, [
      ...layerPatterns('redis', depth + 1),
      banFolders(depth, banned, message),
    ]),
  );
}

function nodeOverride(folder: string, index: number): OxlintOverride {
  const directory = path.posix.join('node', folder);
  const depth = directory.split('/').length;
  const banned = nodeFolders.slice(index + 1).map((other) => {
    const relative = path.posix.relative(folder, other);
    return RegExp.escape(relative.startsWith('..') ? relative : `./${relative}`);
  });
  const message = `${directory} imports only the folders before it in nodeFolders (oxlint.config.ts)`;
  return restrictImports(directory, 1, [
    ...layerPatterns('node', depth),
    { regex: `^(${banned.join('|')})/[^/]+$`, message },
    banFolders(depth, ['node'], 'import a file of the node by its shortest path'),
  ]);
}

export default defineConfig({
  plugins: ['typescript', 'unicorn', 'oxc', 'import'],
  // To read all types takes most of the time, so `make test` leaves the rules that need them to `make lint` and `make test-system`.
  options:
    process.env['MINI_DYNAMO_TESTS'] === 'node'
      ? { denyWarnings: true }
      : { typeAware: true, typeCheck: true, denyWarnings: true, reportUnusedDisableDirectives: 'error' },
  categories: { correctness: 'error', suspicious: 'error', perf: 'error' },
  env: { builtin: true, node: true },
  ignorePatterns: ['node_modules', 'dist', 'data', '.tmp'],
  rules: {
    eqeqeq: 'error',
    'import/no-cycle': ['error', { ignoreTypes: false }],
    'max-lines': ['error', { max: 700 }],
    'max-lines-per-function': ['error', { max: 100, skipBlankLines: true, skipComments: true }],
    'no-empty': ['error', { allowEmptyCatch: false }],
    'no-var': 'error',
    'no-warning-comments': ['error', { terms: ['todo', 'fixme', 'xxx', 'hack'] }],
    'prefer-const': 'error',
    'typescript/consistent-type-imports': ['error', { fixStyle: 'inline-type-imports' }],
    'typescript/explicit-module-boundary-types': 'error',
    'typescript/no-explicit-any': 'error',
    'typescript/no-floating-promises': [
      'error',
      {
        // The runner itself waits for what is registered at the top of a test file.
        allowForKnownSafeCalls: [
          { from: 'package', name: ['describe', 'it', 'suite', 'test'], package: 'node:test' },
        ],
      },
    ],
    'typescript/no-misused-promises': 'error',
    'typescript/no-non-null-assertion': 'error',
    'typescript/no-unsafe-argument': 'error',
    'typescript/no-unsafe-assignment': 'error',
    'typescript/no-unsafe-call': 'error',
    'typescript/no-unsafe-member-access': 'error',
    'typescript/no-unsafe-return': 'error',
    'typescript/prefer-promise-reject-errors': ['error', { allowThrowingUnknown: true }],
    'typescript/prefer-readonly': 'error',
    // A default is fine where one case stands out; without one, every case is there.
    'typescript/switch-exhaustiveness-check': ['error', { considerDefaultExhaustiveForUnions: true }],
    'typescript/restrict-template-expressions': ['error', { allowNever: true, allowNumber: true }],
    // One after the other is what most loops here are for: a log, a page, a retry.
    'no-await-in-loop': 'off',
    // The types say which functions return a value.
    'typescript/consistent-return': 'off',
    // Branded ids and what a codec has checked are asserted; the rule cannot tell those from others.
    'typescript/no-unsafe-type-assertion': 'off',
    // Tests cast partial objects to the classes that they stand in for.
    'typescript/no-unsafe-class-instance-assignment': 'off',
    // A transform of zod returns `z.NEVER` after it has reported an issue.
    'typescript/no-unsafe-never': 'off',
    // A short callback discards the result of `await`, `&&` or `++` with `void`.
    'typescript/no-meaningless-void-operator': 'off',
    // A copy is made where the original changes during the loop, and sorted in place where it is one's own.
    'unicorn/no-useless-spread': 'off',
    'unicorn/no-array-reverse': 'off',
    'unicorn/no-array-sort': 'off',
    // Matters of taste that hide the findings that are not.
    'import/no-named-as-default-member': 'off',
    'no-shadow': 'off',
    'no-unmodified-loop-condition': 'off',
    'oxc/no-async-endpoint-handlers': 'off',
    'oxc/no-map-spread': 'off',
    'typescript/no-unnecessary-type-arguments': 'off',
    'unicorn/consistent-function-scoping': 'off',
    'unicorn/no-new-array': 'off',
    'unicorn/prefer-set-has': 'off',
  },
  overrides: [
    ...layers.slice(0, -1).flatMap(layerOverrides),
    ...redisLayers.flatMap(redisOverrides),
    ...nodeFolders.slice(0, -1).map(nodeOverride),
    {
      files: portable.map((layer) => `src/${layer}/**/*.ts`),
      rules: {
        'no-restricted-globals': [
          'error',
          ...Object.entries(bannedGlobals).map(([name, message]) => ({ name, message })),
        ],
        'no-restricted-properties': ['error', ...bannedProperties],
      },
    },
    {
      files: [...exceptions, ...tests],
      rules: {
        'no-restricted-imports': 'off',
        'no-restricted-globals': 'off',
        'no-restricted-properties': 'off',
      },
    },
    {
      files: tests,
      rules: {
        'max-lines': ['error', { max: 700 }],
        'max-lines-per-function': 'off',
        'typescript/explicit-module-boundary-types': 'off',
        // A bare await is how a test lets a turn of the microtask queue pass.
        'typescript/await-thenable': 'off',
        // What a test has parsed from JSON it looks into without a schema: a wrong shape fails it anyway.
        'typescript/no-unsafe-argument': 'off',
        'typescript/no-unsafe-assignment': 'off',
        'typescript/no-unsafe-member-access': 'off',
        'typescript/unbound-method': 'off',
      },
    },
    {
      files: ['test/**', 'src/**/*.test.ts'],
      rules: {
        'no-restricted-imports': [
          'error',
          {
            patterns: [
              {
                regex: '(^|/)benchmark/',
                message: 'benchmarks import from tests: move what both need to test/support',
              },
            ],
          },
        ],
      },
    },
    {
      // What JSON.parse gives is described in JSDoc there, which the linter does not read.
      files: ['bin/**/*.mjs', 'scripts/**/*.mjs', 'console/**/*.js'],
      rules: { 'typescript/no-unsafe-assignment': 'off' },
    },
    {
      // Plain JavaScript to copy, for readers who write no types.
      files: ['examples/**'],
      rules: {
        'typescript/no-base-to-string': 'off',
        'typescript/no-misused-promises': 'off',
        'typescript/no-unsafe-argument': 'off',
        'typescript/no-unsafe-assignment': 'off',
        'typescript/no-unsafe-call': 'off',
        'typescript/no-unsafe-member-access': 'off',
        'typescript/no-unsafe-return': 'off',
        'typescript/restrict-template-expressions': 'off',
      },
    },
    {
      // Each creates a client, which the application that copies it goes on to use.
      files: ['examples/failover/**'],
      rules: { 'no-unused-vars': 'off', 'no-underscore-dangle': ['error', { allow: ['_slots'] }] },
    },
  ],
});
