/**
 * Converts the members of a cluster record (the membership and settings that the cluster has agreed on) to nodes with addresses.
 *
 * For a node that is listed in the nodes file, the address in the file takes precedence. An operator can edit the file at any time, but
 * updating the record needs a majority, so the record may still have the old address.
 */

import { createInitialRecord, type ClusterMember, type ClusterRecord } from '../core/ring/cluster-record.ts';
import type { SharedSettings } from '../core/config.ts';
import { StoreError } from '../core/errors.ts';
import { describeSiblings } from '../platform/network/siblings-setting.ts';
import { formatAddress, parseAddress, type Address } from '../program/address.ts';
import { clientAddressOf, reachedBy, type ClusterSettings } from './cluster-settings.ts';
import type { ClusterNode } from './cluster-node.ts';

/** The nodes listed in a nodes file, and the TLS settings that clients use to connect to them. */
export type FileNodes = Pick<ClusterSettings, 'nodes' | 'tls'>;

/** A placeholder for a node that has no nodes file. */
export const noFile: FileNodes = { nodes: [], tls: undefined };

/** Converts members to nodes. If the nodes file also lists a member, the file's entry is used. */
export function nodesOfRecord(
  members: readonly ClusterMember[],
  { nodes, tls }: FileNodes,
): readonly ClusterNode[] {
  return members.map(
    (member) => nodes.find(({ id }) => id === member.id) ?? reachedBy(nodeOfMember(member), tls),
  );
}

/**
 * Converts members to nodes, with addresses that a CLI command on this machine can reach. Nodes in containers have host names that do not
 * resolve outside the container network, so commands must use the ports that the containers publish. If all nodes in the file are published
 * on the same host, nodes that joined later are assumed to be published on that host too.
 */
export function nodesFromHere(members: readonly ClusterMember[], file: FileNodes): readonly ClusterNode[] {
  const listed = members.flatMap((member) => {
    const here = file.nodes.find(({ id }) => id === member.id);
    return here === undefined ? [] : [{ here: here.address, there: nodeOfMember(member).address }];
  });
  const hosts = new Set(listed.map(({ here }) => here.host));
  const [host] = hosts;
  const isPublished = listed.every(({ here, there }) => here.host !== there.host && here.port === there.port);
  return nodesOfRecord(members, file).map((node) =>
    file.nodes.includes(node) || host === undefined || hosts.size > 1 || !isPublished
      ? node
      : { ...node, address: { ...node.address, host } },
  );
}

/** Returns a getter for the current members, which can change while the node runs. */
export function nodesNow(record: () => ClusterRecord, file: FileNodes): () => readonly ClusterNode[] {
  let seen: ClusterRecord | undefined;
  let nodes: readonly ClusterNode[] = [];
  return () => {
    const present = record();
    if (present !== seen) nodes = nodesOfRecord(present.members, file);
    seen = present;
    return nodes;
  };
}

/** A warning if the nodes file and the cluster record list different members (the record wins); undefined if they match. */
export function differenceOf(
  file: Pick<ClusterSettings, 'path' | 'nodes'>,
  { members }: Pick<ClusterRecord, 'members'>,
): string | undefined {
  const listed = file.nodes.map(({ id }) => id).toSorted();
  const present = members.map(({ id }) => id).toSorted();
  if (listed.join() === present.join()) return undefined;
  return (
    `${file.path ?? 'The nodes file'} lists ${listed.join(', ')}, but the members are ${present.join(', ')}: ` +
    'the membership has changed since the cluster was created'
  );
}

/** A warning for a nodes file whose shared settings differ from the settings in the cluster record; undefined if they are equal. */
export function settingsDifferenceOf(
  path: string | undefined,
  { siblings, groups = [] }: SharedSettings,
  { settings }: Pick<ClusterRecord, 'settings'>,
): string | undefined {
  const named = (names: readonly string[]): string =>
    names
      .map((name) => JSON.stringify(name))
      .toSorted()
      .join(', ');
  const differences = [
    settings?.siblings && {
      what: 'sets "siblings" to',
      listed: describeSiblings(siblings),
      agreed: describeSiblings(settings.siblings),
    },
    settings?.groups && { what: 'sets "groups" to', listed: named(groups), agreed: named(settings.groups) },
  ].flatMap((difference) => {
    if (difference === undefined || difference.listed === difference.agreed) return [];
    const { what, listed, agreed } = difference;
    return [`${what} ${listed || 'an empty list'}, but the cluster-wide value is ${agreed || 'empty'}`];
  });
  if (differences.length === 0) return undefined;
  return `${path ?? 'The nodes file'} ${differences.join(', and ')}. Change the cluster-wide value with "mini-dynamo settings"`;
}

/** Computes the fingerprint of the initial configuration in a nodes file. This fingerprint identifies the cluster. */
export function foundingOf({ nodes, config: { partitions, quorum } }: ClusterSettings): number {
  return createInitialRecord(nodes.map(memberOfNode), { partitions, replicas: quorum.n }).founding;
}

export function memberOfNode(node: ClusterNode): ClusterMember {
  const { id, weight, zone, worker } = node;
  return {
    id,
    weight,
    zone,
    disk: '',
    ...placeOfNode(node),
    ...(worker === undefined ? {} : { node: worker.node }),
  };
}

export function placeOfNode(node: ClusterNode): Pick<ClusterMember, 'address' | 'clients'> {
  const address = formatAddress(node.peerAddress ?? node.address);
  return { address, clients: formatAddress(clientAddressOf(node)) };
}

function nodeOfMember(member: ClusterMember): ClusterNode {
  const { id, weight, zone, node } = member;
  const [clients, peers] = [addressOf(member, 'clients'), addressOf(member, 'address')];
  if (node === undefined) {
    const peerAddress = member.clients === member.address ? undefined : peers;
    return { id, address: clients, peerAddress, zone, weight, worker: undefined };
  }
  // The first worker has the id of its node, and the others are `<id>-2`, `<id>-3` and so on.
  const number = id === node ? 1 : Number(id.slice(node.length + 1));
  const worker = { number, node, sharedAddress: clients };
  return { id, address: peers, peerAddress: undefined, zone, weight, worker };
}

function addressOf(member: ClusterMember, field: 'address' | 'clients'): Address {
  const parsed = parseAddress(member[field]);
  if (parsed.ok) return parsed.address;
  throw new StoreError(
    'RECORD_INVALID',
    `invalid cluster record: the "${field}" field of member ${member.id} is ${member[field]}, but must be ${parsed.allowed}`,
  );
}
