/** The installer of `make test-system`, with stand-ins for the programs that it runs, which only note their arguments. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { test, type TestContext } from 'node:test';

import { withoutLinux } from '../support/skips.ts';

const script = path.join(import.meta.dirname, '../../scripts/test/install-test-tools.mjs');

/** Runs the installer as root on a distribution whose package `promtoolPackage` has promtool. */
function install(
  context: TestContext,
  promtoolPackage: string,
  args: readonly string[] = [],
): { code: number | null; said: string; calls: string } {
  const folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-tools-'));
  context.after(() => rmSync(folder, { recursive: true }));
  const log = path.join(folder, 'log');
  const programs = {
    'apt-get': `for name; do :; done
      case "$*" in *download*) [ $name != promtool ] || [ ${promtoolPackage} = promtool ] || exit 100; : > $name;; esac`,
    'dpkg-deb': `if [ $1 = --field ]; then echo 'adduser, libc6 (>= 2.34), libjs-jquery, nginx-common'; exit; fi
      /bin/mkdir -p usr/bin; : > usr/bin/\${2%-server}; : > usr/bin/$2; [ $2 != ${promtoolPackage} ] || : > usr/bin/promtool`,
    cp: '',
    ln: '',
    micromamba: '',
  };
  for (const [name, text] of Object.entries(programs)) {
    writeFileSync(path.join(folder, name), `#!/bin/sh\necho ${name} "$@" >> ${log}\n${text}\n`, {
      mode: 0o755,
    });
  }
  const asRoot = '--import=data:text/javascript,process.getuid=()=>0';
  const { status, stderr } = spawnSync(process.execPath, [asRoot, script, ...args], {
    env: { PATH: folder },
    encoding: 'utf8',
  });
  return { code: status, said: stderr, calls: readFileSync(log, 'utf8') };
}

for (const name of ['prometheus', 'promtool']) {
  test(
    `promtool is taken from the package ${name}, and no package with a service is installed`,
    { skip: withoutLinux },
    (context) => {
      const { code, said, calls } = install(context, name);
      assert.equal(code, 0, said);
      assert.match(calls, /^cp usr\/bin\/promtool /m);
      assert.match(calls, /^apt-get .* satisfy .*libc6/m);
      assert.doesNotMatch(calls, /^apt-get .* (?:install|satisfy) .*(?:etcd|nats|haproxy|nginx|prom|libjs)/m);
    },
  );
}

test('a program that cannot be installed fails the installer', { skip: withoutLinux }, (context) => {
  const { code, said } = install(context, 'none');
  assert.equal(code, 1);
  assert.match(said, /^promtool could not be installed: the package prometheus has no promtool$/m);
});

test(
  'Kvrocks is installed only for the benchmark, and stays in its environment',
  { skip: withoutLinux },
  (context) => {
    const { code, said, calls } = install(context, 'promtool', ['--bench']);
    assert.equal(code, 0, said);
    const [, prefix] = /^micromamba create .*--prefix (\S+) .* kvrocks=2\.14$/m.exec(calls) ?? [];
    assert.ok(calls.includes(`ln -sf ${prefix}/bin/kvrocks /usr/local/bin\n`), calls);
    assert.doesNotMatch(install(context, 'promtool').calls, /kvrocks/);
  },
);
