/**
 * Refuses a rolling upgrade from a compatibility level below `baseLevel`, before anything is written.
 *
 * The data of such a level opens, but the first start raises its format, so the node could not return to every release that its peers may
 * run. The disk cannot tell a rolling upgrade from one that has stopped all nodes. So the node asks its peers for their protocol versions,
 * and starts unless one of them still runs an earlier release.
 */

import { connect } from 'node:net';

import type { ClusterNode } from '../config/cluster-node.ts';
import { baseLevel } from '../core/cluster/cluster-level.ts';
import type { ClusterRecord } from '../core/cluster/cluster-record.ts';
import type { NodeId } from '../core/config.ts';
import { StoreError } from '../core/errors.ts';
import type { HostResolver } from '../platform/network/host-resolver.ts';
import type { Disk } from '../ports/disk.ts';
import { parseAddress, type Address } from '../program/address.ts';
import {
  encodeHello,
  encodePreface,
  HandshakeReader,
  supportedProtocols,
  type Hello,
} from '../protocol/handshake/handshake-codec.ts';
import { clusterFilePath } from '../storage/node-files/cluster-file.ts';
import { readFormat } from '../storage/recovery/format-check.ts';

interface Cluster {
  /** The other members of this region. */
  readonly peers: readonly ClusterNode[];
  readonly regions: ClusterRecord['regions'];
  readonly resolver: HostResolver;
}

/** A peer that is silent for this long counts as stopped. */
const probeTimeoutMs = 2_000;
/** Every release answers a hello with its preface, without TLS or a login. This one names no member, so the peer records nothing. */
const probeHello: Hello = {
  id: 'upgrade-check' as NodeId,
  clusterName: 'upgrade-check',
  incarnation: 1,
  life: 0,
  epoch: 0,
  fingerprint: 0,
  log: { entries: 0, since: 0, generation: 'none' },
  siblings: '',
};

/** Throws `CONFIG_INVALID` if the disk is from a level below `baseLevel`, and a node of any region runs an earlier release. */
export async function refuseRollingUpgrade(disk: Disk, { peers, regions, resolver }: Cluster): Promise<void> {
  if (!(await disk.list('')).some(({ name }) => name === clusterFilePath)) return;
  const level = await readFormat(disk, clusterFilePath);
  if (level === 0 || level >= baseLevel) return;
  const remoteNodes = (regions?.others ?? []).flatMap(({ nodes }) => nodes);
  const nodes = [
    ...peers.map(({ id, address, peerAddress = address }) => ({ id, address: peerAddress })),
    ...remoteNodes.flatMap(({ id, address }) => {
      const parsed = parseAddress(address);
      return parsed.ok ? [{ id, address: parsed.address }] : [];
    }),
  ];
  const versions = await Promise.all(nodes.map(({ address }) => askProtocolVersion(address, resolver)));
  const earlier = nodes.filter((_, index) => (versions[index] ?? Infinity) < supportedProtocols.latest);
  if (earlier.length === 0) return;
  throw new StoreError(
    'CONFIG_INVALID',
    `a rolling upgrade needs compatibility level ${baseLevel}, but this node's data is at level ${level}, and an earlier release still runs ` +
      `on ${earlier.map(({ id }) => id).join(', ')}. Nothing was changed. Start this node with its former release again. If all nodes run ` +
      '0.12.0, run "mini-dynamo upgrade" first. Otherwise stop all nodes for the upgrade: docs/operations/upgrades.md#from-an-older-release',
  );
}

/** The highest protocol version of the node at `address`; undefined if no node answers. */
async function askProtocolVersion(
  { host, port }: Address,
  { lookup }: HostResolver,
): Promise<number | undefined> {
  const socket = connect({ host, port, lookup, signal: AbortSignal.timeout(probeTimeoutMs) });
  socket.write(Buffer.concat([encodePreface(), encodeHello(probeHello)]));
  const reader = new HandshakeReader();
  try {
    for await (const chunk of socket as AsyncIterable<Buffer>) {
      reader.push(chunk);
      const message = reader.next();
      if (message?.kind === 'preface') return message.version;
    }
    return undefined;
  } catch {
    // The peer is stopped or unreachable, or another program has its port.
    return undefined;
  }
}
