/**
 * The description of a command: its name, its arity, the positions of its keys, and its handler.
 *
 * `COMMAND`, the arity check, the ordering of pipelined commands and docs/reference/redis-commands.md are all derived from this
 * description.
 *
 * A cell (`KeyCell`) is the in-memory working copy of one key. A key group is a set of keys, such as those with one {hash tag}, that are
 * replicated and updated as one unit. Plain reads and writes use quorums, without Paxos.
 */

import type { Parts } from '../../core/parts.ts';
import type { Permission } from '../access/permission.ts';
import type { KeyCell } from './key-cell.ts';
import type { Outbox } from './pubsub/outbox.ts';
import type { Reply } from './reply.ts';
import type { Session } from './session.ts';
import type { Want } from './blocking/take-request.ts';

/** Runs a command. `words[0]` is its name as sent. Throws `CommandError` for a refusal. */
export type CommandHandler = (session: Session, words: readonly Buffer[]) => Reply | Promise<Reply>;

/**
 * Runs a command on the value of its first key. The result must depend only on the arguments. To refuse the call, it throws `CommandError`
 * before it changes the cell.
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
  /** Number of words per element. */
  readonly each: number;
  /** Position of the first element; by default the word after the key. */
  readonly from?: (words: readonly Buffer[]) => number;
  /** Validates an element by its first word. Throws `CommandError` if the command would refuse the element. */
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
  /** Finds the keys if their positions depend on other arguments. The fixed positions are 0 in that case. */
  readonly among?: (words: readonly Buffer[]) => readonly Buffer[];
}

/**
 * The context in which a keyless command runs. In a transaction or script, this is any one of its cells. Otherwise it is built from the
 * client's session.
 */
export interface Scene {
  /** Wall-clock milliseconds. */
  readonly nowMs: number;
  /** The index of the selected database. */
  readonly database: number;
  /** Collects the pub/sub messages that the command publishes. */
  readonly outbox: Outbox;
  /** Absent in a transaction or script. */
  readonly client?: Session;
}

/**
 * The kinds of handler. A command has exactly one handler, which runs on the store access path (read, plain write, Paxos update) that
 * `plan.ts` chooses.
 */
export interface Bodies {
  /** Works on the value of the command's key. A multi-key command reaches its other keys through the first cell (`KeyCell.beside`). */
  readonly onKey: KeyHandler;
  /** Describes a pop or read from whichever key has data, for commands that may block. Throws `CommandError` for invalid arguments. */
  readonly wants: (words: readonly Buffer[], keys: readonly Buffer[]) => Want;
  /** Runs a script. `cell` may be any cell of the enclosing operation; the script reaches other keys through it. */
  readonly script: (cell: KeyCell, words: readonly Buffer[]) => Parts<Reply>;
  /** Needs no key and never blocks, so it can also run in scripts. */
  readonly anywhere: (scene: Scene, words: readonly Buffer[]) => Reply;
  /** Acts on the connection, the node, or the whole keyspace. */
  readonly run: CommandHandler;
}

/** A command with the words that a client sent. */
export interface Call {
  readonly command: Command;
  readonly words: readonly Buffer[];
}

/** The properties that are parsed from a command's definition (`define-command.ts`). */
export interface CommandSpec {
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
   * Flags, `@categories` and tips that `COMMAND` reports (`command-description.ts`). Also `secret` if the arguments may contain a password,
   * and `while_listening` if a RESP2 subscriber may send the command.
   */
  readonly remarks: readonly string[];
  /** The required permissions by subcommand. The empty name covers all other calls. */
  readonly permissions: ReadonlyMap<string, Permission>;
  /** Undefined for a command without keys. */
  readonly keys: CommandKeys | undefined;
  /** Blocks until one of its keys has data, except in a transaction or script. */
  readonly isBlocking: boolean;
}

export interface Command extends CommandSpec, Partial<Bodies> {
  /** The position of the key, if every call has exactly one key. */
  readonly keyAt?: number;
  /** The keyspace event that `onKey` raises; empty for none. For a write, the default is the command's name. */
  readonly event: string;
  /** Set if the trailing arguments are elements, of which there may be thousands. */
  readonly elements?: ElementWords;
  /** Fetches data that the command needs besides its keys, before the command runs. Returns undefined if the data is already loaded. */
  readonly prepare?: (session: Session, words: readonly Buffer[]) => Promise<void> | undefined;
  /** Throws `CommandError` for an unknown subcommand, or a wrong number of arguments for the subcommand (`subcommands.ts`). */
  readonly checkSubcommand?: (words: readonly Buffer[]) => void;
  /** The variant of this command that scripts call. */
  readonly inScripts?: Command;
  /** Whether this call is a blind write: it does not read its keys, so plain writes are enough. */
  readonly isBlind?: (words: readonly Buffer[]) => boolean;
  /** Set if the command deletes its keys. `plainly` needs no consensus, so the returned count may be wrong under concurrent writes. */
  readonly deletes?: 'exactly' | 'plainly';
  /**
   * If the keys share no key group, the call is split by key. The replies are then summed (`sum`), concatenated (`list`), or reduced to one
   * `OK` (`all`).
   */
  readonly byKey?: 'sum' | 'list' | 'all';
  /** A call with this many words is a plain read or write of `words[1]`, which the connection passes straight to the store. */
  readonly plainWords?: number;
  /** Pipelined calls on one key may start while earlier calls are in flight. The queued calls then run as one batch, in order. */
  readonly followsTogether?: boolean;
  /**
   * The counterpart of `followsTogether` for calls that may touch any key of a key group, such as scripts. Returns whether this call may be
   * batched with other calls on the same group. No other command of their connection runs concurrently with them.
   */
  readonly followsInGroup?: (words: readonly Buffer[]) => boolean;
  /**
   * A variant of the command that handles this call, for example because an option makes a read-only command write. Undefined for an
   * ordinary call.
   */
  readonly otherFor?: (words: readonly Buffer[]) => Command | undefined;
  /**
   * Whether this call must not overlap with other pipelined calls of its connection, even if it has only one key. True by default for most
   * multi-key commands.
   */
  readonly isAlone?: (words: readonly Buffer[]) => boolean;
  /** Whether this call writes the same result whatever its keys hold, so that running it twice is harmless. */
  readonly isRepeatable?: (words: readonly Buffer[]) => boolean;
  /** Whether this call is read-only, although the command can write. */
  readonly isReading?: (words: readonly Buffer[]) => boolean;
  /** Changes only the expiry of its key. */
  readonly keepsValue?: boolean;
  /**
   * Whether this call can wake a blocked client, which may then read anything that was written before the call. Such a call waits for the
   * earlier writes of its connection. True by default for scripts, and for commands that add to a list, a sorted set or a stream.
   */
  readonly mayWake?: boolean | ((words: readonly Buffer[]) => boolean);
  /** The call waits for earlier requests of its connection, but later requests don't wait for its reply. */
  readonly isSentAhead?: boolean;
  /** Whether this call changes cluster-wide state, although it names no key. */
  readonly changesShared?: (words: readonly Buffer[]) => boolean;
  /** The command, or the listed subcommands, act on the client's connection, so they are not available over HTTP. */
  readonly needsConnection?: true | readonly string[];
  /** Advice for an operator: why a call may be slow, and what is faster. */
  readonly effort?: string;
  /** Changes the subscriptions of its connection. */
  readonly isSubscribing?: boolean;
  /** Whether the command runs immediately between `MULTI` and `EXEC`, instead of being queued. */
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

/** The permission that a call needs. `argument` selects the subcommand. Undefined if the command declares no permission and has no key. */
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
