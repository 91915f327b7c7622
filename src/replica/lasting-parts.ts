/** Builds the components of a node that outlive its tenures. */

import type { NodeConfig, NodeId } from '../core/config.ts';
import { GroupKeys } from '../core/groups/group-keys.ts';
import type { Clock } from '../ports/clock.ts';
import type { NodeCondition } from '../protocol/messages.ts';
import { ArrivalLog } from './arrival-log.ts';
import { ClosedTimestamp, InFlightWrites } from './floor/closed-timestamp.ts';
import type { Membership } from './members/membership.ts';
import type { MasterTracker } from './advertised-node/master-tracker.ts';
import type { NodeOptions } from './node-options.ts';
import type { Counters } from './operator/counters.ts';
import { hedgingOf } from './requests/coordinator/hedge-policy.ts';
import { HintAdmission } from './requests/admission/hint-admission.ts';
import { LeaseKeeper } from './consensus/lease-keeper.ts';
import type { NodeClock } from './peers/clock/node-clock.ts';
import type { PeerLiveness } from './peers/peer-liveness.ts';
import { RequestAge } from './peers/rpc/request-age.ts';
import { createMessaging } from './pubsub/node-messaging.ts';
import { refusalReply, regionsOf } from './regions/node-regions.ts';
import { RequestPipeline } from './request-pipeline.ts';
import { Serving } from './serving.ts';
import { peersOf, type LastingParts, type Tenure, type Terms } from './tenure.ts';
import { WorkerRequests } from './workers/worker-requests.ts';

interface Dependencies {
  readonly clock: Clock;
  readonly nodeClock: NodeClock;
  readonly observer: Counters;
  readonly liveness: PeerLiveness;
  readonly naming: Pick<MasterTracker, 'report'>;
  readonly tenure: () => Tenure;
  readonly membership: () => Membership;
  readonly pipeline: () => RequestPipeline;
  readonly condition: () => NodeCondition;
  readonly replicasOf: (key: Uint8Array) => readonly NodeId[];
}

export function createLastingParts(
  options: NodeOptions,
  { config }: Terms,
  dependencies: Dependencies,
): LastingParts {
  const { identity, store, random, checksum, members } = options;
  const { clock, nodeClock, observer, liveness, naming, tenure, membership, pipeline, condition } =
    dependencies;
  const { health, suspicion, heartbeat } = liveness;
  const inFlightWrites = new InFlightWrites();
  const serving = createServing(dependencies);
  const { messages, keyWatch } = createMessaging(options, {
    ...{ clock, observer, nodeClock, health, suspicion },
    peers: () => peersOf(tenure().config),
    replicasOf: (token) => pipeline().coordinator.holdersOf(token).replicaIds,
  });
  const regions = regionsOf(options, {
    ...{ clock, observer, nodeClock, heartbeat },
    condition: () => ({ ...condition(), ...naming.report() }),
    present: () => ({ membership: membership(), tenure: tenure() }),
  });
  return {
    incarnation: identity.incarnation,
    lifeBeganAtMs: clock.monotonicNow(),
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
    health,
    suspicion,
    hedgePolicy: hedgingOf(config.timing, suspicion),
    hintAdmission: new HintAdmission(),
    inFlightWrites,
    closedTimestamp: new ClosedTimestamp({ config, identity, store, clock, nodeClock, inFlightWrites }),
    leases: new LeaseKeeper(clock, config.timing, (peer) => health.msWithout(peer, clock.monotonicNow())),
    messages,
    keyWatch,
    workers: createWorkerRequests(options, config, dependencies),
    groupKeys: new GroupKeys(store.siblingKeys),
    arrivals: new ArrivalLog(config.members.map(({ id }) => id)),
    requestAge: new RequestAge(),
    serving,
    consensus: RequestPipeline.agreementOf(pipeline),
    isUp: liveness.isUp,
    silentMs: (peer) => heartbeat.stalledMs(peer),
    onRumours: (...rumours) => [heartbeat, regions].forEach((each) => each.onRumours(...rumours)),
    condition: () => ({ ...condition(), ...nodeClock.tellConfirmed(), ...naming.report() }),
    onPeerLog: options.onPeerLog,
    tracing: options.tracing,
    crossEpoch: {
      hearOfLater: (peer) => membership().hearOfLater(peer),
      defer: (from, frame) => serving.keepEarly(from, frame),
      handleRecordRequest: (request) => membership().answer(request).catch(refusalReply),
    },
  };
}

function createWorkerRequests(
  { config: file, identity, transport, serialStart = 0 }: NodeOptions,
  config: NodeConfig,
  { clock, nodeClock, observer, liveness, tenure, pipeline, replicasOf }: Dependencies,
): WorkerRequests | undefined {
  const isWorker = [...file.members, ...config.members].some(
    ({ id, node }) => id === config.id && node !== undefined,
  );
  if (!isWorker) return undefined;
  return new WorkerRequests({
    ...{ clock, observer, transport, serialStart, replicasOf, terms: tenure },
    incarnation: identity.incarnation,
    health: liveness.health,
    suspicion: liveness.suspicion,
    clockReading: () => nodeClock.last,
    standstill: () => pipeline().coordinator.standstill,
  });
}

function createServing({ clock, nodeClock, liveness, tenure, pipeline }: Dependencies): Serving {
  return new Serving({
    config: () => tenure().config,
    clock,
    membersUp: () => tenure().config.members.filter((member) => liveness.isUp(member.id)).length,
    hasHeardOwner: () => nodeClock.hasHeardOwner,
    isBehind: () => peersOf(tenure().config).some((peer) => liveness.isBehind(peer)),
    awaitsGroups: () => pipeline().groups.areAwaited,
  });
}
