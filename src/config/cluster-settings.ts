/**
 * The checked content of `nodes.json`: the members and their shared settings.
 *
 * Everything here is valid; `nodes-file.ts` reads the file and refuses mistakes.
 */

import { existsSync } from 'node:fs';

import type { Durability, NodeConfig, NodeId } from '../core/config.ts';
import { StoreError } from '../core/errors.ts';
import type { UserEntry } from '../frontends/access/users.ts';
import type { PeerTlsMode } from '../platform/tls/peer-tls.ts';
import { formatAddress, type Address, type AddressTls } from '../program/address.ts';
import { UsageFailure } from '../program/command-failure.ts';
import type { ClusterNode } from './cluster-node.ts';

/** The allowed names of storage engines. Only the log exists; it converts data of `classic-level`. */
export const engines = ['log', 'classic-level'] as const;
export type Engine = (typeof engines)[number];

/** Remarks on the choice of an engine; none for the log. */
export function engineRemarks(engine: Engine | undefined): string[] {
  if (engine !== 'classic-level') return [];
  return [
    'the log is now the only storage engine, and classic-level data is converted: leave out "classic-level"',
  ];
}

/** TLS between peers. */
export interface PeerTlsSettings {
  /** Paths of PEM files; `{id}` in a path stands for the id of the node. */
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
  readonly mode: PeerTlsMode;
}

export interface ClientTlsSettings {
  /** Paths of PEM files; `{id}` in a path stands for the id of the node. */
  readonly ca: string | undefined;
  readonly cert: string;
  readonly key: string;
  readonly mode: PeerTlsMode;
  /** Whether clients have to present a certificate. */
  readonly clientCertificates: boolean;
  /** The node whose TLS files are on this machine. They are used to connect to any node whose own files are not here. */
  readonly localNode?: NodeId | undefined;
}

/** The users of the cluster, and the files that name them. */
export interface UsersSettings {
  /** The file that has the users: the nodes file, or one that it names. */
  readonly path: string;
  readonly entries: readonly UserEntry[];
}

export interface ClusterSettings {
  /** The nodes file, for messages; undefined for the built-in single node. */
  readonly path: string | undefined;
  readonly nodes: readonly ClusterNode[];
  /** The settings that all nodes have in common. */
  readonly config: Omit<NodeConfig, 'id' | 'members'>;
  /** Other origins whose web pages may use the nodes. */
  readonly allowedOrigins: readonly string[];
  /** Whether `FLUSHALL` of Redis clients deletes all keys. */
  readonly redisFlush: boolean;
  /** Which kinds of Redis transaction on several keys are allowed. */
  readonly redisTransactions: 'all' | 'batch' | 'one-key';
  readonly durability: Durability;
  readonly peerTls: PeerTlsSettings | undefined;
  /** TLS for clients; undefined without it. */
  readonly tls: ClientTlsSettings | undefined;
  /** Undefined for a store without users, which is open to all clients. */
  readonly users: UsersSettings | undefined;
  /** Settings that are allowed but most likely a mistake, a sentence each. */
  readonly warnings: readonly string[];
  /** The fields of the nodes file that a joining node needs too. */
  readonly shared: Readonly<Record<string, unknown>>;
}

export const durabilityForm = 'always, interval:<milliseconds> (1 to 60000) or never';

/** Parses `always`, `interval:100` or `never`; undefined for anything else. */
export function parseDurability(text: string): Durability | undefined {
  if (text === 'always') return { mode: 'always' };
  if (text === 'never') return { mode: 'never' };
  const match = /^interval:([0-9]{1,5})$/.exec(text);
  const intervalMs = Number(match?.[1] ?? 0);
  return intervalMs >= 1 && intervalMs <= 60_000 ? { mode: 'interval', intervalMs } : undefined;
}

/** The inverse of `parseDurability`. */
export function formatDurability(durability: Durability): string {
  return durability.mode === 'interval' ? `interval:${durability.intervalMs}` : durability.mode;
}

/** Finds a member by its id; throws `CONFIG_INVALID` naming the known ids. */
export function nodeOf(settings: ClusterSettings, id: string): ClusterNode {
  const node = settings.nodes.find((candidate) => candidate.id === id);
  if (node !== undefined) return node;
  const known = settings.nodes.map((candidate) => candidate.id).join(', ');
  throw new StoreError(
    'CONFIG_INVALID',
    `no node ${JSON.stringify(id)} in ${settings.path ?? 'the built-in settings'}; its nodes are ${known}`,
  );
}

/** The part of the settings that one node needs. */
export function nodeConfigOf({ config, nodes }: ClusterSettings, id: NodeId): NodeConfig {
  const members = nodes.map(({ id: member, weight, zone, worker }) => ({
    id: member,
    weight,
    zone,
    ...(worker === undefined ? {} : { node: worker.node }),
  }));
  return { ...config, id, members };
}

/** One replica for each node, up to three, and a majority of them for reads and writes. */
export function quorumFor(nodes: number): { readonly n: number; readonly r: number; readonly w: number } {
  const n = Math.min(nodes, 3);
  const majority = Math.floor(n / 2) + 1;
  return { n, r: majority, w: majority };
}

/**
 * The files of a node, with `{id}` in their paths replaced by the node's id. Workers of a node share its
 * certificate.
 */
export function ofNode<
  Files extends { readonly ca: string | undefined; readonly cert: string; readonly key: string },
>(files: Files, { id, worker }: Pick<ClusterNode, 'id' | 'worker'>): Files {
  const named = (path: string): string => path.replaceAll('{id}', worker?.node ?? id);
  return { ...files, ca: files.ca && named(files.ca), cert: named(files.cert), key: named(files.key) };
}

/** Adds the TLS settings to a node's client addresses, if clients must use TLS. */
export function reachedBy(node: ClusterNode, tls: ClientTlsSettings | undefined): ClusterNode {
  if (tls?.mode !== 'required') return node;
  const how = { tls: connectingWith(tls, node) };
  const { address, worker } = node;
  return {
    ...node,
    address: { ...address, ...how },
    worker: worker && { ...worker, sharedAddress: { ...worker.sharedAddress, ...how } },
  };
}

/** How this machine connects to a node by TLS. */
export function connectingWith(tls: ClientTlsSettings, node: Pick<ClusterNode, 'id' | 'worker'>): AddressTls {
  const { localNode, clientCertificates } = tls;
  const ofTarget = ofNode(tls, node);
  const { ca, cert, key } =
    localNode === undefined || canConnectWith(ofTarget)
      ? ofTarget
      : ofNode(tls, { id: localNode, worker: undefined });
  return { ca, ...(clientCertificates && { shown: { cert, key } }) };
}

/** Whether this machine has the TLS files that a client needs. */
export function canConnectWith({ ca, key, clientCertificates }: ClientTlsSettings): boolean {
  return (ca === undefined || existsSync(ca)) && (!clientCertificates || existsSync(key));
}

/** The address of a node for clients; its workers share it. */
export function clientAddressOf(node: ClusterNode): Address {
  return node.worker?.sharedAddress ?? node.address;
}

/** The addresses of a process for clients. A worker has its own and the shared one. */
export function addressesOf(node: ClusterNode): string {
  const shared = node.worker === undefined ? '' : ` and ${formatAddress(node.worker.sharedAddress)}`;
  return `${formatAddress(node.address)}${shared}`;
}

/** The members to start and stop. The first worker stands for all workers of its node. */
export function startedNodes(settings: Pick<ClusterSettings, 'nodes'>): readonly ClusterNode[] {
  return settings.nodes.filter((node) => node.worker === undefined || node.worker.number === 1);
}

/** The members of a node: its workers, or the node itself. */
export function workersOfNode(
  settings: Pick<ClusterSettings, 'nodes'>,
  node: ClusterNode,
): readonly ClusterNode[] {
  const { worker } = node;
  if (worker === undefined) return [node];
  return settings.nodes.filter((other) => other.worker?.node === worker.node);
}

/** `n1 (127.0.0.1:9001)`, as messages name a node. */
export function nameOf(node: ClusterNode): string {
  return `${node.id} (${formatAddress(clientAddressOf(node))})`;
}

/**
 * The TLS files of a node. Each file on the command line replaces its counterpart in the nodes file.
 * Undefined without TLS; throws `UsageFailure` when one of the three is missing.
 */
export function peerTlsFor(
  node: Pick<ClusterNode, 'id' | 'worker'>,
  inFile: PeerTlsSettings | undefined,
  given: { readonly peerCa?: string; readonly peerCert?: string; readonly peerKey?: string },
): PeerTlsSettings | undefined {
  const ca = given.peerCa ?? inFile?.ca;
  const cert = given.peerCert ?? inFile?.cert;
  const key = given.peerKey ?? inFile?.key;
  if (ca === undefined && cert === undefined && key === undefined) return undefined;
  if (ca === undefined || cert === undefined || key === undefined) {
    throw new UsageFailure(
      'Give all of --peer-ca, --peer-cert and --peer-key, or none: ' +
        'both ends of a connection present a certificate.',
    );
  }
  return ofNode({ ca, cert, key, mode: inFile?.mode ?? 'required' }, node);
}
