/**
 * Where the time of one client request goes. The request is in one phase at a time, and the code that makes it wait enters the next phase.
 * The phase with the most time is the reason why the request was slow (docs/operations/troubleshooting.md).
 *
 * A timeline only reads its clock, so it never changes what a node does. If parts of a request run concurrently, the time counts for the
 * phase that any of them entered last.
 */

/** The first `queuePhaseCount` phases are queues. Workers exchange durations in this order, so add new phases at the end. */
export const requestPhases = [
  /** Behind earlier requests of the connection. */
  'pipeline',
  /** Waiting for reply memory. */
  'memory',
  /** Waiting for admission. */
  'overload',
  /** Behind this node's other updates of the same keys. */
  'key-queue',
  /** Waiting for another node's lease or transaction, and in the rounds that were lost to other nodes. */
  'contention',
  /** In the rounds that only found out which keys a script uses. */
  'undeclared-keys',
  /** Running the command, or the other commands of its batch. */
  'execution',
  /** Waiting for the replies of replicas, and so for their disks. */
  'replicas',
  /** In transit to another worker, waiting there for the other updates of its message, or in another region. */
  'forwarding',
  /** Receiving the body of an HTTP request. */
  'upload',
] as const;
export type RequestPhase = (typeof requestPhases)[number];

const queuePhaseCount = 4;
const replicasIndex = requestPhases.indexOf('replicas');
/** With -0, V8 stores the elements as doubles from the start, and need not convert each copy. */
const noDurationsMs: readonly number[] = requestPhases.map(() => -0);

/** The finished part of a timeline, which can be sent as JSON. */
export interface TimelineTotals {
  readonly runs: number;
  readonly rounds: number;
  /** In the order of `requestPhases`. */
  readonly durationsMs: readonly number[];
}

export interface RequestExplanation {
  /** The phase with the most time. */
  readonly reason: RequestPhase;
  readonly queuedMs: number;
  /** 1, unless the request had to start again. */
  readonly runs: number;
  readonly rounds: number;
  /** The phases that took any time. */
  readonly phasesMs: Readonly<Partial<Record<RequestPhase, number>>>;
}

export class RequestTimeline implements TimelineTotals {
  /** How often the request's command has started to run on the values of its keys. */
  runs = 0;
  /** The Paxos rounds on the request's keys. The round that writes a transaction record is part of the transaction's round. */
  rounds = 0;
  readonly durationsMs = noDurationsMs.slice();
  readonly #now: () => number;
  #phase: RequestPhase;
  #sinceMs: number;
  /** The time in `replicas` before the current round. */
  #beforeRoundMs = 0;

  /** `now` is a monotonic clock. The request has been in `phase` since `sinceMs`. */
  constructor(now: () => number, phase: RequestPhase, sinceMs = now()) {
    this.#now = now;
    this.#phase = phase;
    this.#sinceMs = sinceMs;
  }

  get phase(): RequestPhase {
    return this.#phase;
  }

  /** Whether the request has come out of a queue. */
  get hasQueued(): boolean {
    return this.durationsMs.some((ms, index) => index < queuePhaseCount && ms > 0);
  }

  enter(phase: RequestPhase): void {
    if (phase === this.#phase) return;
    this.update();
    this.#phase = phase;
  }

  /** Adds the time in the current phase to the totals, and returns the current time. */
  update(): number {
    const nowMs = this.#now();
    this.#add(requestPhases.indexOf(this.#phase), nowMs - this.#sinceMs);
    return (this.#sinceMs = nowMs);
  }

  beginRound(): void {
    this.rounds++;
    this.update();
    this.#phase = 'replicas';
    this.#beforeRoundMs = this.durationsMs[replicasIndex] ?? 0;
  }

  /** The current round was in vain, so its wait for replicas counts for `cause`, which becomes the current phase. */
  discardRound(cause: RequestPhase): void {
    this.update();
    const lostMs = (this.durationsMs[replicasIndex] ?? 0) - this.#beforeRoundMs;
    this.#add(replicasIndex, -lostMs);
    this.#add(requestPhases.indexOf(cause), lostMs);
    this.#phase = cause;
  }

  /**
   * Replaces time in the current phase by work that was done for this request elsewhere: in a batch, or on another worker. A request that
   * joined a batch late gets a proportional share.
   */
  include({ runs, rounds, durationsMs }: TimelineTotals, nowMs = this.#now()): void {
    this.runs += runs;
    this.rounds += rounds;
    const totalMs = sum(durationsMs);
    const sharedMs = Math.min(totalMs, nowMs - this.#sinceMs);
    if (!(sharedMs > 0)) return;
    for (let index = 0; index < requestPhases.length; index++)
      this.#add(index, ((durationsMs[index] ?? 0) * sharedMs) / totalMs);
    this.#sinceMs += sharedMs;
  }

  /** The totals so far, rounded for sending. */
  toTotals(): TimelineTotals {
    this.update();
    return { runs: this.runs, rounds: this.rounds, durationsMs: this.durationsMs.map(roundMs) };
  }

  /** `pipelineMs` is the time that the request waited before this timeline began. */
  explain(pipelineMs = 0): RequestExplanation {
    this.update();
    const durationsMs = this.durationsMs.map((ms, index) => (index === 0 ? ms + pipelineMs : ms));
    const phasesMs = requestPhases.map((phase, index) => [phase, roundMs(durationsMs[index] ?? 0)] as const);
    const longestMs = Math.max(...durationsMs);
    return {
      reason: (longestMs > 0 ? requestPhases[durationsMs.indexOf(longestMs)] : undefined) ?? this.#phase,
      queuedMs: roundMs(sum(durationsMs.slice(0, queuePhaseCount))),
      runs: Math.max(1, this.runs),
      rounds: this.rounds,
      phasesMs: Object.fromEntries(phasesMs.filter(([, ms]) => ms > 0)),
    };
  }

  #add(index: number, ms: number): void {
    this.durationsMs[index] = (this.durationsMs[index] ?? 0) + ms;
  }
}

function sum(values: readonly number[]): number {
  let total = 0;
  for (const value of values) total += value;
  return total;
}

function roundMs(ms: number): number {
  return Math.round(10 * ms) / 10;
}
