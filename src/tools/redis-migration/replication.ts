/**
 * A client of the replication stream of a Redis or Valkey server. The server replies to `PSYNC` in one of two ways. In a full resync, it
 * sends a snapshot and then every later command. In a partial resync, it sends only the commands after the replica's last position. A
 * position (`Place`) is a byte offset in the replication stream.
 *
 * See https://redis.io/docs/latest/operate/oss_and_stack/management/replication/
 */

import { CommandFailure } from '../../program/command-failure.ts';
import { RedisClient, ServerBusy, type RedisServer } from './redis-client.ts';
import { commandIn, lineIn } from './resp.ts';
import { stateIn, type ServerState } from './server-state.ts';

export interface Place {
  /** The replication id. After a failover, the promoted replica still accepts it. */
  readonly id: string;
  readonly offset: number;
}

export interface Change {
  readonly words: readonly Buffer[];
  /** The position after the command. */
  readonly place: Place;
}

/**
 * The version that this client reports to the server, set to the highest possible value. Valkey refuses to send a snapshot to a replica
 * whose version is too old for the data types in it. Unsupported values are detected later, when the snapshot is parsed.
 */
const latestVersion = '255.255.255';
const acknowledgeEveryMs = 1_000;
/** The length of the EOF marker that follows a snapshot whose size is not known in advance (diskless sync). */
export const endMarkBytes = 40;
/** Transient errors: the server is loading its data, has lost its own master, or can't fork. A retry may succeed. */
const passing = /^-(?:LOADING|NOMASTERLINK|MASTERDOWN|BUSY|TRYAGAIN)\b|BGSAVE|failing over/;

export class Replication implements Disposable {
  readonly id: string;
  /** Whether this is a partial resync from the replica's last position. Otherwise the snapshot comes first. */
  readonly isContinued: boolean;
  /** The state of the server just before `PSYNC`. */
  readonly state: ServerState;
  readonly #client: RedisClient;
  readonly #offset: number;
  /** The number of bytes that had been read from this connection when the stream was at the replication offset `#offset`. */
  #position = 0;
  #timer: NodeJS.Timeout | undefined;

  private constructor(
    client: RedisClient,
    { id, offset }: Place,
    { isContinued, state }: Pick<Replication, 'isContinued' | 'state'>,
  ) {
    [this.#client, this.id, this.#offset] = [client, id, offset];
    [this.isContinued, this.state] = [isContinued, state];
    if (isContinued) this.#begin();
  }

  /**
   * Connects and sends `PSYNC`. Throws `ConnectionLost`, or `CommandFailure` if the server refuses replication. Aborting the signal closes
   * the connection.
   */
  static async open(server: RedisServer, from: Place | undefined, signal: AbortSignal): Promise<Replication> {
    const client = await RedisClient.connect(server);
    client.endWith(signal);
    try {
      const state = stateIn(String(await client.ask('INFO')));
      // Ignore the reply: Redis rejects the `version` option, but only after it has applied the other options.
      await client.call('REPLCONF', 'capa', 'eof', 'capa', 'psync2', 'version', latestVersion);
      client.send('PSYNC', from?.id ?? '?', String(from === undefined ? -1 : from.offset + 1));
      const [kind, id = from?.id ?? '', offset] = (await answerOf(client)).split(' ');
      if (kind === '+FULLRESYNC')
        return new Replication(client, { id, offset: Number(offset) }, { isContinued: false, state });
      if (kind === '+CONTINUE' && from !== undefined)
        return new Replication(client, { id, offset: from.offset }, { isContinued: true, state });
      throw new CommandFailure('The server sent an unexpected reply to PSYNC, so replication cannot start.');
    } catch (error) {
      client[Symbol.dispose]();
      throw error;
    }
  }

  get place(): Place {
    return { id: this.id, offset: this.#offset + this.#client.bytes.position - this.#position };
  }

  /**
   * Starts receiving the snapshot, which must be read completely before `next` is called. `bytes` is undefined if the size is not known in
   * advance.
   */
  async snapshot(): Promise<{ readonly bytes: number | undefined; readonly chunks: AsyncIterable<Buffer> }> {
    const head = await answerOf(this.#client);
    if (/^\$\d+$/.test(head)) {
      const bytes = Number(head.slice(1));
      return { bytes, chunks: this.#before(this.#client.bytes.take(bytes)) };
    }
    if (!head.startsWith('$EOF:'))
      throw new CommandFailure('The server sent something other than a snapshot.');
    return { bytes: undefined, chunks: this.#before(untilMark(this.#client, Buffer.from(head.slice(5)))) };
  }

  /** Reads the next command. Throws `ConnectionLost` if the connection fails. */
  async next(): Promise<Change> {
    const words = await this.#client.bytes.read(commandIn);
    if (String(words[0]).toLowerCase() === 'replconf') this.#acknowledge();
    return { words, place: this.place };
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    this.#client[Symbol.dispose]();
  }

  async *#before(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    yield* chunks;
    this.#begin();
  }

  #begin(): void {
    this.#position = this.#client.bytes.position;
    this.#acknowledge();
    this.#timer = setInterval(() => this.#acknowledge(), acknowledgeEveryMs);
  }

  /** Acknowledges the current offset. A server disconnects replicas that send no acknowledgements. */
  #acknowledge(): void {
    this.#client.send('REPLCONF', 'ACK', String(this.place.offset));
  }
}

/** The next non-empty line. Empty lines are keepalives while the server prepares its reply. */
async function answerOf(client: RedisClient): Promise<string> {
  for (;;) {
    const line = await client.bytes.read(lineIn);
    if (passing.test(line))
      throw new ServerBusy(`The server is not ready for replication: ${line.slice(1)}.`);
    if (line.startsWith('-')) throw new CommandFailure(`The server refuses replication: ${line.slice(1)}`);
    if (line !== '') return line;
  }
}

/** Yields the bytes before the EOF marker. The server sends nothing after the marker until the replica sends an acknowledgement. */
async function* untilMark(client: RedisClient, mark: Buffer): AsyncGenerator<Buffer> {
  let held: Buffer = Buffer.alloc(0);
  for (;;) {
    const chunk = await client.bytes.read((reader) => {
      if (reader.isAtEnd) reader.take(1);
      return reader.take(reader.bytes.length - reader.offset);
    });
    held = Buffer.concat([held, chunk]);
    yield held.subarray(0, -endMarkBytes);
    held = held.subarray(-endMarkBytes);
    if (held.equals(mark)) return;
  }
}
