/**
 * Determines the keys that a replicated command changes, or whether it changes the function libraries. The key positions come from the
 * source server (`COMMAND`), so this also works for commands that mini-dynamo does not implement.
 */

import { databaseCount } from '../../frontends/redis/databases/database.ts';
import { elementsIn, type ChangedElements } from './changed-elements.ts';
import type { DatabaseClients } from './database-clients.ts';
import { RedisError, type RedisReply } from './resp.ts';
import type { RedisKey } from './store-keys.ts';

interface Places {
  readonly first: number;
  readonly last: number;
  readonly step: number;
  /** Whether the key positions depend on the arguments (`movablekeys`). */
  readonly isMovable: boolean;
}

/** Commands that change no keys, even if `COMMAND` reports key positions for them. */
const keyless = new Set(['publish', 'spublish', 'ping', 'replconf', 'multi', 'exec', 'script']);

export type Changed =
  | {
      readonly keys: readonly RedisKey[];
      /** The changed elements of a single-key command; undefined if the whole key may have changed. */
      readonly elements?: ChangedElements | undefined;
    }
  /** Any key in these databases may have changed. */
  | { readonly databases: readonly number[] }
  | 'libraries';

export class ChangedKeys {
  readonly #server: DatabaseClients;
  readonly #places: ReadonlyMap<string, Places>;
  /** The currently selected database, to which the next command applies. */
  database: number;

  private constructor(server: DatabaseClients, places: ReadonlyMap<string, Places>, database: number) {
    this.#server = server;
    this.#places = places;
    this.database = database;
  }

  static async of(server: DatabaseClients, database: number): Promise<ChangedKeys> {
    const commands = await (await server.in(0)).ask('COMMAND');
    return new ChangedKeys(
      server,
      new Map(Array.isArray(commands) ? commands.flatMap(placesOf) : []),
      database,
    );
  }

  async by(words: readonly Buffer[]): Promise<Changed> {
    const name = String(words[0]).toLowerCase();
    if (name === 'select') this.database = Number(words[1]);
    if (name === 'flushall') return { databases: Array.from({ length: databaseCount }, (_, index) => index) };
    if (name === 'flushdb') return { databases: [this.database] };
    if (name === 'function') return 'libraries';
    if (name === 'swapdb') return { databases: [Number(words[1]), Number(words[2])] };
    const places = this.#places.get(`${name}|${String(words[1]).toLowerCase()}`) ?? this.#places.get(name);
    if (places === undefined || keyless.has(name)) return { keys: [] };
    const names = places.isMovable ? await this.#ask(words) : namesAt(places, words);
    const keys = names.map((key) => ({ database: this.database, key }));
    // `MOVE` and `COPY` can write to another database. The search for the `DB` option of `COPY` skips the two key arguments, because a key
    // could be named "db".
    const isOption = (word: Buffer, index: number): boolean => index > 2 && /^db$/i.test(String(word));
    const other = name === 'move' ? 2 : name === 'copy' ? words.findIndex(isOption) + 1 : 0;
    const there = name === 'move' ? names[0] : names[1];
    if (other > 0 && there !== undefined) keys.push({ database: Number(words[other]), key: there });
    return { keys, elements: elementsIn(words) };
  }

  async #ask(words: readonly Buffer[]): Promise<readonly Buffer[]> {
    const reply = await (await this.#server.in(0)).call('COMMAND', 'GETKEYS', ...words);
    // This invocation has no keys, for example a script that declares none.
    if (reply instanceof RedisError || !Array.isArray(reply)) return [];
    return (reply as readonly RedisReply[]).filter((key) => Buffer.isBuffer(key));
  }
}

function namesAt({ first, last, step }: Places, words: readonly Buffer[]): readonly Buffer[] {
  if (first === 0) return [];
  const end = last < 0 ? words.length + last : last;
  return words.slice(first, end + 1).filter((_, index) => index % step === 0);
}

/** Extracts the key positions of a command and its subcommands from one entry of the `COMMAND` reply. */
function placesOf(command: RedisReply): [string, Places][] {
  if (!Array.isArray(command)) return [];
  const [name, , flags, first, last, step, , , , subcommands] = command as readonly RedisReply[];
  const isMovable = Array.isArray(flags) && flags.includes('movablekeys');
  const places = { first: Number(first), last: Number(last), step: Math.max(1, Number(step)), isMovable };
  return [
    [String(name).toLowerCase(), places],
    ...(Array.isArray(subcommands) ? subcommands.flatMap(placesOf) : []),
  ];
}
