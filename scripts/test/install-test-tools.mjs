/**
 * Installs the external programs that `make test-system` needs: unmodified Redis clients, real browsers, Bun and Deno, other servers, and
 * tools that inject network, disk and clock faults. `--bench` installs only the servers of `make bench`, and `--nightly` adds the programs
 * of the nightly workflow. `--applications` adds those of test/applications, and needs Debian 12.
 *
 * If the user is root, missing programs come from apt-get, npm, or conda-forge with micromamba, and a failure ends with exit code 1.
 * Otherwise they are only listed: the tests that need them are skipped, or fail in continuous integration.
 *
 * Python 3.15, Go 1.27, Java 25, Maven 3.10 and GCC 16 are not installed, because Debian's are too old. They must be on the `PATH`.
 *
 * No service is started or enabled. A server's package would do both, so its program is copied out of the package instead.
 */

import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempDisposableSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import {
  browsers,
  findProgram,
  firefoxes,
  pinnedBun,
  pinnedDeno,
  pinnedRspamd,
  pinnedSources,
} from './environment.mjs';

const isForBench = process.argv.includes('--bench');
const isForNightly = process.argv.includes('--nightly');
const isForApplications = process.argv.includes('--applications');
const timeoutMs = 900_000;
const binFolder = '/usr/local/bin';
const symfonyComponents = ['cache', 'lock', 'messenger', 'redis-messenger'];
const phpPackages = ['php-cli', 'php-redis', ...symfonyComponents.map((name) => `php-symfony-${name}`)];

/** The Debian packages that have no service, each with a check that it is there. @type {Record<string, () => boolean>} */
const packages = {
  iproute2: () => hasProgram('ip'),
  strace: () => hasProgram('strace'),
  'redis-tools': () => hasProgram('redis-cli') && hasProgram('redis-benchmark'),
  ...(!isForBench && {
    nftables: () => hasProgram('nft'),
    libfaketime: isFakeTimeInstalled,
    'chromium-headless-shell': () => browsers.some(hasProgram),
    'firefox-esr': () => firefoxes.some(hasProgram),
    'ruby-sidekiq': () => hasProgram('sidekiq'),
    'python3-redis': () => existsSync('/usr/lib/python3/dist-packages/redis'),
    openssl: () => hasProgram('openssl'),
    zsh: () => hasProgram('zsh'),
    fish: () => hasProgram('fish'),
    jq: () => hasProgram('jq'),
    curl: () => hasProgram('curl'),
    'util-linux': () => ['nsenter', 'prlimit', 'setpriv', 'unshare'].every(hasProgram),
    passwd: () => hasProgram('useradd'),
    procps: () => hasProgram('ps'),
    mount: () => hasProgram('mount'),
    bsdutils: () => hasProgram('script'),
    systemd: () => hasProgram('systemd-analyze'),
  }),
  ...(isForNightly && {
    'libc6-dev': () => existsSync('/usr/include/dlfcn.h'),
    'vde-switch': () => hasProgram('vde_switch'),
    'vde-wirefilter': () => hasProgram('wirefilter'),
  }),
  ...(isForApplications &&
    Object.fromEntries(
      phpPackages.map((name) => [name, () => existsSync(`/var/lib/dpkg/info/${name}.list`)]),
    )),
};
/** The programs to copy, each with the packages that may have it. Since Debian 13 and Ubuntu 26.04, promtool is a package of its own. */
const servers = {
  etcd: ['etcd-server'],
  'nats-server': ['nats-server'],
  ...(!isForBench && {
    haproxy: ['haproxy'],
    nginx: ['nginx'],
    prometheus: ['prometheus'],
    promtool: ['promtool', 'prometheus'],
  }),
};
/** Maps each program that Debian lacks, or has only in an old version, to its conda-forge package. These programs need no conda libraries. */
const condaPrograms = {
  ...(!isForBench && {
    helm: 'kubernetes-helm',
    actionlint: 'actionlint',
    restic: 'restic',
    rclone: 'rclone',
  }),
  ...(isForApplications && { gitea: 'gitea=1.25', 'oauth2-proxy': 'oauth2-proxy=7.15' }),
};
const pinnedKvrocks = { name: 'kvrocks=2.14', folder: '/opt/mini-dynamo-tests/kvrocks-2.14' };

if (process.platform === 'linux') {
  const missing = Object.entries(packages).flatMap(([name, isInstalled]) => (isInstalled() ? [] : [name]));
  install('apt-get', missing, () => installPackages(missing));
  for (const [program, names] of Object.entries(servers)) {
    if (!hasProgram(program)) install('apt-get', [program], () => copyProgram(program, names));
  }
  const missingConda = Object.entries(condaPrograms).filter(([program]) => !hasProgram(program));
  const names = missingConda.map(([, name]) => name);
  install('micromamba', names, () =>
    withTemporaryFolder((folder) => {
      const prefix = path.join(folder, 'programs');
      createEnvironment(prefix, names);
      run('cp', [...missingConda.map(([program]) => path.join(prefix, 'bin', program)), binFolder]);
    }),
  );
  // Redis needs the libraries of its environment, so the environment stays.
  for (const { condaPackage, folder } of isForBench ? [] : pinnedSources) {
    if (!existsSync(path.join(folder, 'redis-server')))
      install('micromamba', [condaPackage], () => createEnvironment(path.dirname(folder), [condaPackage]));
  }
  if (!isForBench && !existsSync(pinnedDeno.program)) {
    const name = `deno=${pinnedDeno.version}`;
    install('micromamba', [name], () => createEnvironment(path.join(pinnedDeno.program, '../..'), [name]));
  }
  if (!isForBench && !existsSync(pinnedBun.program)) install('npm', ['bun'], unpackBun);
  if (isForBench && !hasProgram('kvrocks')) install('micromamba', [pinnedKvrocks.name], installKvrocks);
  if (isForApplications && !existsSync(pinnedRspamd.folder)) install('apt-get', ['rspamd'], unpackRspamd);
}

/**
 * Runs one step of the installation if this user can, and reports its failure.
 * @param {'apt-get' | 'micromamba' | 'npm'} installer
 * @param {readonly string[]} names
 * @param {() => void} step
 */
function install(installer, names, step) {
  if (names.length === 0) return;
  const list = names.join(', ');
  if (process.getuid?.() !== 0 || findProgram(installer) === undefined) {
    console.log(`without ${list} some tests cannot run; installing needs root and ${installer}`);
    return;
  }
  console.log(`installing ${list} with ${installer}`);
  try {
    step();
  } catch (error) {
    console.error(
      `${list} could not be installed: ${error instanceof Error ? error.message : String(error)}`,
    );
    process.exitCode = 1;
  }
}

/** @param {readonly string[]} names */
function installPackages(names) {
  if (names.length > 0) aptGet(['install', '-y', '--no-install-recommends', ...names]);
}

/**
 * Copies a program out of the first of the packages that has it, and installs the libraries that it needs.
 * @param {string} program
 * @param {readonly string[]} names
 */
function copyProgram(program, [name = '', ...others]) {
  try {
    withTemporaryFolder((folder) => {
      aptGet(['download', name], folder);
      const [archive = ''] = readdirSync(folder);
      run('dpkg-deb', ['--extract', archive, '.'], folder);
      const file = [`usr/bin/${program}`, `usr/sbin/${program}`].find((each) =>
        existsSync(path.join(folder, each)),
      );
      if (file === undefined) throw new Error(`the package ${name} has no ${program}`);
      installLibraries(path.join(folder, archive));
      run('cp', [file, binFolder], folder);
    });
  } catch (error) {
    if (others.length === 0) throw error;
    copyProgram(program, others);
  }
}

/** Links the program instead of copying it, because Kvrocks finds its libraries relative to its own file. */
function installKvrocks() {
  createEnvironment(pinnedKvrocks.folder, [pinnedKvrocks.name]);
  run('ln', ['-sf', path.join(pinnedKvrocks.folder, 'bin/kvrocks'), binFolder]);
}

/** Unpacks the whole package, because rspamd needs its own libraries, Lua modules and stock configuration. */
function unpackRspamd() {
  withTemporaryFolder((folder) => {
    aptGet(['download', `rspamd=${pinnedRspamd.version}-*`], folder);
    const [archive = ''] = readdirSync(folder);
    installLibraries(path.join(folder, archive));
    mkdirSync(path.dirname(pinnedRspamd.folder), { recursive: true });
    run('dpkg-deb', ['--extract', archive, pinnedRspamd.folder], folder);
  });
}

/** Unpacks the program from its makers' npm package, because conda-forge has only an older Bun. */
function unpackBun() {
  const name = `@oven/bun-linux-${process.arch === 'arm64' ? 'aarch64' : process.arch}@${pinnedBun.version}`;
  withTemporaryFolder((folder) => {
    const archive = run('npm', ['pack', '--silent', name], folder).trim();
    run('tar', ['-xzf', archive, 'package/bin/bun'], folder);
    run('install', ['-D', 'package/bin/bun', pinnedBun.program], folder);
  });
}

/**
 * Installs the libraries that a package needs. Its other dependencies bring the service and its web pages.
 * @param {string} archive
 */
function installLibraries(archive) {
  const depends = run('dpkg-deb', ['--field', archive, 'Depends']).trim().split(', ');
  const libraries = depends.filter((each) => /^(?:lib(?!js-)|zlib)/.test(each));
  if (libraries.length > 0) aptGet(['satisfy', '-y', '--no-install-recommends', ...libraries]);
}

/**
 * @param {string} prefix
 * @param {readonly string[]} names
 */
function createEnvironment(prefix, names) {
  const channel = ['--override-channels', '--channel', 'conda-forge'];
  retryOnce(
    () => run('micromamba', ['create', '--yes', '--quiet', '--prefix', prefix, ...channel, ...names]),
    () => rmSync(prefix, { recursive: true, force: true }),
  );
}

/**
 * Runs apt-get. If it fails, as it does on a machine with no package lists, updates the lists and retries.
 * @param {readonly string[]} args
 * @param {string} [folder]
 */
function aptGet(args, folder) {
  const quiet = ['-qq', '-o', 'Acquire::Retries=3', '-o', 'DPkg::Lock::Timeout=120'];
  retryOnce(
    () => run('apt-get', [...quiet, ...args], folder),
    () => run('apt-get', [...quiet, 'update']),
  );
}

/**
 * @param {() => unknown} attempt
 * @param {() => unknown} prepareRetry
 */
function retryOnce(attempt, prepareRetry) {
  try {
    attempt();
  } catch {
    prepareRetry();
    attempt();
  }
}

/**
 * Runs a program and returns its output; throws if it fails.
 * @param {string} program
 * @param {readonly string[]} args
 * @param {string} [folder]
 */
function run(program, args, folder) {
  const { status, error, stdout, stderr } = spawnSync(program, args, {
    cwd: folder,
    encoding: 'utf8',
    timeout: timeoutMs,
    maxBuffer: Infinity,
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, DEBIAN_FRONTEND: 'noninteractive', NEEDRESTART_SUSPEND: '1' },
  });
  if (status === 0) return stdout;
  throw (
    error ?? new Error(`${program} ended with ${status}: ${stderr.trim().split('\n').slice(-3).join(' ')}`)
  );
}

/** @param {(folder: string) => void} use */
function withTemporaryFolder(use) {
  using folder = mkdtempDisposableSync(path.join(tmpdir(), 'mini-dynamo-tools-'));
  use(folder.path);
}

/** @param {string} name */
function hasProgram(name) {
  return findProgram(name) !== undefined || existsSync(`/usr/sbin/${name}`);
}

function isFakeTimeInstalled() {
  return ['', ...readdirSync('/usr/lib')].some((name) =>
    existsSync(`/usr/lib/${name}/faketime/libfaketimeMT.so.1`),
  );
}
