/**
 * A client of the replication stream of a Redis or Valkey server. The server replies to `PSYNC` in one of two ways. In a full resync, it
 * sends a snapshot and then every later command. In a partial resync, it sends only the commands after the replica's last position. A
 * position is a byte offset in the replication stream.
 *
 * See https://redis.io/docs/latest/operate/oss_and_stack/management/replication/
 */

import { CommandFailure } from '../../program/command-failure.ts';
import { RedisClient, ServerBusyError, type RedisServer } from './redis-client.ts';
import { readCommand, readLine } from './resp.ts';
import { findShard, type Shard } from './cluster-shard.ts';
import { parseCommandName } from './command-effects.ts';
import { parseInfo, type ServerState } from './server-state.ts';

export interface ReplicationPosition {
  /** The replication id. After a failover, the promoted replica still accepts it. */
  readonly id: string;
  readonly offset: number;
}

/**
 * The version that this client reports to the server, set to the highest possible value. Valkey refuses to send a snapshot to a replica
 * whose version is too old for the data types in it. Unsupported values are detected later, when the snapshot is parsed.
 */
const advertisedVersion = '255.255.255';
const ackIntervalMs = 1_000;
/** The length of the EOF marker that follows a snapshot whose size is not known in advance (diskless sync). */
export const eofMarkerBytes = 40;
/** Transient errors: the server is loading its data, has lost its own master, or can't fork. A retry may succeed. */
const transientErrorPattern = /^-(?:LOADING|NOMASTERLINK|MASTERDOWN|BUSY|TRYAGAIN)\b|BGSAVE|failing over/;

export class ReplicationClient implements Disposable {
  readonly id: string;
  /** Whether this is a partial resync from the replica's last position. Otherwise the snapshot comes first. */
  readonly isPartialResync: boolean;
  /** The state of the server just before `PSYNC`. */
  readonly state: ServerState & { readonly shard: Shard | undefined };
  readonly #client: RedisClient;
  readonly #startOffset: number;
  /** The number of bytes that had been read from this connection when the stream was at the replication offset `#startOffset`. */
  #bytesAtStart = 0;
  #ackTimer: NodeJS.Timeout | undefined;

  private constructor(
    client: RedisClient,
    { id, offset }: ReplicationPosition,
    { isPartialResync, state }: Pick<ReplicationClient, 'isPartialResync' | 'state'>,
  ) {
    [this.#client, this.id, this.#startOffset] = [client, id, offset];
    [this.isPartialResync, this.state] = [isPartialResync, state];
    if (isPartialResync) this.#startAcknowledging();
  }

  /**
   * Connects and sends `PSYNC`. Throws `ConnectionLostError`, or `CommandFailure` if the server refuses replication. Aborting the signal closes
   * the connection.
   */
  static async open(
    server: RedisServer,
    from: ReplicationPosition | undefined,
    signal: AbortSignal,
  ): Promise<ReplicationClient> {
    const client = await RedisClient.connect(server);
    client.closeOnAbort(signal);
    try {
      const info = String(await client.callOrThrow('INFO'));
      const state = { ...parseInfo(info), shard: await findShard(client, info) };
      // Ignore the reply: Redis rejects the `version` option, but only after it has applied the other options.
      await client.call('REPLCONF', 'capa', 'eof', 'capa', 'psync2', 'version', advertisedVersion);
      client.send('PSYNC', from?.id ?? '?', String(from === undefined ? -1 : from.offset + 1));
      const [kind, id = from?.id ?? '', offset] = (await readReplyLine(client)).split(' ');
      if (kind === '+FULLRESYNC')
        return new ReplicationClient(
          client,
          { id, offset: Number(offset) },
          { isPartialResync: false, state },
        );
      if (kind === '+CONTINUE' && from !== undefined)
        return new ReplicationClient(client, { id, offset: from.offset }, { isPartialResync: true, state });
      throw new CommandFailure('The server sent an unexpected reply to PSYNC, so replication cannot start.');
    } catch (error) {
      client[Symbol.dispose]();
      throw error;
    }
  }

  get position(): ReplicationPosition {
    return { id: this.id, offset: this.#startOffset + this.#client.input.position - this.#bytesAtStart };
  }

  /**
   * Starts receiving the snapshot, which must be read completely before `nextTransaction` is called. `bytes` is undefined if the size is not known in
   * advance.
   */
  async receiveSnapshot(): Promise<{
    readonly bytes: number | undefined;
    readonly chunks: AsyncIterable<Buffer>;
  }> {
    const head = await readReplyLine(this.#client);
    if (/^\$\d+$/.test(head)) {
      const bytes = Number(head.slice(1));
      return { bytes, chunks: this.#streamThenAcknowledge(this.#client.input.take(bytes)) };
    }
    if (!head.startsWith('$EOF:'))
      throw new CommandFailure('The server sent something other than a snapshot.');
    return {
      bytes: undefined,
      chunks: this.#streamThenAcknowledge(readUntilMarker(this.#client, Buffer.from(head.slice(5)))),
    };
  }

  /** Reads the next command, or all commands from `MULTI` to `EXEC`. Throws `ConnectionLostError` if the connection fails. */
  async nextTransaction(): Promise<readonly (readonly Buffer[])[]> {
    const commands: (readonly Buffer[])[] = [];
    let isOpen = false;
    do {
      const args = await this.#client.input.read(readCommand);
      const name = parseCommandName(args);
      if (name === 'replconf') this.#acknowledge();
      if (name === 'multi' || name === 'exec') isOpen = name === 'multi';
      commands.push(args);
    } while (isOpen);
    return commands;
  }

  [Symbol.dispose](): void {
    clearInterval(this.#ackTimer);
    this.#client[Symbol.dispose]();
  }

  async *#streamThenAcknowledge(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    yield* chunks;
    this.#startAcknowledging();
  }

  #startAcknowledging(): void {
    this.#bytesAtStart = this.#client.input.position;
    this.#acknowledge();
    this.#ackTimer = setInterval(() => this.#acknowledge(), ackIntervalMs);
  }

  /** Acknowledges the current offset. A server disconnects replicas that send no acknowledgements. */
  #acknowledge(): void {
    this.#client.send('REPLCONF', 'ACK', String(this.position.offset));
  }
}

/** The next non-empty line. Empty lines are keepalives while the server prepares its reply. */
async function readReplyLine(client: RedisClient): Promise<string> {
  for (;;) {
    const line = await client.input.read(readLine);
    if (transientErrorPattern.test(line))
      throw new ServerBusyError(`The server is not ready for replication: ${line.slice(1)}.`);
    if (line.startsWith('-'))
      throw new CommandFailure(
        `The server refuses replication: ${line.slice(1)}\nTo copy its keys without replication, pass an RDB snapshot to "mini-dynamo import".`,
      );
    if (line !== '') return line;
  }
}

/** Yields the bytes before the EOF marker. The server sends nothing after the marker until the replica sends an acknowledgement. */
async function* readUntilMarker(client: RedisClient, marker: Buffer): AsyncGenerator<Buffer> {
  let tail: Buffer = Buffer.alloc(0);
  for (;;) {
    const chunk = await client.input.read((reader) => {
      if (reader.isAtEnd) reader.take(1);
      return reader.take(reader.bytes.length - reader.offset);
    });
    tail = Buffer.concat([tail, chunk]);
    yield tail.subarray(0, -eofMarkerBytes);
    tail = tail.subarray(-eofMarkerBytes);
    if (tail.equals(marker)) return;
  }
}
