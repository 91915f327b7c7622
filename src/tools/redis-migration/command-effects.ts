/**
 * Determines the keys that a replicated command changes, or whether it changes the function libraries. The key positions come from the
 * source server (`COMMAND`), so this also works for commands that mini-dynamo does not implement. A command that names no keys may have
 * changed any, as Redis 8's `SFLUSH` does, unless it is known to change none.
 */

import { databaseCount } from '../../redis/command/database.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { findChangedElements, type ChangedElements } from './changed-elements.ts';
import type { DatabaseClients } from './database-clients.ts';
import type { RedisReply } from './resp.ts';
import type { KeyScope } from './key-scope.ts';
import { formatKey, type RedisKey } from './store-keys.ts';

interface KeyPositions {
  readonly first: number;
  readonly last: number;
  readonly step: number;
  /** Whether the key positions depend on the arguments (`movablekeys`). */
  readonly isMovable: boolean;
}

/** Commands that change no keys, even if `COMMAND` reports key positions for them. */
const keylessCommands = new Set([
  '',
  'select',
  'publish',
  'spublish',
  'ping',
  'replconf',
  'multi',
  'exec',
  'script',
]);
const anyKeyEffect = { databases: Array.from({ length: databaseCount }, (_, index) => index) };

export type CommandEffect =
  | {
      readonly keys: readonly RedisKey[];
      /** The changed elements of a single-key command; undefined if the whole key may have changed. */
      readonly elements?: ChangedElements | undefined;
    }
  /** Any key in these databases may have changed. */
  | { readonly databases: readonly number[]; readonly isSwap?: boolean }
  | 'libraries';

/** The names of a key or database inside the scope, and of one outside it. */
interface Crossing {
  readonly inside: string;
  readonly outside: string;
}

/** A command, script or transaction has used keys both inside and outside the scope, so the application does not keep to the scope. */
export class ScopeCrossedError extends CommandFailure {
  /** `command` is the first one of a transaction, as which Redis also replicates a script. */
  constructor(command: string, { inside, outside }: Crossing) {
    const name = command === 'multi' ? 'a script or transaction' : command.toUpperCase();
    super(
      `The server ran ${name} on ${inside}, which is in the scope, and on ${outside}, which is not.\n` +
        'Such a command cannot work once only the scope has moved. Widen the scope, or add --skip to go on with the keys in the scope.',
    );
  }
}

/** Restricts a command's effect to the scope, and renumbers its databases. */
export function restrictToScope(effect: CommandEffect, scope: KeyScope): CommandEffect {
  if (scope.isWhole) return effect;
  if (effect === 'libraries') return { keys: [] };
  if ('keys' in effect)
    return { ...effect, keys: effect.keys.flatMap((key) => scope.toClusterKey(key) ?? []) };
  const databases = effect.databases.flatMap((database) => scope.toClusterDatabase(database) ?? []);
  return databases.length === 0 ? { keys: [] } : { databases };
}

/** Returns undefined unless the effects, which the server applied atomically, have parts on both sides of the scope. A flush has none. */
export function findCrossing(effects: readonly CommandEffect[], scope: KeyScope): Crossing | undefined {
  if (scope.isWhole) return undefined;
  let [inside, outside]: (string | undefined)[] = [];
  for (const effect of effects) {
    if (effect === 'libraries') continue;
    if ('keys' in effect) {
      for (const key of effect.keys)
        if (scope.toClusterKey(key) === undefined) outside ??= formatKey(key);
        else inside ??= formatKey(key);
    } else if (effect.isSwap === true) {
      for (const database of effect.databases)
        if (scope.toClusterDatabase(database) === undefined) outside ??= `database ${database}`;
        else inside ??= `database ${database}`;
    }
  }
  return inside === undefined || outside === undefined ? undefined : { inside, outside };
}

/** The name of a command in lower case; empty for an empty line of the stream. */
export function parseCommandName([name]: readonly Buffer[]): string {
  return name?.toString().toLowerCase() ?? '';
}

/** Resolves effects with the server's database numbers. */
export class CommandEffectResolver {
  readonly #serverClients: DatabaseClients;
  readonly #keyPositions: ReadonlyMap<string, KeyPositions>;
  /** The currently selected database, to which the next command applies. */
  database: number;

  private constructor(
    server: DatabaseClients,
    positions: ReadonlyMap<string, KeyPositions>,
    database: number,
  ) {
    this.#serverClients = server;
    this.#keyPositions = positions;
    this.database = database;
  }

  static async create(server: DatabaseClients, database: number): Promise<CommandEffectResolver> {
    const commands = await (await server.get(0)).callForList('COMMAND');
    return new CommandEffectResolver(server, new Map(commands.flatMap(parseKeyPositions)), database);
  }

  async resolve(args: readonly Buffer[]): Promise<CommandEffect> {
    const name = parseCommandName(args);
    if (name === 'select') this.database = Number(args[1]);
    if (keylessCommands.has(name)) return { keys: [] };
    if (name === 'flushall') return anyKeyEffect;
    if (name === 'flushdb') return { databases: [this.database] };
    if (name === 'function') return 'libraries';
    if (name === 'swapdb') return { databases: [Number(args[1]), Number(args[2])], isSwap: true };
    const positions =
      this.#keyPositions.get(`${name}|${String(args[1]).toLowerCase()}`) ?? this.#keyPositions.get(name);
    if (positions === undefined) return anyKeyEffect;
    const names = positions.isMovable ? await this.#fetchKeys(args) : extractKeys(positions, args);
    if (names.length === 0) return anyKeyEffect;
    const keys = names.map((key) => ({ database: this.database, key }));
    // `MOVE` and `COPY` can write to another database. The search for the `DB` option of `COPY` skips the two key arguments, because a key
    // could be named "db".
    const isDbOption = (arg: Buffer, index: number): boolean => index > 2 && /^db$/i.test(String(arg));
    const targetDatabaseIndex = name === 'move' ? 2 : name === 'copy' ? args.findIndex(isDbOption) + 1 : 0;
    const targetKey = name === 'move' ? names[0] : names[1];
    if (targetDatabaseIndex > 0 && targetKey !== undefined)
      keys.push({ database: Number(args[targetDatabaseIndex]), key: targetKey });
    return { keys, elements: findChangedElements(args) };
  }

  /** Empty if the server finds no keys in the command, or cannot parse it. */
  async #fetchKeys(args: readonly Buffer[]): Promise<readonly Buffer[]> {
    const client = await this.#serverClients.get(0);
    const reply = await client.callExpecting(/^ERR /, ['COMMAND', 'GETKEYS', ...args]);
    return Array.isArray(reply) ? (reply as readonly RedisReply[]).filter((key) => Buffer.isBuffer(key)) : [];
  }
}

function extractKeys({ first, last, step }: KeyPositions, args: readonly Buffer[]): readonly Buffer[] {
  if (first === 0) return [];
  const end = last < 0 ? args.length + last : last;
  return args.slice(first, end + 1).filter((_, index) => index % step === 0);
}

/** Extracts the key positions of a command and its subcommands from one entry of the `COMMAND` reply. */
function parseKeyPositions(command: RedisReply): [string, KeyPositions][] {
  if (!Array.isArray(command)) return [];
  const [name, , flags, first, last, step, , , , subcommands] = command as readonly RedisReply[];
  const isMovable = Array.isArray(flags) && flags.includes('movablekeys');
  const positions = { first: Number(first), last: Number(last), step: Math.max(1, Number(step)), isMovable };
  return [
    [String(name).toLowerCase(), positions],
    ...(Array.isArray(subcommands) ? subcommands.flatMap(parseKeyPositions) : []),
  ];
}
