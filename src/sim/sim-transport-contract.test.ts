import {
  contractLog,
  testTransportContract,
  type NextIncarnation,
  type TransportMember,
  type WithTransports,
} from '../../test/support/ports/transport-contract.ts';
import { testTransportIncarnations } from '../../test/support/ports/transport-contract-incarnations.ts';
import { RecordingAdmission } from '../../test/support/ports/transport-contract-admission.ts';
import type { NodeId } from '../core/config.ts';
import type { Transport } from '../ports/transport.ts';
import { inMacrotask } from './kernel/drain.ts';
import { ProcessScope } from './kernel/process-scope.ts';
import { SimNetwork } from './network/sim-network.ts';
import { runWorld, type World } from './kernel/simulation.ts';

class SimMember implements TransportMember {
  readonly id: NodeId;
  incarnation = 1;
  life = 1;
  log = contractLog;
  readonly admission = new RecordingAdmission();
  transport: Transport;
  readonly #world: World;
  readonly #network: SimNetwork;

  constructor(id: NodeId, world: World, network: SimNetwork) {
    this.id = id;
    this.#world = world;
    this.#network = network;
    this.transport = this.#nextIncarnation();
  }

  async restart(
    next: NextIncarnation = { incarnation: this.incarnation + 1, life: this.life },
  ): Promise<void> {
    await this.transport.stop();
    this.incarnation = next.incarnation;
    this.life = next.life;
    this.log = next.log ?? this.log;
    this.admission.refusals.length = 0;
    this.transport = this.#nextIncarnation();
  }

  #nextIncarnation(): Transport {
    const { id, incarnation, life, log, admission } = this;
    const scope = new ProcessScope(`${id}#${incarnation}`, this.#world.scheduler);
    return this.#network.attach({ self: { id, incarnation, life, log }, scope, admission });
  }
}

for (const seed of [1, 2, 3]) {
  const withTransports: WithTransports = async (ids, body) => {
    await inMacrotask(() =>
      runWorld({ seed }, async (world) => {
        const random = world.random.fork('network');
        const network = new SimNetwork({ scheduler: world.scheduler, random, members: ids });
        const members = ids.map((id) => new SimMember(id, world, network));
        await body(members);
        await Promise.all(members.map((member) => member.transport.stop()));
      }),
    );
  };
  testTransportContract(`simulated network, seed ${seed}`, withTransports);
  testTransportIncarnations(`simulated network, seed ${seed}`, withTransports);
}
