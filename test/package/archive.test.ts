/** The archive for this machine's processor, as `npm run archive` builds it. */

import assert from 'node:assert/strict';
import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { after, before, describe, test } from 'node:test';
import { promisify } from 'node:util';

import manifest from '../../package.json' with { type: 'json' };
import { releaseNodeVersion as nodeVersion } from '../../scripts/node-version.mjs';
import { shellQuote } from '../../src/program/command-line.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { runInMountNamespace, withoutMountNamespace } from '../support/mount-namespace.ts';
import { withoutLinux, withoutProgram } from '../support/skips.ts';
import { eventually, until } from '../support/wait.ts';
import { run } from './run-program.ts';

const repository = path.join(import.meta.dirname, '../..');
const name = `mini-dynamo-${manifest.version}-linux-${process.arch}.tgz`;

describe('the archive', { skip: withoutLinux }, () => {
  let folder = '';
  const inFolder = (file: string): string => path.join(folder, file);

  before(() => {
    folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-archive-test-'));
    const build = ['run', '--silent', 'archive', '--', folder, '--cpu', process.arch, '--noCheck'];
    assert.equal(run('npm', build, repository), `${name}\n`);
    run('tar', ['-xzf', name], folder);
    mkdirSync(inFolder('bin'));
    symlinkSync('../package/bin/mini-dynamo.mjs', inFolder('bin/mini-dynamo'));
  });
  after(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));

  test('starts a node with no node on the PATH, which names its Node, stores a key, and exports traces', async (context) => {
    const [port, collectorPort] = await findFreePorts(2);
    let hasTraces = false;
    const collector = createServer((request, response) => {
      hasTraces ||= request.url === '/v1/traces';
      request.resume().on('end', () => response.end());
    }).listen(collectorPort, '127.0.0.1');
    context.after(() => collector.close());
    const options = { cwd: folder, env: { PATH: inFolder('bin') } };
    const addr = `127.0.0.1:${port}`;
    const node = spawn('mini-dynamo', ['serve', '--listen', addr, '--data-dir', 'data'], {
      ...options,
      env: {
        ...options.env,
        OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${collectorPort}`,
        OTEL_BSP_SCHEDULE_DELAY: '100',
      },
    });
    const closed = once(node, 'close');
    context.after(() => node.kill('SIGKILL') && closed);
    let log = '';
    node.stderr.setEncoding('utf8').on('data', (text: string) => (log += text));
    await until(
      () => log.includes('node.ready'),
      () => log,
    );

    const type = async (...args: readonly string[]): Promise<string> =>
      (await promisify(execFile)('mini-dynamo', args, options)).stdout;
    await eventually(() => type('put', 'greeting', 'hello', '--addr', addr));
    assert.equal(await eventually(() => type('get', 'greeting', '--addr', addr)), 'hello');
    assert.equal(await type('--version'), `${manifest.version}\n`);
    assert.match(
      log,
      new RegExp(`node\\.started.*node_version\\W+${nodeVersion}\\W.*/package/runtime/bin/node`),
    );
    const metrics = await eventually(async () => await (await fetch(`http://${addr}/metrics`)).text());
    assert.match(metrics, new RegExp(`^mini_dynamo_build_info.*node_version="${nodeVersion}"`, 'm'));
    await until(
      () => hasTraces,
      () => log,
    );
  });

  test("falls back to the machine's Node where its own cannot run, as after an installation by npm", () => {
    mkdirSync(inFolder('broken/bin'), { recursive: true });
    run('cp', ['package/bin/mini-dynamo.mjs', 'broken/bin'], folder);
    writeFileSync(inFolder('broken/bin/node'), '#!/bin/sh\necho "$@"\n', { mode: 0o755 });
    const { stdout, stderr } = spawnSync('mini-dynamo.mjs', ['two words'], {
      env: { PATH: inFolder('broken/bin') },
      encoding: 'utf8',
    });
    assert.equal(stdout, `${inFolder('broken/bin/mini-dynamo.mjs')} two words\n`);
    assert.match(stderr, /runtime\/bin\/node/);
  });

  test('has the licences of Node and of every tracing package', () => {
    assert.match(
      readFileSync(inFolder('package/runtime/LICENSE'), 'utf8'),
      /^Node\.js is licensed[^]*OpenSSL/,
    );
    const packages = globSync('package/**/node_modules/{@*/*,[!@]*}', { cwd: folder });
    for (const peer of Object.keys(manifest.peerDependencies))
      assert.ok(packages.includes(`package/node_modules/${peer}`), peer);
    assert.deepEqual(
      packages.filter((place) => !existsSync(inFolder(`${place}/LICENSE`))),
      [],
    );
  });

  test(
    'is refused where libatomic cannot be loaded, and installed where it can',
    { skip: withoutMountNamespace() },
    async (context) => {
      const output = await runInMountNamespace(
        context,
        `archive=${shellQuote(inFolder(name))}
      library=$(realpath "$(ldd ${shellQuote(inFolder('package/runtime/bin/node'))} | grep -o '/[^ ]*libatomic[^ ]*')")
      mount --bind /dev/null "$library"
      head -c 10000 "$archive" | tar -xzO package/deploy/install-package.sh 2> /dev/null | sh -s "$archive" || find /usr/local -mindepth 2
      umount "$library"
      sh "$DEPLOY/install-package.sh" "$archive"`,
      );
      assert.match(
        output,
        /^The archive's Node needs libatomic\..*\nInstalled mini-dynamo [\d.]+ in \/usr\/local\/\S+\n$/,
      );
    },
  );

  test(
    "passes the release's check only if its Node is the published one",
    { skip: withoutProgram('curl') },
    () => {
      const download = `node-v${nodeVersion}-linux-${process.arch}`;
      const mirror = inFolder(`mirror/v${nodeVersion}`);
      // A small archive with the real one's description keeps this cheap.
      mkdirSync(path.join(mirror, download, 'bin'), { recursive: true });
      writeFileSync(inFolder('small-node'), 'genuine');
      const members = ['package/package.json', 'package/runtime/VERSION', 'small-node'];
      run(
        'tar',
        ['-czf', 'small.tgz', '--transform=s,small-node,package/runtime/bin/node,', ...members],
        folder,
      );
      const verify = (published: string, checksums: string): string => {
        writeFileSync(path.join(mirror, download, 'bin/node'), published);
        run('sh', ['-ec', `tar -czf ${download}.tar.gz ${download}; ${checksums}`], mirror);
        const { status, stdout, stderr } = spawnSync(
          'sh',
          ['scripts/build/verify-runtime.sh', inFolder('small.tgz')],
          {
            cwd: repository,
            env: { ...process.env, NODEJS_ORG_MIRROR: `file://${inFolder('mirror')}` },
            encoding: 'utf8',
          },
        );
        return `${status} ${stdout}${stderr}`;
      };
      const writeChecksums = 'sha256sum *.tar.gz > SHASUMS256.txt';
      assert.match(verify('another', writeChecksums), /^1 The Node in .* differs/);
      assert.match(verify('genuine', ''), /^1 .* differs from Node's checksums/);
      assert.match(verify('genuine', writeChecksums), /^0 .* contains node-v/);
    },
  );
});
