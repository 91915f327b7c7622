/**
 * Detects a hung disk: one that neither completes an operation nor fails it, as a detached cloud volume does.
 *
 * A coordinator can do without its own log, since other replicas make the quorum. But it cannot timestamp a write without saving the bound
 * of its clock (peers/clock/node-clock.ts). So the watchdog follows the saves of the node state, and probes the disk with such a save.
 * `SlowDiskDetector` watches the writes to the log, and also reports `DISK_SLOW`.
 *
 * - Time is counted in heartbeats during which no disk operation has ended, so a paused or busy process does not blame its disk.
 * - A disk is `hung` only if enough peers have just proved that theirs work. If all disks stall together, every node keeps its clients.
 * - A disk stays `slow` or `hung` until it has worked for some seconds, so that clients do not move back and forth.
 */

import type { Timing } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import type { Observer } from '../../ports/observer.ts';
import type { DiskState } from '../../protocol/messages.ts';
import type { StoreStatus } from '../../storage/store.ts';
import type { NodeIdentity } from '../peers/identity/node-identity.ts';
import { stalledDiskRefusal } from '../requests/api/write-validation.ts';

/** The pause before the next probe. With the heartbeat that notices the last save, that makes one probe a second. */
const probeAfterMs = 500;
/** How long a save proves that the disk works. Less than `hungAfterMs`, so that no proof predates a stall of all disks. */
const proofMs = 1_000;
/** Far above the fsync of a busy disk, and early enough for the peers to probe their disks before `hungAfterMs`. */
const slowAfterMs = 1_000;
/** Above the default request timeout, and low enough for clients to move within five seconds. */
const hungAfterMs = 2_500;
const recoveryMs = 5_000;
/** The longest timeout of a request. From then on nothing waits for the disk, so that a stall of hours takes no more memory. */
const waitMsMax = 60_000;

interface DiskWatchdogOptions {
  readonly identity: Pick<NodeIdentity, 'saveProgress' | 'saveUnchanged'>;
  readonly store: { status(): Pick<StoreStatus, 'queuedBytes' | 'logEntries'> };
  readonly timing: Pick<Timing, 'heartbeatMs' | 'peerDownAfterMs'>;
  readonly observer: Pick<Observer, 'log' | 'count'>;
}

/** What the watchdog must know of the other nodes. */
export interface DiskPeers {
  /** Whether clients or peers depend on this disk's state, so that it must be known even while nothing is written. */
  readonly needState: boolean;
  /** Whether any other node accepts clients. */
  readonly canServe: boolean;
  /** Whether the other nodes whose disks are `working` have a quorum. */
  readonly canWrite: () => boolean;
}

export class DiskWatchdog {
  readonly #options: DiskWatchdogOptions;
  #state: DiskState = 'idle';
  #lastProgress: NodeIdentity['saveProgress'];
  /** The length of the log at the last heartbeat, if entries were queued then. */
  #blockedLogEntries: number | undefined;
  #stalledMs = 0;
  #sinceSaveMs = Infinity;
  #sinceSlowMs = Infinity;
  #wait: { readonly save: Promise<void>; readonly result: PromiseWithResolvers<void> } | undefined;

  constructor(options: DiskWatchdogOptions) {
    this.#options = options;
    this.#lastProgress = options.identity.saveProgress;
  }

  get state(): DiskState {
    return this.#state;
  }

  /** Whether one disk operation is long overdue, whatever the disks of the peers do. */
  get isStalled(): boolean {
    return this.#stalledMs >= Math.max(hungAfterMs, this.#options.timing.peerDownAfterMs);
  }

  /** Waits for a save of the node state. Rejects with `stalledDiskRefusal` as soon as waiting is pointless. */
  awaitSave(save: Promise<void>): Promise<void> {
    if (this.#wait?.save !== save) {
      const result = Promise.withResolvers<void>();
      save.then(result.resolve, result.reject);
      this.#wait = { save, result };
    }
    return this.#wait.result.promise;
  }

  /** Called every `heartbeatMs`. */
  onHeartbeat(peers: DiskPeers): void {
    const { identity } = this.#options;
    this.#measure();
    this.#setState(this.#nextState(peers));
    if (this.#stalledMs >= (this.#state === 'hung' ? slowAfterMs : waitMsMax)) {
      const { code, message } = stalledDiskRefusal;
      this.#wait?.result.reject(new StoreError(code, message, { retryable: true }));
    }
    const needsProbe = this.#pollLogStall() || peers.needState || this.#sinceSlowMs < recoveryMs;
    // A disk that fails a probe does not hang. The next write reports the error.
    if (needsProbe && peers.canServe && !this.#lastProgress.isSaving && this.#sinceSaveMs >= probeAfterMs)
      identity.saveUnchanged().catch(() => undefined);
  }

  #measure(): void {
    const { heartbeatMs } = this.#options.timing;
    const [before, now] = [this.#lastProgress, this.#options.identity.saveProgress];
    this.#lastProgress = now;
    this.#stalledMs =
      before.isSaving && now.stepCount === before.stepCount ? this.#stalledMs + heartbeatMs : 0;
    this.#sinceSaveMs = now.saveCount === before.saveCount ? this.#sinceSaveMs + heartbeatMs : 0;
    this.#sinceSlowMs = this.#stalledMs < slowAfterMs ? this.#sinceSlowMs + heartbeatMs : 0;
  }

  #nextState({ canServe, canWrite }: DiskPeers): DiskState {
    if (this.#sinceSlowMs >= recoveryMs) return this.#sinceSaveMs < proofMs ? 'working' : 'idle';
    const isHung = this.#state === 'hung' || (this.isStalled && canWrite());
    return isHung && canServe ? 'hung' : 'slow';
  }

  #setState(state: DiskState): void {
    const { observer } = this.#options;
    if (state === 'hung' && this.#state !== 'hung') {
      observer.count('disk.hung');
      observer.log(
        'error',
        'disk.hung',
        'the disk does not respond, so this node sends its clients to other nodes',
      );
    } else if (state !== 'hung' && this.#state === 'hung') {
      const cause = state === 'slow' ? 'no other node is healthy' : 'the disk responds again';
      observer.log('info', 'disk.resumed', `${cause}, so this node accepts clients again`);
    }
    this.#state = state;
  }

  /** Whether the log has had entries to write since the last heartbeat, and has written none. */
  #pollLogStall(): boolean {
    const { queuedBytes, logEntries } = this.#options.store.status();
    const isStalled = logEntries === this.#blockedLogEntries;
    this.#blockedLogEntries = queuedBytes > 0 ? logEntries : undefined;
    return isStalled;
  }
}
