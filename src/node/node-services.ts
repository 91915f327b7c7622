/** Builds the components of a node that outlive its epochs. */

import type { NodeConfig, NodeId } from '../core/config.ts';
import { GroupKeys } from '../core/groups/group-keys.ts';
import { initialVersion } from '../core/cluster/cluster-record.ts';
import { countMachines } from '../core/ring/placement-machines.ts';
import type { Clock } from '../ports/clock.ts';
import type { NodeStatus } from '../protocol/messages.ts';
import { ArrivalLog } from './replica/arrival-log.ts';
import { ClosedTimestamp, InFlightWrites } from './replica/closed-timestamp.ts';
import type { Membership } from './members/membership.ts';
import type { MasterTracker } from './master/master-tracker.ts';
import type { NodeOptions } from './node-options.ts';
import type { Counters } from './base/counters.ts';
import { createHedgePolicy } from './quorum/hedge-policy.ts';
import { HintRateLimiter } from './requests/admission/hint-admission.ts';
import { LeaseKeeper } from './replica/lease-keeper.ts';
import type { NodeClock } from './peers/clock/node-clock.ts';
import type { PeerLiveness } from './peer-liveness.ts';
import { RequestAge } from './peers/rpc/request-age.ts';
import { createMessaging } from './node-messaging.ts';
import { toRefusalReply, createRegionPeers } from './node-regions.ts';
import { RequestPipeline } from './request-pipeline.ts';
import { ServingGate } from './requests/admission/serving-gate.ts';
import { listPeers, type NodeServices, type EpochState, type EpochConfig } from './epoch-state.ts';
import { WorkerRequests } from './workers/worker-requests.ts';

interface NodeServicesDependencies {
  readonly clock: Clock;
  readonly nodeClock: NodeClock;
  readonly observer: Counters;
  readonly liveness: PeerLiveness;
  readonly master: Pick<MasterTracker, 'report'>;
  readonly epochState: () => EpochState;
  readonly membership: () => Membership;
  readonly pipeline: () => RequestPipeline;
  readonly status: () => NodeStatus;
  readonly replicasOf: (key: Uint8Array) => readonly NodeId[];
}

export function createNodeServices(
  options: NodeOptions,
  { config }: EpochConfig,
  dependencies: NodeServicesDependencies,
): NodeServices {
  const { identity, store, random, checksum, members } = options;
  const { clock, nodeClock, observer, liveness, master, epochState, membership, pipeline, status } =
    dependencies;
  const { health, suspicion, lag, heartbeat } = liveness;
  const inFlightWrites = new InFlightWrites();
  const serving = createServingGate(dependencies);
  const { messages, keyWatch } = createMessaging(options, {
    ...{ clock, observer, nodeClock, health, suspicion, lag },
    peers: () => listPeers(epochState().config),
    replicasOf: (token) => pipeline().coordinator.replicaSetOf(token).replicaIds,
  });
  const regions = createRegionPeers(options, {
    ...{ clock, observer, nodeClock, heartbeat },
    status: () => ({ ...status(), ...master.report() }),
    stallDetector: () => dependencies.pipeline().coordinator.stallDetector,
    currentComponents: () => ({ membership: membership(), epochState: epochState() }),
  });
  return {
    incarnation: identity.incarnation,
    incarnationStartMs: clock.monotonicNow(),
    store,
    clusterFile: members.file,
    transport: options.transport,
    clock,
    nodeClock,
    random,
    checksum,
    partitioner: store.partitioner,
    siblingKeys: store.siblingKeys,
    homes: store.homes,
    regions,
    observer,
    tasks: options.tasks,
    health,
    suspicion,
    hedgePolicy: createHedgePolicy(config.timing, suspicion),
    hintAdmission: new HintRateLimiter(),
    inFlightWrites,
    closedTimestamp: new ClosedTimestamp({ config, identity, store, clock, nodeClock, inFlightWrites }),
    leases: new LeaseKeeper(clock, config.timing, (peer) =>
      health.silentMsOrInfinity(peer, clock.monotonicNow()),
    ),
    messages,
    keyWatch,
    workers: createWorkerRequests(options, config, dependencies),
    groupKeys: new GroupKeys(store.siblingKeys, [], () => serving.foundingRefusal),
    receiver: new ArrivalLog(config.members.map(({ id }) => id)),
    requestAge: new RequestAge(),
    serving,
    consensus: RequestPipeline.lazyConsensus(pipeline),
    isUp: liveness.isUp,
    silentMs: (peer) => heartbeat.unresponsiveMs(peer),
    onSuspectGossip: (...args) =>
      [heartbeat, regions].forEach((listener) => listener.onSuspectGossip(...args)),
    status: () => ({ ...status(), ...nodeClock.reportConfirmedTimestamp(), ...master.report() }),
    onPeerLog: options.onPeerLog,
    tracing: options.tracing,
    crossEpoch: {
      onNewerEpoch: (peer) => membership().onNewerEpoch(peer),
      defer: (from, frame) => serving.deferRequest(from, frame),
      handleRecordRequest: (request) => membership().handle(request).catch(toRefusalReply),
    },
  };
}

function createWorkerRequests(
  { config: fileConfig, identity, transport, serialStart = 0 }: NodeOptions,
  config: NodeConfig,
  { clock, nodeClock, observer, liveness, epochState, pipeline, replicasOf }: NodeServicesDependencies,
): WorkerRequests | undefined {
  const isWorker = [...fileConfig.members, ...config.members].some(
    ({ id, node }) => id === config.id && node !== undefined,
  );
  if (!isWorker) return undefined;
  const workers = new WorkerRequests({
    ...{ clock, observer, transport, serialStart, replicasOf, epochState },
    incarnation: identity.incarnation,
    health: liveness.health,
    suspicion: liveness.suspicion,
    clockReading: () => nodeClock.advertisedTimestamp,
    stallDetector: () => pipeline().coordinator.stallDetector,
  });
  nodeClock.freezeDetector.subscribe(() => workers.onFreeze());
  return workers;
}

function createServingGate({
  clock,
  nodeClock,
  liveness,
  epochState,
  membership,
  pipeline,
}: NodeServicesDependencies): ServingGate {
  return new ServingGate({
    config: () => epochState().config,
    clock,
    liveMemberCount: () => {
      const { config, placement } = epochState();
      const liveIds = config.members.map(({ id }) => id).filter((id) => liveness.isUp(id));
      return countMachines(liveIds, placement.machines);
    },
    hasVoterReading: () => nodeClock.hasVoterReading,
    isEpochStale: () => listPeers(epochState().config).some((peer) => liveness.hasNewerEpoch(peer)),
    isAwaitingGroups: () => pipeline().groups.isAwaitingGroups,
    // The membership takes a record only after this gate has resumed in its epoch.
    foundingRefusal: () =>
      epochState().placement.epoch > initialVersion ? undefined : membership().foundingRefusal,
  });
}
