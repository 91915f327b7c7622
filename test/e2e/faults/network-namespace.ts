/**
 * Runs a fault-injecting program in private network, PID and mount namespaces, which are destroyed when it exits. Faults therefore never
 * affect the host, and nothing is left behind, even after SIGKILL.
 *
 *   program ── unshare ── the same program again, process 1 of the namespaces ── nodes
 *
 * When process 1 exits, the kernel kills all other processes of its namespace, and removes the interfaces, rules and mounts. Process 1
 * exits when its standard input closes, that is, when the outer program has exited. Non-root users also need a user namespace, which some
 * machines forbid.
 */

import { spawn, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';

import { trustedNetworkVariable } from '../../../src/server/exposure-check.ts';

const insideVariable = 'MINI_DYNAMO_OWN_NETWORK';
const namespaces = ['--net', '--pid', '--fork', '--kill-child=SIGKILL', '--mount', '--mount-proc'];

/** The exit code for a skipped run. The reason is printed to standard output. */
export const skippedExitCode = 77;

export function isInNetworkNamespace(): boolean {
  return process.env[insideVariable] === '1';
}

/** The reason why these namespaces cannot be created on this machine; undefined if they can. */
export function checkNamespaceSupport(): string | undefined {
  if (process.platform !== 'linux') return 'network namespaces are a thing of Linux';
  for (const tool of ['ip', 'nft', 'nsenter', 'unshare']) {
    if (!hasTool(tool)) return `${tool} is not installed`;
  }
  const trial = spawnSync('unshare', [...unshareArguments(), 'sh', '-c', trialScript], { encoding: 'utf8' });
  if (trial.status === 0) return undefined;
  const why = `${trial.error?.message ?? ''}${trial.stderr ?? ''}`.trim().split('\n')[0] ?? '';
  return `network namespaces are not permitted here: ${why}`;
}

/** A shell script that probes, in throwaway namespaces, the kernel features that `FaultNetwork` needs. */
const trialScript = [
  'set -e',
  'mount -t tmpfs tmpfs /run',
  'mkdir /run/netns',
  'ip netns add trial',
  'ip link add hub type bridge',
  'ip link add trial type veth peer name eth0 netns trial',
  'nft add table inet trial',
  "nft add chain inet trial input '{ type filter hook input priority 0; }'",
  'nft add rule inet trial input numgen random mod 100 \\< 30 counter drop',
  'nft add rule inet trial input meta l4proto tcp reject with tcp reset',
].join('\n');

/** Re-executes this program in private namespaces, with inherited output. Resolves to its exit code. */
export async function runInNetworkNamespace(programArguments: readonly string[]): Promise<number> {
  const child = spawn('unshare', [...unshareArguments(), process.execPath, ...programArguments], {
    // The child's stdin is a pipe, which closes when this process exits for any reason.
    stdio: ['pipe', 'inherit', 'inherit'],
    // No other machine can reach these namespaces.
    env: { ...process.env, [insideVariable]: '1', [trustedNetworkVariable]: 'true' },
  });
  const end = (): void => void child.kill('SIGKILL');
  for (const event of ['SIGINT', 'SIGTERM', 'SIGHUP', 'exit']) {
    process.once(event, end);
    child.once('exit', () => process.off(event, end));
  }
  return await new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('exit', (code) => resolve(code ?? 1));
  });
}

/**
 * Makes the process inside the namespaces exit when the outer program does. It needs signal handlers, since PID 1 ignores signals
 * otherwise.
 */
export function exitWithParent(): void {
  process.stdin.on('end', () => process.exit(1)).resume();
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => process.exit(1));
}

function unshareArguments(): readonly string[] {
  return process.getuid?.() === 0 ? namespaces : ['--user', '--map-root-user', ...namespaces];
}

function hasTool(name: string): boolean {
  const folders = [...(process.env['PATH'] ?? '').split(':'), '/usr/sbin', '/sbin'];
  return folders.some((folder) => existsSync(`${folder}/${name}`));
}
