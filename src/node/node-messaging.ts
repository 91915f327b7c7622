/** Wires up the components whose RPCs continue across changes of the cluster configuration (epochs): pub/sub and key watches. */

import type { NodeId } from '../core/config.ts';
import type { Token } from '../core/ring/token.ts';
import type { Clock } from '../ports/clock.ts';
import type { Observer } from '../ports/observer.ts';
import type { NodeOptions } from './node-options.ts';
import type { NodeClock } from './peers/clock/node-clock.ts';
import type { PeerHealth } from './peers/liveness/peer-health.ts';
import type { PeerLag } from './peers/liveness/peer-lag.ts';
import type { PeerSuspicion } from './peers/liveness/peer-suspicion.ts';
import { KeyWatch } from './pubsub/key-watch.ts';
import { MessageExchange, type MessagePeer } from './pubsub/message-exchange.ts';

interface MessagingDependencies {
  readonly clock: Clock;
  readonly observer: Observer;
  readonly nodeClock: NodeClock;
  readonly health: PeerHealth;
  readonly suspicion: PeerSuspicion;
  readonly lag: Pick<PeerLag, 'isLaggingFromThrottling'>;
  /** Returns the other current members of the cluster. */
  readonly peers: () => readonly NodeId[];
  readonly replicasOf: (token: Token) => readonly NodeId[];
}

export function createMessaging(
  { config, identity, transport, store, serialStart = 0 }: NodeOptions,
  { clock, observer, nodeClock, health, suspicion, lag, peers, replicasOf }: MessagingDependencies,
): { readonly messages: MessageExchange; readonly keyWatch: KeyWatch } {
  const commonOptions = {
    id: config.id,
    incarnation: identity.incarnation,
    transport,
    clock,
    clockReading: () => nodeClock.advertisedTimestamp,
    peerIncarnation: (peer: NodeId) => health.incarnationOf(peer),
  };
  const hasStatus = (peer: NodeId): boolean => health.statusOf(peer) !== undefined;
  const toMessagePeer = (id: NodeId): MessagePeer => {
    const isUp = health.isUp(id, clock.monotonicNow());
    const isThrottled = lag.isLaggingFromThrottling(id);
    return { id, isUp, isResponsive: isUp && !suspicion.isSuspect(id), isThrottled };
  };
  const messages = new MessageExchange({
    ...commonOptions,
    valueBytesMax: config.valueBytesMax,
    serialStart,
    observer,
    peers: () => peers().filter(hasStatus).map(toMessagePeer),
    floorMs: () => store.status().floorMinMs,
    wasPaused: () => health.wasPaused(clock.monotonicNow()),
    confirmMsMax: config.timing.peerDownAfterMs,
    hasReachedPeers: () => peers().every((id) => health.statusOf(id) !== undefined),
  });
  const keyWatch = new KeyWatch({
    ...commonOptions,
    partitioner: store.partitioner,
    replicasOf,
    hasStatus,
    readFingerprints: (tokens) => store.fingerprints(tokens),
  });
  return { messages, keyWatch };
}
