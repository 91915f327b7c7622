/** The dependencies of a node: its settings, its platform interfaces (clock, network), its store and its files. */

import type { NodeConfig } from '../core/config.ts';
import type { Checksum } from '../core/bytes/crc32.ts';
import type { ClusterRecord } from '../core/cluster/cluster-record.ts';
import type { Clock } from '../ports/clock.ts';
import type { CpuMeter } from '../ports/cpu-meter.ts';
import type { Observer } from '../ports/observer.ts';
import type { Random } from '../ports/random.ts';
import type { Tracing } from '../ports/tracing.ts';
import type { Transport } from '../ports/transport.ts';
import type { Store } from '../storage/store.ts';
import type { TaskList } from './base/background-task.ts';
import type { OnPeerLogLength } from './repair/anti-entropy-requests.ts';
import type { MembershipOptions } from './members/membership.ts';
import type { NodeIdentity } from './peers/identity/node-identity.ts';

export interface NodeOptions {
  readonly config: NodeConfig;
  readonly identity: NodeIdentity;
  /**
   * True if the disk was empty, and has got neither a key nor a cluster record (membership and settings) since.
   */
  readonly isNew: boolean;
  readonly store: Store;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly cpuMeter: CpuMeter;
  readonly random: Random;
  readonly observer: Observer;
  readonly tasks: TaskList;
  readonly checksum: Checksum;
  /** The software version, which is shown to operators. */
  readonly softwareVersion?: string | undefined;
  /** The highest compatibility level that the node supports. Defaults to the highest level of this release. */
  readonly maxLevel?: number | undefined;
  /**
   * The number after which the counters of pub/sub messages and forwarded requests start; 0 by default. All nodes must use the same value.
   * The simulator sets it just below 2^32, so that these counters wrap on the wire.
   */
  readonly serialStart?: number | undefined;
  /** Receives the spans of traced requests; absent if tracing is off. */
  readonly tracing?: Tracing | undefined;
  /** Receives the length of each peer's log, so that a rolled-back disk can be detected when the peer restarts. */
  readonly onPeerLog: OnPeerLogLength;
  readonly members: Pick<
    MembershipOptions,
    'file' | 'initialRecord' | 'ownAddresses' | 'diskIdOf' | 'adoptedClusterId' | 'onRemoved' | 'onFatal'
  > & {
    /** Called before this node switches to a new cluster record. */
    readonly onClusterRecord: (record: ClusterRecord) => void;
  };
}
