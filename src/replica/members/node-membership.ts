/** Wires up a node's part in changing the cluster record: its Paxos instance, and the operators' requests that propose changes. */

import type { NodeConfig } from '../../core/config.ts';
import type { KeyValueApi } from '../node-api.ts';
import type { NodeOptions } from '../node-options.ts';
import type { PeerLiveness } from '../peers/peer-liveness.ts';
import { HomeMoves } from '../regions/home-moves.ts';
import type { LastingParts, Tenure } from '../tenure.ts';
import { MembersRequests } from './members-requests.ts';
import { Membership, type MembershipOptions } from './membership.ts';

interface MembershipParts extends Pick<MembershipOptions, 'serve'> {
  readonly config: NodeConfig;
  readonly lasting: LastingParts;
  readonly liveness: PeerLiveness;
  readonly tenure: () => Tenure;
  readonly scan: KeyValueApi['scan'];
}

export function createMembership(
  options: NodeOptions,
  { config, lasting, liveness, tenure, serve, scan }: MembershipParts,
): { readonly membership: Membership; readonly requests: MembersRequests } {
  const { identity, random, softwareVersion, store } = options;
  const { clock, nodeClock, observer, health, regions } = lasting;
  const { isUp, conditionOf, spokenBy } = liveness;
  const states = { isUp, conditionOf, spokenBy };
  const moves = new HomeMoves({ ...states, config, peers: regions, nodeClock });
  const membership = new Membership({
    ...states,
    config,
    groups: options.config.groups,
    isNew: (node) => liveness.isNewMember(node),
    ...options.members,
    clock,
    random,
    observer,
    program: softwareVersion,
    voter: {
      id: config.id,
      incarnation: identity.incarnation,
      disk: identity.self.log.generation,
      isFirstDisk: identity.self.log.since === 0,
    },
    calls: () => tenure().nodeContext.calls,
    serve,
    editOfRegions: (record) => moves.dueEdit(record),
    forgetFloors: () => store.forgetFloors(),
  });
  const requests = new MembersRequests({
    ...states,
    config,
    membership,
    program: softwareVersion,
    silentMs: (node) => health.silentMs(node, clock.monotonicNow()),
    stampedMs: () => nodeClock.last.wallMs,
    regions: { peers: regions, scan: (from) => scan({ from, limit: 1 }) },
  });
  return { membership, requests };
}
