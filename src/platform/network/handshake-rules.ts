/**
 * Decides from the hellos of two nodes whether they may connect.
 *
 * Nodes of different clusters or placement tables would store each other's keys in the wrong places. A node that runs on an older
 * copy of its disk would answer as if it had writes that it has lost. Both ends run these checks, so both operators see a refusal.
 * The cluster id is compared before membership and incarnations, so a node of another cluster changes no state here.
 */

import type { NodeId } from '../../core/config.ts';
import { isExpectedCluster } from '../../core/ring/cluster-id.ts';
import type { StrangerTerms } from '../../core/ring/regions.ts';
import { describeKnownLife, describeLife } from '../../core/node-life.ts';
import type { ClusterAdmission, Introduction, LifeRefusal, PeerIdentity } from '../../ports/transport.ts';
import { agreedSiblings } from './siblings-setting.ts';
import type { Hello, HandshakeRefusal, RefusalCode, SpokenVersions } from './handshake-codec.ts';

export interface HandshakeContext {
  /** The versions of the protocol that this end speaks now; `spokenVersions` by default. */
  readonly speaks?: () => SpokenVersions;
  readonly own: Omit<Hello, 'clusterId'>;
  /** The cluster id of this node, which it may adopt during the handshake. */
  readonly cluster?: Pick<ClusterAdmission, 'id' | 'hasMet'> | undefined;
  /** Called before a hello is judged, if its sender has a cluster id, the right cluster name, and a trusted channel. */
  readonly onClusterId?: (hello: Hello & { readonly clusterId: string }) => void;
  /** Whether a node that claims this id and has no cluster id may belong to another cluster; see `AddressAnswers.doubts`. */
  readonly doubts?: (id: NodeId) => boolean;
  /** If set, the dialler sends this refusal instead of its hello. */
  readonly refusal?: HandshakeRefusal;
  /** The node that this end dialled; undefined if it accepted the connection. */
  readonly dialled: NodeId | undefined;
  /** Whether the cluster record names this node, as a member or as a node of another region. */
  readonly isMember: (id: NodeId) => boolean;
  /** The fingerprint of a node's cluster, if it differs from this node's cluster. */
  readonly otherCluster?: (id: NodeId) => number | undefined;
  /** The version of the cluster record that names the members. */
  readonly recordVersion: () => number;
  /** How to treat a node that is not a member; see `strangerTerms`. */
  readonly strangerTerms?: (founding: number) => StrangerTerms;
  /** The reason to distrust this node id on this connection; see `PeerChannel`. */
  readonly judgeChannel: (id: NodeId) => HandshakeRefusal | undefined;
  /** Refuses an incarnation of a peer that must not connect; see `Admission`. */
  readonly judgeLife: (peer: Introduction) => LifeRefusal | undefined;
  /** Stores the incarnation of a peer before the connection opens; see `Admission`. */
  readonly remember: (peer: Introduction) => Promise<void> | undefined;
}

/** Whether `self` dials `peer`. The node with the smaller id dials, so that each pair has one connection. */
export function dials(self: NodeId, peer: NodeId): boolean {
  return self < peer;
}

/** The reason to refuse the other end; undefined if it is welcome. */
export function judgeHello(hello: Hello, context: HandshakeContext): HandshakeRefusal | undefined {
  const { own, cluster } = context;
  // This comes first, so that an unauthenticated node learns nothing else about this cluster.
  const refusedChannel = context.judgeChannel(hello.id);
  if (refusedChannel !== undefined) return refusedChannel;
  if (hello.clusterName !== own.clusterName) {
    return refusal(
      'WRONG_CLUSTER',
      `${own.id} belongs to cluster ${JSON.stringify(own.clusterName)}, ${hello.id} to ` +
        `${JSON.stringify(hello.clusterName)}: check the addresses, or the cluster name of both`,
    );
  }
  if (hello.clusterId !== undefined) context.onClusterId?.({ ...hello, clusterId: hello.clusterId });
  const refused = judgeClusterId(hello, context) ?? judgeNode(hello, context);
  if (refused === undefined || cluster?.id === undefined) return refused;
  // The other end acts on a refusal only if it comes from its own cluster.
  const hasMet = cluster.hasMet(introductionOf(hello));
  return { ...refused, offer: { clusterId: cluster.id, disk: own.log.generation, hasMet } };
}

/** Refuses a node that uses the id of a known peer (a member, or a node of another region), but belongs to a different cluster. */
export function judgeClusterId(hello: Hello, context: HandshakeContext): HandshakeRefusal | undefined {
  const { own } = context;
  const isMember = context.isMember(hello.id);
  const founding = isMember ? context.otherCluster?.(hello.id) : hello.fingerprint;
  const region = founding === undefined ? undefined : context.strangerTerms?.(founding).region;
  // A node of an unknown cluster is refused later with `UNKNOWN_NODE`, which also tells it if its region was removed.
  if (!isMember && region === undefined && hello.fingerprint !== own.fingerprint) return undefined;
  const [claimed, ownId] = [hello.clusterId, context.cluster?.id];
  if (isExpectedCluster(claimed, { own: ownId, region })) {
    const isUnproven = isMember && founding === undefined && ownId === undefined;
    if (!isUnproven || context.cluster?.hasMet(hello) !== false || context.doubts?.(hello.id) !== true)
      return undefined;
    return refusal(
      'NO_CLUSTER_ID',
      `neither ${own.id} nor ${hello.id} has a cluster id, and ${own.id} has not found such a node at its address for ` +
        `${hello.id} yet. If this persists, they belong to different clusters: check the addresses`,
    );
  }
  if (region !== undefined) {
    return refusal(
      'WRONG_CLUSTER',
      `${own.id} knows region ${region.name} as cluster ${region.id}, and ${hello.id} has ${claimed ?? 'no cluster id yet'}: ` +
        'if that region was re-created or restored, run "mini-dynamo regions add" again',
    );
  }
  if (claimed !== undefined && ownId !== undefined) {
    return refusal(
      'WRONG_CLUSTER',
      `${own.id} belongs to cluster ${ownId}, ${hello.id} to cluster ${claimed}: check the addresses and the data ` +
        'directories of both',
    );
  }
  const [having, lacking] = claimed === undefined ? [own.id, hello.id] : [hello.id, own.id];
  return refusal(
    'NO_CLUSTER_ID',
    `${having} belongs to cluster ${claimed ?? ownId}, and ${lacking} has no cluster id yet. A member adopts the id ` +
      'within seconds; otherwise check that each node has the correct address of the other',
  );
}

function judgeNode(hello: Hello, context: HandshakeContext): HandshakeRefusal | undefined {
  const { own, dialled } = context;
  if (hello.id === own.id) {
    return refusal('OWN_ID', `both ends are called ${own.id}: give each node its own id and address`);
  }
  const isMember = context.isMember(hello.id);
  const terms = isMember ? undefined : context.strangerTerms?.(hello.fingerprint);
  if (!isMember && terms?.region === undefined) {
    const message = `${own.id} knows no node ${hello.id}: it is not in the list of nodes, or has left the cluster`;
    // A node of another cluster must not mistake this for its own removal.
    const isOfCluster = hello.epoch === own.epoch && hello.fingerprint === own.fingerprint;
    const recordVersion = isOfCluster ? context.recordVersion() : terms?.since;
    return { ...refusal('UNKNOWN_NODE', message), ...(recordVersion === undefined ? {} : { recordVersion }) };
  }
  if (dialled !== undefined && hello.id !== dialled) {
    return refusal(
      'WRONG_NODE',
      `the address of ${dialled} is answered by ${hello.id}: correct it in the list of nodes`,
    );
  }
  // A node that the cluster record does not list is never dialled, so it may dial in whatever its id.
  if (dialled === undefined && isMember && dials(own.id, hello.id)) {
    return refusal('WRONG_DIRECTION', `${own.id} dials ${hello.id}, not the other way round`);
  }
  const otherCluster = terms?.region?.founding ?? context.otherCluster?.(hello.id);
  if (otherCluster !== undefined) {
    if (hello.fingerprint !== otherCluster) {
      const message =
        `${hello.id} is not in the cluster that ${own.id} knows as its region: if that cluster was re-created, remove the ` +
        'region and add it again';
      return refusal('WRONG_CLUSTER', message);
    }
  } else if (hello.epoch !== own.epoch || hello.fingerprint !== own.fingerprint) {
    return refusal(
      'PLACEMENT_MISMATCH',
      `ring mismatch: ${own.id} has epoch ${own.epoch} (fingerprint ${hex(own.fingerprint)}), ${hello.id} has epoch ${hello.epoch} ` +
        `(fingerprint ${hex(hello.fingerprint)}). The node list, weights, zones, vnodes and n must be the same on all nodes`,
    );
  }
  // If either end has the setting from the cluster record, a difference is allowed: the outdated node will learn it from the other
  // end.
  const isAgreed = hello.siblings === agreedSiblings || own.siblings === agreedSiblings;
  if (hello.siblings !== own.siblings && !isAgreed) {
    return refusal(
      'SETTINGS_DIFFER',
      `${own.id} keeps siblings of ${siblingKeysText(own)}, ${hello.id} of ${siblingKeysText(hello)}: start both with the same "siblings" in ` +
        'their nodes files; "mini-dynamo settings" changes them on all nodes',
    );
  }
  const refusedLife = context.judgeLife(introductionOf(hello));
  return refusedLife === undefined ? undefined : lifeRefusal(own.id, hello, refusedLife);
}

/** The part of a hello that the transport reports. */
export function identityOf({ id, incarnation, life }: Hello): PeerIdentity {
  return { id, incarnation, life };
}

/** The introduction of the other end, which may have been admitted although the cluster record does not name it. */
export function introductionTo({ isMember }: Pick<HandshakeContext, 'isMember'>, hello: Hello): Introduction {
  const introduction = introductionOf(hello);
  return isMember(hello.id) ? introduction : { ...introduction, founding: hello.fingerprint };
}

/** The part of a hello that decides whether the incarnation may connect. */
export function introductionOf({ id, incarnation, life, log }: Hello): Introduction {
  return { id, incarnation, life, log };
}

function lifeRefusal(own: NodeId, hello: Hello, { code, known }: LifeRefusal): HandshakeRefusal {
  const lives = `${hello.id} presents ${describeLife(hello)}, but ${own} has seen ${describeKnownLife(known, hello)}`;
  const message =
    code === 'ROLLED_BACK'
      ? `${lives}: the data directory of ${hello.id} was lost or rolled back to an older copy`
      : `${lives}, which is connected now: two processes call themselves ${hello.id}, perhaps on copies of one ` +
        'data directory. Stop one of them permanently';
  return { code, message, known };
}

function refusal(code: RefusalCode, message: string): HandshakeRefusal {
  return { code, message };
}

function siblingKeysText({ siblings }: Hello): string {
  return siblings === '' ? 'no keys' : `keys under ${siblings}`;
}

function hex(fingerprint: number): string {
  return fingerprint.toString(16).padStart(8, '0');
}
