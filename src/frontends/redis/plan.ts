/**
 * Decides how calls run, before the store is asked for anything: the one place that tells reads, plain writes, agreed steps, waits
 * and requests for another region apart. `run-call.ts` does what it says.
 */

import type { Way } from '../carry-out.ts';
import { homeAwayOf } from '../forwarded-content.ts';
import { textOf } from '../values/text-codec.ts';
import { keysOf, type Bodies, type Call } from './command.ts';
import { CommandError, crossSlot } from './reply.ts';
import type { Session, WatchedKey } from './session.ts';
import { notTogether } from './step-cells.ts';

export type Plan =
  /** The region that decides on the keys carries the call out. */
  | { readonly kind: 'home'; readonly region: string; readonly mayWait: boolean }
  /** The command has no key: it is about the connection, the node, or all there is. */
  | { readonly kind: 'run' }
  /** Takes from the keys one by one: as soon as one has something, or only what they have now. */
  | { readonly kind: 'wait' | 'take'; readonly wants: Bodies['wants']; readonly keys: readonly Buffer[] }
  /** Each key by itself: many at a time on a plain way, or else in a call with a plan of its own. */
  | { readonly kind: 'by key'; readonly way: Way | undefined }
  | StepPlan;

/** One step, on one of the ways to the store. */
export interface StepPlan {
  readonly kind: Way;
  readonly keys: readonly Buffer[];
  /** Changes of one line that wait for each other are one step, and a read waits for them. */
  readonly line?: string | undefined;
}

/** How a lone call runs. `at once` has it answer without waiting. Throws `CommandError` for words that tell nothing. */
export function planOf(session: Session, call: Call, when: 'at once' | 'in time' = 'in time'): Plan {
  const { command, words } = call;
  const { keyAt, wants, byKey } = command;
  const mayWait = when === 'in time';
  const region = homeOf(session, [call]);
  if (region !== undefined) return { kind: 'home', region, mayWait };
  if ((command.onKey ?? command.script) === undefined) return { kind: 'run' };
  const keys = keyAt === undefined ? keysOf(command, words) : words.slice(keyAt, keyAt + 1);
  if (wants !== undefined && command.isBlocking && mayWait) return { kind: 'wait', wants, keys };
  if (wants !== undefined && !session.areGrouped(keys)) return { kind: 'take', wants, keys };
  const [key] = keys;
  const isOne = byKey === undefined ? keys.length === 1 : words.length <= 1 + (command.keys?.step ?? 1);
  if (!isOne && byKey !== undefined && !session.areGrouped(keys))
    return { kind: 'by key', way: plainWayOf(call) };
  const way = key && isOne ? wayOfKey(session, call, key) : undefined;
  if (way !== undefined) return { kind: way, keys };
  if (command.followsTogether === true)
    return { kind: 'change', keys, line: `key ${key?.toString('latin1')}` };
  const group = key && command.followsInGroup && session.node.groupOf(session.storedKeyOf(key));
  const line = group && lineOfGroup(session, group);
  const isReading = command.flags.includes('readonly') || command.isReading?.(words) === true;
  return { ...stepOn(session, keys, isReading ? 'read' : 'change'), line };
}

/** The scripts and transactions of one user on a group share a batch. Other users may have other rights. */
function lineOfGroup({ user }: Session, group: Uint8Array): string {
  return `group ${JSON.stringify(user?.name ?? null)} ${textOf(group)}`;
}

/** The way of a call that needs no agreement, whatever its keys are. */
function plainWayOf({ command: { flags, keyAt, byKey, isBlind, deletes }, words }: Call): Way | undefined {
  // Other commands that only read may want further keys.
  if (flags.includes('readonly')) return (keyAt ?? byKey) === undefined ? undefined : 'plain read';
  if (deletes === 'plainly') return 'plain delete';
  return isBlind?.(words) === true ? 'plain write' : undefined;
}

/** The way of a call on this one key, if it needs no agreement. */
function wayOfKey(session: Session, call: Call, key: Buffer): Way | undefined {
  const { keepsValue, deletes } = call.command;
  if (keepsValue === true) return session.isFree(key) ? 'touch' : undefined;
  if (deletes !== undefined && session.areGrouped([key])) return undefined;
  const isUnagreed = deletes !== undefined && (session.keepsSiblings(key) || session.isFree(key));
  if (isUnagreed) return 'plain delete';
  // Such a key is deleted by a round in any case, so a read before it would only cost a round trip.
  if (deletes === 'plainly' && session.node.isUnderConsensus(session.storedKeyOf(key))) return undefined;
  return plainWayOf(call);
}

/** The step for work that may want further keys. One key outside of groups is read plainly until then. */
export function stepOn(session: Session, keys: readonly Buffer[], way: 'read' | 'change'): StepPlan {
  return { kind: way === 'read' && keys.length <= 1 && !session.areGrouped(keys) ? 'plain read' : way, keys };
}

/** The calls of a transaction that wants these keys. */
export interface CallsOfTransaction {
  readonly calls: readonly Call[];
  readonly keys: readonly Buffer[];
  readonly isWatching: boolean;
}

/**
 * Whether the calls of a transaction are one step, or run one by one. Throws `CommandError` for those that need a step and can't
 * have one.
 */
export function planOfTransaction(
  session: Session,
  { calls, keys, isWatching }: CallsOfTransaction,
): StepPlan | { readonly kind: 'by call' } {
  const onKeys = calls.filter(({ command }) => command.keys !== undefined);
  const { transactions } = session.server;
  // A step on keys of no common group takes longer than its commands by themselves.
  const areCostly = transactions !== 'all' && keys.length > 1 && !session.areGrouped(keys);
  if (areCostly && transactions === 'one-key' && (isWatching || onKeys.length > 1)) {
    throw crossSlot('"redisTransactions" in nodes.json allows transactions on one key only');
  }
  const isPlain = !isWatching && onKeys.every(mayRunTwice);
  // A message leaves only if the change takes effect that it is about.
  const isTelling = calls.some(({ command }) => command.isSentAhead === true);
  const isStep = isWatching || isTelling || onKeys.length > 1 || keys.length > 1;
  // Scripts may want keys that they have not named.
  const areTogether =
    keys.length === 0 ? onKeys.length > 1 && session.node.takesSteps : session.areTogether(keys);
  const isReading = !isWatching && calls.every(({ command }) => command.flags.includes('readonly'));
  if (isStep && !(areCostly && isPlain) && areTogether) {
    // `WATCH` compares the versions from before a batch, so it would miss the changes of others in it.
    const [key] = !isWatching && !isReading && session.areGrouped(keys) ? keys : [];
    const group = key && session.node.groupOf(session.storedKeyOf(key));
    return {
      ...stepOn(session, keys, isReading ? 'read' : 'change'),
      line: group && lineOfGroup(session, group),
    };
  }
  if (isWatching) throw notTogether(keys);
  const decisive =
    onKeys.length > 1 && keys.length > 1 ? onKeys.find((call) => !mayRunTwice(call)) : undefined;
  if (decisive === undefined) return { kind: 'by call' };
  throw crossSlot(
    `${decisive.command.name.toUpperCase()} depends on what its key holds, and these keys are in no common group. ` +
      'Send it without MULTI, or give keys that belong together one {tag}',
  );
}

function mayRunTwice({ command, words }: Call): boolean {
  try {
    return command.flags.includes('readonly') || (command.isRepeatable ?? command.isBlind)?.(words) === true;
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    // A call with a syntax error changes nothing, and gets its error when it runs.
    return true;
  }
}

/**
 * The region to which calls go that belong together; undefined if they run here. Throws `BAD_REQUEST` for keys with different
 * homes.
 */
export function homeOf(
  session: Session,
  calls: readonly Call[],
  watched: readonly WatchedKey[] = [],
): string | undefined {
  const { home } = session.node.members.regions;
  if (!home.isAway || session.isFarAway) return undefined;
  const keys = [
    ...watched.map(({ key }) => key),
    ...calls.flatMap(({ command, words }) => keysOf(command, words)),
  ].map((key) => session.storedKeyOf(key));
  const isChange = watched.length > 0 || calls.some(changesStore);
  if (!isChange && !(session.readsHome && keys.length > 0)) return undefined;
  return keys.length === 0 ? home.usual : homeAwayOf(session.node, keys);
}

function changesStore({ command, words }: Call): boolean {
  return command.flags.includes('write') || command.changesShared?.(words) === true;
}
