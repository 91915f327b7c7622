/**
 * Detects lost, rolled-back and cloned disks from a node's handshake.
 *
 * A `NodeLife` identifies one start of a node: its incarnation, a counter on its disk, and a random nonce. Two starts share an
 * incarnation only if the second disk does not know of the first start. So an earlier incarnation, or the same incarnation with a
 * different nonce, reveals a disk that was lost, restored from an older copy, or cloned to a second machine.
 *
 * A disk copy made since the latest start presents the next incarnation, like an ordinary restart. It is detected by its log instead:
 * the number of log entries only grows, even across restarts, so a log that is shorter than peers have seen has lost its tail.
 * Entries are counted per disk generation (`replica/peers/node-identity.ts`); a new generation restarts the count.
 *
 * Such a disk may lack acknowledged writes, so the node's "not found" is not trusted until it has synced with the other replicas.
 * Limitation: a copy that is written to and restarted before it meets any peer may pass this check.
 */

/** One start of a node. Both fields are unsigned 32-bit integers. */
export interface NodeLife {
  /** Counts the starts of the node. The number is saved on its disk before it is used. */
  readonly incarnation: number;
  /** A random nonce for each start. */
  readonly life: number;
}

/** The position of a node's log. */
export interface LogMark {
  /** Names the disk whose entries are counted. A disk that was lost or rolled back gets a new generation. See `isGeneration`. */
  readonly generation: string;
  /** The node's incarnation, as a peer knew it, when this generation began; 0 for the first generation of a disk. */
  readonly since: number;
  /** Number of durable entries in the log, counted across restarts; at most `logEntriesMax`. */
  readonly entries: number;
}

/** More entries than any log has. */
export const logEntriesMax = 2 ** 48 - 1;

/** A start of a node, with the state of its log at the start or when it was last heard. */
export interface LoggedLife extends NodeLife {
  readonly log: LogMark;
}

/** The maximum incarnation: a node that reaches it cannot start again. */
export const incarnationMax = 0xffff_ffff;

export type LifeVerdict =
  /** The known incarnation, or a later incarnation after the known process has exited. */
  | 'welcome'
  /** The node's disk has no record of a start that peers have seen, or has lost part of its log. */
  | 'rolled-back'
  /** The known incarnation is still running: two processes use one id. */
  | 'id-in-use';

/**
 * Checks the incarnation that a node presents against the latest known incarnation. `isKnownPresent`: the known process was heard recently.
 */
export function judgeLife(
  claimed: LoggedLife,
  known: LoggedLife | undefined,
  isKnownPresent: boolean,
): LifeVerdict {
  if (known === undefined || isSameLife(claimed, known)) return 'welcome';
  // A complete copy of a disk looks like a restart of the original, but the original is still running.
  if (isKnownPresent) return 'id-in-use';
  return claimed.incarnation > known.incarnation && continues(claimed.log, known.log)
    ? 'welcome'
    : 'rolled-back';
}

/** Whether a log has everything that the known log had, or belongs to a generation that began later. */
function continues(log: LogMark, known: LogMark): boolean {
  if (log.since !== known.since) return log.since > known.since;
  return log.generation === known.generation && log.entries >= known.entries;
}

export function isSameLife(one: NodeLife, other: NodeLife): boolean {
  return one.incarnation === other.incarnation && one.life === other.life;
}

/** 1 to 32 lower-case letters and digits. */
export function isGeneration(text: string): boolean {
  return /^[a-z0-9]{1,32}$/.test(text);
}

/** For messages: `incarnation 7 (id 1f3a09bc)`. */
export function describeLife({ incarnation, life }: NodeLife): string {
  return `incarnation ${incarnation} (id ${life.toString(16).padStart(8, '0')})`;
}

/** Describes the known incarnation that caused the refusal of `claimed`: `incarnation 7 (id 1f3a09bc), whose log …`. */
export function describeKnownLife(known: NodeLife, claimed: NodeLife): string {
  const isLog = claimed.incarnation > known.incarnation;
  return describeLife(known) + (isLog ? ', whose log has entries that this disk lacks' : '');
}
