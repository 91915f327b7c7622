/**
 * The description of a command: its name, the number of its arguments, the
 * positions of its keys, and its handler.
 *
 * `COMMAND`, the arity check, the order of pipelined commands and the page docs/redis-reference.md all
 * follow from this one description.
 */

import type { Parts } from '../../core/parts.ts';
import type { Permission } from '../access/permission.ts';
import type { KeyCell } from './key-cell.ts';
import type { Outbox } from './messages/outbox.ts';
import type { Reply } from './reply.ts';
import type { Session } from './session.ts';
import type { Want } from './waiting/want.ts';

/** Runs a command. `words[0]` is its name as sent. Throws `CommandError` for a refusal. */
export type CommandHandler = (session: Session, words: readonly Buffer[]) => Reply | Promise<Reply>;

/**
 * Runs a command on the value of its first key, and must depend on its arguments alone. Throws `CommandError` for a
 * refusal, before it has changed the cell.
 */
export type KeyHandler = (cell: KeyCell, words: readonly Buffer[]) => Reply;

export type CommandFlag = 'readonly' | 'write' | 'fast' | 'admin' | 'loading' | 'stale';
export type CommandGroup =
  | 'string'
  | 'hash'
  | 'set'
  | 'sorted-set'
  | 'list'
  | 'stream'
  | 'generic'
  | 'scripting'
  | 'pubsub'
  | 'cluster'
  | 'connection'
  | 'server'
  | 'transactions';

export interface ElementWords {
  /** Words of each element. */
  readonly each: number;
  /** Where the first element begins; by default behind the key. */
  readonly from?: (words: readonly Buffer[]) => number;
  /** Throws `CommandError` for an element, by its first word, that the command would refuse. */
  readonly check?: (word: Buffer | undefined) => unknown;
}

export interface CommandKeys {
  /** Position of the first key among the words. */
  readonly first: number;
  /** Position of the last key; negative counts from the end. */
  readonly last: number;
  readonly step: number;
  /** Position of the number of keys, for commands that take one. */
  readonly countedAt?: number;
  /** Finds the keys where only the other words tell their places; the positions are 0 then. */
  readonly among?: (words: readonly Buffer[]) => readonly Buffer[];
}

/** The surroundings of a command without keys: any cell of a transaction or script, or a client that sends it alone. */
export interface Scene {
  /** Wall milliseconds. */
  readonly nowMs: number;
  /** The number of its database. */
  readonly database: number;
  /** Takes the messages that the command sends. */
  readonly outbox: Outbox;
  /** Absent in a transaction or script. */
  readonly client?: Session;
}

/** The kinds of bodies. Each command is defined with one, which runs on whichever way `plan.ts` chooses. */
export interface Bodies {
  /** Works on the value of its key. A command on several keys gets the others from the first (`KeyCell.beside`). */
  readonly onKey: KeyHandler;
  /** Takes from keys that have something, and may wait for that. Throws `CommandError` for wrong words. */
  readonly wants: (words: readonly Buffer[], keys: readonly Buffer[]) => Want;
  /** Runs a script on any cell of its step. */
  readonly script: (cell: KeyCell, words: readonly Buffer[]) => Parts<Reply>;
  /** Needs no key and never waits, so it runs in scripts too. */
  readonly anywhere: (scene: Scene, words: readonly Buffer[]) => Reply;
  /** Is about the connection, the node, or all keys. */
  readonly run: CommandHandler;
}

/** A command with the words that a client sent. */
export interface Call {
  readonly command: Command;
  readonly words: readonly Buffer[];
}

/** The facts that follow from the line of a command (`define-command.ts`). */
export interface CommandLine {
  /** Lower case. */
  readonly name: string;
  /** Number of words, including the name; negative means at least that many. */
  readonly arity: number;
  readonly flags: readonly CommandFlag[];
  readonly group: CommandGroup;
  readonly summary: string;
  /** The arguments as documentation shows them, such as `key [key ...]`. */
  readonly syntax: string;
  /** Version of Redis that this command follows. */
  readonly since: string;
  /**
   * Flags, `@categories` and tips that `COMMAND` reports (`command-description.ts`). Also `secret` if the words may have a
   * password, and `while_listening` if a subscriber in RESP2 may send it.
   */
  readonly remarks: readonly string[];
  /** The permissions that its line names: by subcommand, and under the empty name for all other calls. */
  readonly permissions: ReadonlyMap<string, Permission>;
  /** Undefined for a command without keys. */
  readonly keys: CommandKeys | undefined;
  /** Waits for its keys, unless it is in a transaction or script. */
  readonly isBlocking: boolean;
}

export interface Command extends CommandLine, Partial<Bodies> {
  /** The place of the key, where each call has one. */
  readonly keyAt?: number;
  /** The keyspace event that `onKey` raises; empty for none. For a write it is the command's name, unless given. */
  readonly event: string;
  /** Given where the last words are elements, of which there may be thousands. */
  readonly elements?: ElementWords;
  /**
   * Fetches the data that the command needs besides its keys, before it runs in any way. Returns undefined if
   * the data is at hand.
   */
  readonly prepare?: (session: Session, words: readonly Buffer[]) => Promise<void> | undefined;
  /** Throws `CommandError` for an unknown subcommand, or one with a wrong number of arguments (`subcommands.ts`). */
  readonly checkSubcommand?: (words: readonly Buffer[]) => void;
  /** Another command that scripts get under this name. */
  readonly inScripts?: Command;
  /** Whether this call writes without a look at its keys, so that plain writes do. */
  readonly isBlind?: (words: readonly Buffer[]) => boolean;
  /** Deletes its keys. `plainly` needs no agreement, so its count may be off where others write at the same time. */
  readonly deletes?: 'exactly' | 'plainly';
  /**
   * A call on keys of no common group is a call for each key. Its answer is the sum of theirs, their lists in one, or
   * that all have succeeded.
   */
  readonly byKey?: 'sum' | 'list' | 'all';
  /**
   * A call with this many words is a plain read or write of `words[1]`, which goes from the connection straight to the
   * store.
   */
  readonly plainWords?: number;
  /**
   * Calls on one key may start while earlier ones of their connection are under way: the calls that wait then
   * follow together, in their order.
   */
  readonly followsTogether?: boolean;
  /**
   * `followsTogether` for calls that may touch any key of a group: whether calls on one group follow
   * together. Nothing else runs beside them on their connection.
   */
  readonly followsInGroup?: (words: readonly Buffer[]) => boolean;
  /**
   * Another command that handles this call, for example because the call writes although its command only
   * reads. Undefined for an ordinary call.
   */
  readonly otherFor?: (words: readonly Buffer[]) => Command | undefined;
  /** Whether this call must run alone on its connection, although it has only one key. By default so for most commands that take several. */
  readonly isAlone?: (words: readonly Buffer[]) => boolean;
  /** Whether this call writes the same whatever its keys hold, so that it may as well run twice. */
  readonly isRepeatable?: (words: readonly Buffer[]) => boolean;
  /** Whether this call changes nothing, although its command may. */
  readonly isReading?: (words: readonly Buffer[]) => boolean;
  /** Changes no more than the expiry of its key. */
  readonly keepsValue?: boolean;
  /**
   * Whether this call can wake a blocked client, which may then read anything that was written before it. Such a call
   * waits for the earlier writes of its connection. By default so for scripts, and for commands that add to a list, a
   * sorted set or a stream.
   */
  readonly mayWake?: boolean | ((words: readonly Buffer[]) => boolean);
  /** Waits for earlier requests of its connection, but later ones don't wait for its answer. */
  readonly isSentAhead?: boolean;
  /** Whether this call changes what all nodes share, although it names no key. */
  readonly changesShared?: (words: readonly Buffer[]) => boolean;
  /** The command, or these subcommands, are about the client's connection, so they can't come by HTTP. */
  readonly needsConnection?: true | readonly string[];
  /** Tells an operator why a call may be slow, and what is quicker. */
  readonly effort?: string;
  /** Changes the subscriptions of its connection. */
  readonly isSubscribing?: boolean;
  /** Whether the command runs between `MULTI` and `EXEC`, where all others are refused. */
  readonly runsInTransaction?: boolean;
}

/** The keys of a call, in their order. */
export function keysOf({ keys }: Pick<Command, 'keys'>, words: readonly Buffer[]): readonly Buffer[] {
  if (keys === undefined) return [];
  if (keys.among !== undefined) return keys.among(words);
  let last = keys.last < 0 ? words.length + keys.last : keys.last;
  if (keys.countedAt !== undefined) {
    const count = Number(words[keys.countedAt]?.toString('latin1'));
    last = keys.first + count * keys.step - 1;
  }
  const all = words.slice(keys.first, last + 1);
  return keys.step === 1 ? all : all.filter((_, index) => index % keys.step === 0);
}

/** The permission for a call, by its first argument if that matters. Undefined if its command names neither one nor a key. */
export function permissionOf(
  { permissions, keys, flags }: Command,
  argument?: Buffer,
): Permission | undefined {
  const own =
    permissions.size > 1
      ? permissions.get(argument?.toString('latin1', 0, 64).toLowerCase() ?? '')
      : undefined;
  const ofKeys = flags.includes('write') ? 'write' : flags.includes('readonly') ? 'read' : undefined;
  return own ?? permissions.get('') ?? (keys && ofKeys);
}
