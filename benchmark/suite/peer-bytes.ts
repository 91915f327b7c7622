/**
 * Measures the bytes that a server's processes send to each other. It reads the counters that `ss` reports for each TCP connection between
 * two of those processes.
 *
 * This works for any server, but needs `ss` (iproute2, Linux).
 */

import { spawnSync } from 'node:child_process';

/** Bytes sent so far, by connection endpoint. */
export type PeerBytes = ReadonlyMap<string, number>;

const outputBytesMax = 64 * 1024 * 1024;

/** Reads the bytes that each endpoint has sent so far; undefined if `ss` is unavailable. */
export function measurePeerBytes(pids: readonly number[]): PeerBytes | undefined {
  if (pids.length < 2) return pids.length === 1 ? new Map() : undefined;
  const { stdout, status } = spawnSync('ss', ['-tinpHO', 'state', 'established'], {
    encoding: 'utf8',
    maxBuffer: outputBytesMax,
  });
  return status === 0 ? parseSsOutput(stdout, new Set(pids)) : undefined;
}

/** The bytes sent between two readings, excluding connections that closed in the meantime. */
export function peerBytesBetween(before: PeerBytes, after: PeerBytes): number {
  let sum = 0;
  for (const [end, bytes] of after) sum += bytes - (before.get(end) ?? 0);
  return sum;
}

/** Parses the output of `ss`, which has one line per endpoint: `local remote users:(("name",pid=1,fd=2)) … bytes_sent:3`. */
export function parseSsOutput(output: string, pids: ReadonlySet<number>): PeerBytes {
  const ends: {
    readonly local: string;
    readonly remote: string;
    readonly pid: number;
    readonly sent: number;
  }[] = [];
  for (const line of output.split('\n')) {
    const match = /^\s*\d+\s+\d+\s+(\S+)\s+(\S+)\s.*\bpid=(\d+),/.exec(line);
    const [, local, remote, pid] = match ?? [];
    if (local === undefined || remote === undefined || !pids.has(Number(pid))) continue;
    // `ss` omits `bytes_sent` if nothing has been sent.
    ends.push({ local, remote, pid: Number(pid), sent: Number(/\bbytes_sent:(\d+)/.exec(line)?.[1] ?? 0) });
  }
  const owner = new Map(ends.map(({ local, pid }) => [local, pid]));
  return new Map(
    ends
      .filter(({ remote, pid }) => owner.has(remote) && owner.get(remote) !== pid)
      .map(({ local, remote, sent }) => [`${local} ${remote}`, sent]),
  );
}
