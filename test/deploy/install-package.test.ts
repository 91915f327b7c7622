/**
 * `install-package.sh` in a mount namespace with its own `/usr/local` and `/opt`. The archives are tiny, with a shell script as their Node.
 * `test/package/archive.test.ts` installs a real one.
 */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { readCodeBlocks } from '../e2e/runbooks/manual.ts';
import { runInMountNamespace, withoutMountNamespace } from '../support/mount-namespace.ts';
import { withoutProgram } from '../support/skips.ts';

const skip = withoutProgram('flock') || withoutMountNamespace();

const functions = String.raw`
  mkdir stand-ins
  PATH=$PWD/stand-ins:$PATH
  stand_in() { printf '#!/bin/sh\n%s\n' "$2" > stand-ins/$1 && chmod +x stand-ins/$1; }
  stand_in uname 'echo x86_64'
  stand_in systemctl 'exit 1'

  # pack VERSION [CPU] [BODY OF NODE]; without a CPU, it is an npm package.
  pack() {
    mkdir -p package/bin package/deploy
    cp "$DEPLOY/install-package.sh" package/deploy
    printf '#!/bin/sh\necho %s\n' $1 > package/bin/mini-dynamo.mjs
    printf '{\n  "cpu": "%s"\n}' "$2" > package/package.json
    head -c 300000 /dev/urandom > package/bin/ballast
    if [ -n "$2" ]; then
      mkdir -p package/runtime/bin
      printf '#!/bin/sh\n%s\nexec "$@"\n' "$3" > package/runtime/bin/node
    fi
    chmod -R +x package
    tar -czf $1.tgz package/deploy $(ls -d package/* | grep -v deploy)
    rm -r package
  }
  install_package() { { tar -xzOf $1 package/deploy/install-package.sh 2> /dev/null || echo exit 1; } | sh -s $1; }
  list() { find /usr/local /opt | sort; find /usr/local /opt -type f -exec cksum {} + | sort; }
  pack 1 x64
`;

const withOldServiceNode = `pack 2; stand_in npm 'echo npm "$@"'
  stand_in node 'echo mini-dynamo needs Node 26 or newer. >&2; exit 1'
  mkdir -p /usr/local/sbin; mv stand-ins/node /usr/local/sbin; stand_in node 'echo 2'`;

/** Each prepares `2.tgz`, or a machine that cannot take it. */
const refusals: Readonly<Record<string, readonly [prepare: string, message: RegExp]>> = {
  'the wrong processor': [
    'pack 2 arm64',
    /is for arm64, but this machine is x64\. Use mini-dynamo-VERSION-linux-x64\.tgz/,
  ],
  'a processor without an archive': [
    "pack 2 x64; stand_in uname 'echo riscv64'",
    /no archive for this riscv64 machine\. Install Node/,
  ],
  'a truncated file': [
    'pack 2 x64; truncate -s 200000 2.tgz',
    /truncated or corrupt\. Download or copy it again/,
  ],
  'a file without its last byte': ['pack 2 x64; truncate -s -1 2.tgz', /truncated or corrupt/],
  'a full disk': [
    'pack 2 x64; mount -o remount,size=$(($(du -sk /usr/local | cut -f1) + 100))k /usr/local',
    /disk of \/usr\/local\/lib\/node_modules is full\. Free 200 MB/,
  ],
  musl: [
    `pack 2 x64 'echo node: not found >&2; exit 127'; stand_in ldd 'echo "musl libc (x86_64)" >&2; exit 1'`,
    /needs glibc, but this machine has musl\. Install Node with npm/,
  ],
  'a missing libatomic': [
    "pack 2 x64 'echo node: error while loading shared libraries: libatomic.so.1: cannot open shared object file >&2; exit 127'",
    /needs libatomic\. Run "apt-get install libatomic1"/,
  ],
  'an npm package on a machine without npm': [
    'pack 2; [ ! -e /usr/bin/npm ] || mount --bind /dev/null /usr/bin/npm',
    /contains no Node, and this machine has no npm\. Use an archive/,
  ],
  'an npm package on a machine whose Node is too old': [
    "pack 2; stand_in npm 'exit 0'; stand_in node 'echo mini-dynamo needs Node 26 or newer. >&2; exit 1'",
    /needs Node 26/,
  ],
  'an npm package on a machine whose systemd finds an old Node': [
    withOldServiceNode,
    /needs Node 26.* link a newer node and npm into \/usr\/local\/bin/,
  ],
  'a folder without the right to execute': [
    'pack 2 x64; mount -o remount,noexec /usr/local',
    /^Programs in .* noexec/m,
  ],
  'an option that the new Node rejects': [
    "pack 2 x64 'echo node: --old is not allowed in NODE_OPTIONS >&2; exit 9'",
    /--old is not allowed.*\nUnset NODE_OPTIONS/,
  ],
  'an old glibc': [
    "pack 2 x64 'echo version GLIBC_2.28 not found >&2; exit 1'",
    /GLIBC_2\.28 not found\n.*needs glibc 2\.28/,
  ],
};

for (const [name, [prepare, message]] of Object.entries(refusals)) {
  test(`${name} changes nothing, and gets a message with the remedy`, { skip }, async (context) => {
    for (const before of ['', 'install_package 1.tgz']) {
      const output = await run(
        context,
        `${before}\n${prepare}\nlist > before\nif install_package 2.tgz; then exit 1; fi\nlist | diff before -`,
      );
      assert.match(output, message);
      assert.match(output, /Nothing was changed\.\n$/);
    }
  });
}

test("the manual's command fails if the archive is missing", { skip }, async (context) => {
  const [command] = readCodeBlocks('operations/production.md', 'Install', 3).join('').split('\n');
  assert.match(await run(context, `${command} || echo status $?`), /^status 1$/m);
});

test('the PATH of the unit, if any, decides which Node the service runs', { skip }, async (context) => {
  for (const [environment, expected] of [
    ['PATH=/opt/new', /^npm install --global/],
    ['A=1 PATH=/opt/new:/opt/old "B=2 3"', /^npm install --global/],
    ['PATH=/opt/old', /needs Node 26.* change its PATH/],
    [String.raw`A=1 "PATH=/opt/new:\$PATH"`, /^npm install --global/],
    ['"PATH=/opt/my tools:/opt/old"', /needs Node 26.* change its PATH/],
    ['"B=2 PATH=/opt/new"', /needs Node 26.* link a newer node/],
    ['PATH=/opt/gone', /would find no Node: change its PATH/],
    ['NODE_PATH=/opt/new', /needs Node 26.* link a newer node/],
  ] as const) {
    const script = `${withOldServiceNode}
      ln -s "$PWD/stand-ins" /opt/new; ln -s /usr/local/sbin /opt/old
      printf '%s\\n' '${environment}' > environment
      stand_in systemctl '[ "$*" = "show --property Environment --value mini-dynamo" ] && cat environment'
      install_package 2.tgz || true`;
    assert.match(await run(context, script), expected, environment);
  }
});

test('a command from elsewhere is not replaced', { skip }, async (context) => {
  const script =
    'cp /bin/true /usr/local/bin/mini-dynamo; list > before; install_package 1.tgz || list | diff before -';
  assert.match(await run(context, script), /neither from npm nor from an archive\. Remove it/);
});

test('an archive and an npm package replace each other in one folder', { skip }, async (context) => {
  const output = await run(
    context,
    `mkdir -p /opt/node/bin /opt/node/lib/node_modules/mini-dynamo
    pack 0
    tar -xzf 0.tgz -C /opt/node/lib/node_modules/mini-dynamo --strip-components 1
    ln -s ../lib/node_modules/mini-dynamo/bin/mini-dynamo.mjs /opt/node/bin/mini-dynamo
    ln -s /opt/node/bin/mini-dynamo /usr/local/bin
    stand_in npm 'echo npm "$@"'
    install_package 0.tgz; install_package 1.tgz; mini-dynamo; install_package 0.tgz`,
  );
  assert.match(
    output,
    /^npm .* --prefix \/opt\/node \S+\nInstalled mini-dynamo 1 in \/opt\/node\/lib\/\S+\n1\nnpm .* --prefix \/opt\/node \S+\/0\.tgz\n$/,
  );
});

for (const signal of ['TERM', 'KILL']) {
  test(
    `after SIG${signal} at any step, the program starts or the installation can be repeated`,
    { skip },
    async (context) => {
      // Each stand-in counts a step, and the chosen step signals the installer instead of doing its work.
      const interrupt = `steps=$(cat steps); echo $((steps - 1)) > steps
      [ "$steps" != 0 ] || { kill -${signal} $(cat pid); exit 1; }
      PATH=/usr/bin:/bin exec "$(basename "$0")" "$@"`;
      for (const before of ['', 'install_package 1.tgz']) {
        const output = await run(
          context,
          `pack 2 x64
        echo -1 > steps
        for name in tar sync mv ln rm; do stand_in $name '${interrupt}'; done
        for step in $(seq 0 20); do
          rm -rf /usr/local/*/*
          ${before}
          echo $step > steps
          sh -c 'echo $$ > pid; exec sh "$DEPLOY/install-package.sh" 2.tgz' && break
          echo -1 > steps
          echo "interrupted: $(/usr/local/bin/mini-dynamo 2> /dev/null || echo none)"
          install_package 2.tgz
          [ "$(mini-dynamo) $(ls -A /usr/local/lib/node_modules)" = '2 mini-dynamo' ]
        done`,
        );
        const states = Array.from(output.matchAll(/^interrupted: (\w+)$/gm), ([, state]) => state).join(' ');
        // Only SIGKILL between the two renames leaves an installed machine without a program.
        const expected = signal === 'KILL' ? /^(?:1 )+none(?: 2)+$/ : /^(?:1 )+2(?: 2)*$/;
        assert.match(states, before === '' ? /^(?:none )+2(?: 2)*$/ : expected, output);
      }
    },
  );
}

function run(context: TestContext, script: string): Promise<string> {
  return runInMountNamespace(context, functions + script);
}
