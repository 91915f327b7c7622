/**
 * Installs programs for `make test` and `make bench`: the end-to-end tests break networks, disks and clocks
 * with them, use unmodified Redis clients and a real browser, and the benchmark suite compares the store with
 * other servers.
 *
 * Missing ones are installed as Debian packages if apt-get exists and the user is root. Otherwise the tests
 * that need them are skipped, each with its reason, or fail in continuous integration.
 */

import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { browsers, findProgram } from './test-environment.mjs';

/**
 * Each package, with a check that its programs exist. Of a package with `only`, these programs are copied and
 * nothing is installed.
 *
 * @type {readonly { name: string, isInstalled: () => boolean, only?: readonly string[] }[]}
 */
const packages = [
  { name: 'iproute2', isInstalled: () => isProgram('ip') },
  { name: 'nftables', isInstalled: () => isProgram('nft') },
  { name: 'strace', isInstalled: () => isProgram('strace') },
  { name: 'libfaketime', isInstalled: isFakeTimeInstalled },
  { name: 'chromium-headless-shell', isInstalled: () => browsers.some(isProgram) },
  { name: 'redis-tools', isInstalled: () => isProgram('redis-cli') && isProgram('redis-benchmark') },
  { name: 'etcd-server', isInstalled: () => isProgram('etcd') },
  { name: 'nats-server', isInstalled: () => isProgram('nats-server') },
  { name: 'openssl', isInstalled: () => isProgram('openssl') },
  { name: 'curl', isInstalled: () => isProgram('curl') },
  { name: 'util-linux', isInstalled: () => ['nsenter', 'prlimit', 'unshare'].every(isProgram) },
  { name: 'mount', isInstalled: () => isProgram('mount') },
  { name: 'bsdutils', isInstalled: () => isProgram('script') },
  { name: 'systemd', isInstalled: () => isProgram('systemd-analyze') },
  {
    name: 'prometheus',
    isInstalled: () => isProgram('prometheus') && isProgram('promtool'),
    // The package would start a server and bring ten others for its web pages.
    only: ['prometheus', 'promtool'],
  },
];
const boundMs = 300_000;
const copiesGoTo = '/usr/local/bin';

const missing = packages.filter(({ isInstalled }) => !isInstalled());
if (process.platform === 'linux' && missing.length > 0) install();

function install() {
  const list = missing.map(({ name }) => name).join(', ');
  if (process.getuid?.() !== 0 || !isProgram('apt-get')) {
    console.log(`without ${list} some tests cannot run; apt-get install them as root`);
    return;
  }
  console.log(`installing ${list}, for the tests`);
  const whole = missing.filter(({ only }) => only === undefined).map(({ name }) => name);
  const problems = [
    whole.length === 0 ? undefined : aptGet(['install', '-y', '--no-install-recommends', ...whole]),
    ...missing.map(({ name, only }) => (only === undefined ? undefined : copyPrograms(name, only))),
  ];
  for (const problem of problems) {
    if (problem !== undefined) console.log(`not all can be installed, so some tests cannot run: ${problem}`);
  }
}

/**
 * Copies programs out of a package. Returns undefined on success, otherwise the reason of the failure.
 * @param {string} name
 * @param {readonly string[]} programs
 */
function copyPrograms(name, programs) {
  const folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-tools-'));
  try {
    return (
      aptGet(['download', name], folder) ??
      run('dpkg-deb', ['--extract', ...readdirSync(folder), '.'], folder) ??
      run('cp', [...programs.map((program) => `usr/bin/${program}`), copiesGoTo], folder)
    );
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/**
 * Runs apt-get, and again with new package lists if it fails, as it does on a machine without any. Returns
 * undefined on success, otherwise the reason of the failure.
 * @param {readonly string[]} words
 * @param {string} [folder]
 */
function aptGet(words, folder) {
  const quick = ['-qq', '-o', 'Acquire::Retries=1', '-o', 'Acquire::http::Timeout=20'];
  const attempt = () => run('apt-get', [...quick, ...words], folder);
  if (attempt() === undefined) return undefined;
  return run('apt-get', [...quick, 'update']) ?? attempt();
}

/**
 * Returns undefined on success, otherwise the reason of the failure.
 * @param {string} program
 * @param {readonly string[]} words
 * @param {string} [folder]
 */
function run(program, words, folder) {
  const { status, error, stderr } = spawnSync(program, words, {
    cwd: folder,
    encoding: 'utf8',
    timeout: boundMs,
    stdio: ['ignore', 'ignore', 'pipe'],
    env: { ...process.env, DEBIAN_FRONTEND: 'noninteractive' },
  });
  if (status === 0) return undefined;
  return error?.message ?? stderr.trim().split('\n').at(-1) ?? `exit code ${status}`;
}

/** @param {string} name */
function isProgram(name) {
  return findProgram(name) !== undefined || existsSync(`/usr/sbin/${name}`);
}

function isFakeTimeInstalled() {
  if (process.platform !== 'linux') return false;
  return ['', ...readdirSync('/usr/lib')].some((name) =>
    existsSync(`/usr/lib/${name}/faketime/libfaketimeMT.so.1`),
  );
}
