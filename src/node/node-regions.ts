/** Wires up the components of a node that communicate with other regions. */

import { errorCodeOf, errorMessageOf } from '../core/errors.ts';
import type { Clock } from '../ports/clock.ts';
import type { Observer } from '../ports/observer.ts';
import type { NodeStatus, Reply } from '../protocol/messages.ts';
import type { Membership } from './members/membership.ts';
import type { NodeOptions } from './node-options.ts';
import type { Heartbeat } from './peers/heartbeat.ts';
import type { NodeClock } from './peers/clock/node-clock.ts';
import type { EpochState } from './epoch-state.ts';
import type { HomeForwarderOptions } from './regions/home-forwarder.ts';
import { RegionPeers } from './regions/region-peers.ts';

/**
 * Components that are created after `RegionPeers`, and so are looked up on each use. An `EpochState` holds the components of one configuration
 * epoch, and is replaced whenever the cluster record changes.
 */
export interface CurrentComponents {
  readonly membership: Pick<Membership, 'handle' | 'onRegionRemoved'>;
  readonly epochState: Pick<EpochState, 'handleRegionRequest'>;
}

export function createRegionPeers(
  { config, identity, transport, store, onPeerLog, serialStart }: NodeOptions,
  dependencies: {
    readonly clock: Clock;
    readonly observer: Observer;
    readonly nodeClock: NodeClock;
    readonly stallDetector: HomeForwarderOptions['stallDetector'];
    readonly status: () => NodeStatus;
    readonly currentComponents: () => CurrentComponents;
    /** The heartbeat that probes the members of this node's own region. */
    readonly heartbeat: Pick<Heartbeat, 'announce'>;
  },
): RegionPeers {
  return new RegionPeers({
    ...dependencies,
    config,
    incarnation: identity.incarnation,
    serialStart,
    transport,
    partitioner: store.partitioner,
    clockReading: () => dependencies.nodeClock.advertisedTimestamp,
    logEntryCount: () => store.status().logEntries,
    onPeerLog,
    onSuspects: (suspects) => dependencies.heartbeat.announce(suspects),
    handleRecordRequest: (request) =>
      dependencies.currentComponents().membership.handle(request).catch(toRefusalReply),
    handleRequest: (request, from) =>
      dependencies.currentComponents().epochState.handleRegionRequest(request, from),
    onRegionRemoved: (removingRegion) =>
      dependencies.currentComponents().membership.onRegionRemoved(removingRegion),
  });
}

export function toRefusalReply(error: unknown): Reply {
  return { kind: 'refused', code: errorCodeOf(error), message: errorMessageOf(error) };
}
