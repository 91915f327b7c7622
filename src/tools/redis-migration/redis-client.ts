/**
 * A connection to a server that speaks the Redis protocol. Commands are pipelined, and replies arrive in order.
 *
 * `PSYNC` needs the raw socket, so `@redis/client` would be a second client.
 */

import type { Socket } from 'node:net';
import { addAbortSignal } from 'node:stream';
import type { ConnectionOptions, PeerCertificate } from 'node:tls';

import { errorMessageOf } from '../../core/errors.ts';
import { escapeControls } from '../../core/text/quote-text.ts';
import { formatAddress, type Address } from '../../program/address.ts';
import { loadTlsOptions } from '../../program/api-client/node-client.ts';
import { describeConnectionError, plaintextAdvice } from '../../program/api-client/tls-advice.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import { shellQuote } from '../../program/command-line.ts';
import { IncrementalReader } from './incremental-reader.ts';
import { encodeCommand, RedisError, readReply, type RedisReply, type Arg } from './resp.ts';

interface Login {
  /** The user name. It is optional, because servers before Redis 6 authenticate with only a password. */
  readonly name?: string | undefined;
  readonly password: string;
}

export interface RedisServer {
  readonly address: Address;
  readonly login?: Login | undefined;
  /** Whether this is the source of `follow`, to which `--tls-name` applies, rather than a node. */
  readonly isSource?: boolean;
}

/** A server that sends nothing for this long is considered dead. A Redis master pings its replicas every ten seconds. */
const idleTimeoutMs = 60_000;
/** A Redis server without TLS takes a handshake for the start of a command, and never answers it. */
const handshakeTimeoutMs = 15_000;

/** The connection failed or was lost. Commands that got no reply may still have been executed. */
export class ConnectionLostError extends CommandFailure {}

/** The server is temporarily unavailable; a retry may succeed. */
export class ServerBusyError extends ConnectionLostError {}

/**
 * A hash slot of a Redis Cluster is migrating, or has migrated. Each shard's stream has only a part of the changes of such a slot, and two
 * followers would write its keys in no defined order. So this error is never retried.
 */
export class SlotMigrationError extends CommandFailure {
  constructor(evidence: string) {
    super(
      `The Redis Cluster is being resharded: ${evidence}.\n` +
        'Once that has ended, run follow again for every master. It may need --accept-loss, to replace the copies of keys that have moved.',
    );
  }
}

/** Matches the errors by which a server says that it lacks a command, or does not let this user run it. */
export const unavailableCommandPattern = /^(?:NOPERM|ERR unknown (?:sub)?command)\b/i;
const transientErrorPattern = /^(?:LOADING|MASTERDOWN|CLUSTERDOWN|BUSY|TRYAGAIN|NOT_READY|NOQUORUM)\b/;

type RedisValue = Exclude<RedisReply, RedisError>;

export class RedisClient implements Disposable {
  /** The raw incoming bytes, for reading a replication stream. Read them only while no command is waiting for a reply. */
  readonly input: IncrementalReader;
  readonly #socket: Socket;
  readonly #serverName: string;
  readonly #pendingReplies: { resolve: (reply: RedisReply) => void; reject: (error: unknown) => void }[] = [];
  #isReading = false;

  private constructor(socket: Socket, name: string) {
    this.#socket = socket;
    this.#serverName = name;
    // Close the connection when it is idle.
    socket.setNoDelay(true).setTimeout(idleTimeoutMs, () => socket.destroy());
    // Ignore the event: the error is thrown when `input` is read.
    socket.on('error', () => undefined);
    this.input = new IncrementalReader(this.#readChunks(), { isLive: true });
  }

  /** Connects and authenticates. Throws `ConnectionLostError`, or `UsageFailure` if the credentials are rejected. */
  static async connect(server: RedisServer): Promise<RedisClient> {
    const { address, login } = server;
    const name = formatAddress(address);
    const client = new RedisClient(await connectSocket(server, name), name);
    if (login === undefined) return client;
    const { name: user, password } = login;
    try {
      await client.callOrThrow('AUTH', ...(user === undefined || user === '' ? [] : [user]), password);
      return client;
    } catch (error) {
      client[Symbol.dispose]();
      throw error;
    }
  }

  /** Closes the connection when the signal is aborted. */
  closeOnAbort(signal: AbortSignal): void {
    addAbortSignal(signal, this.#socket);
  }

  get isClosed(): boolean {
    return this.#socket.destroyed;
  }

  /** Sends a command without waiting for a reply. */
  send(...args: readonly Arg[]): void {
    this.#socket.write(encodeCommand(args));
  }

  /** Sends a command and returns its reply. An error reply is returned, not thrown. Throws `ConnectionLostError` if the connection fails. */
  call(...args: readonly Arg[]): Promise<RedisReply> {
    return this.callWith(args);
  }

  /** Like `call`, for a command that may have more arguments than fit on the stack. */
  async callWith(args: readonly Arg[]): Promise<RedisReply> {
    // The commands of one tick share a system call.
    this.#socket.cork();
    process.nextTick(() => this.#socket.uncork());
    this.#socket.write(encodeCommand(args));
    const reply = new Promise<RedisReply>((resolve, reject) =>
      this.#pendingReplies.push({ resolve, reject }),
    );
    if (!this.#isReading) void this.#readReplies();
    return await reply;
  }

  /** Like `call`, but throws on an error reply (`#interpret`). */
  async callOrThrow(...args: readonly Arg[]): Promise<RedisValue> {
    return this.#interpret(args, await this.callWith(args));
  }

  /** Like `callOrThrow`, but returns an error that matches `expected`. The caller must know what each such error means. */
  async callExpecting(expected: RegExp, args: readonly Arg[]): Promise<RedisReply> {
    const reply = await this.callWith(args);
    return reply instanceof RedisError && expected.test(reply.message) ? reply : this.#interpret(args, reply);
  }

  /** Like `callOrThrow`, for a command that replies with an array. Throws `CommandFailure` on any other reply. */
  async callForList(...args: readonly Arg[]): Promise<readonly RedisReply[]> {
    const reply = await this.callOrThrow(...args);
    if (Array.isArray(reply)) return reply as readonly RedisReply[];
    throw new CommandFailure(`${this.#serverName} sent an unexpected reply to ${String(args[0])}.`);
  }

  [Symbol.dispose](): void {
    this.#socket.destroy();
  }

  /**
   * Decides what a reply means. An error says nothing about the data, so it never becomes a value: this throws `ServerBusyError` if a retry
   * may succeed, `SlotMigrationError` for a redirect, and `UsageFailure` for any other error.
   */
  #interpret([name]: readonly Arg[], reply: RedisReply): RedisValue {
    if (!(reply instanceof RedisError)) return reply;
    // A server that lacks `AUTH` quotes the command's arguments.
    const reason = name === 'AUTH' ? reply.message.replace(/, with args .*/s, '') : reply.message;
    const text = `${this.#serverName} rejected ${String(name)}: ${reason}`;
    if (/^(?:MOVED|ASK)\b/.test(reason)) throw new SlotMigrationError(text);
    throw transientErrorPattern.test(reason) ? new ServerBusyError(text) : new UsageFailure(text);
  }

  async #readReplies(): Promise<void> {
    this.#isReading = true;
    try {
      for (let next = this.#pendingReplies[0]; next !== undefined; next = this.#pendingReplies[0]) {
        const reply = await this.input.read(readReply);
        this.#pendingReplies.shift();
        next.resolve(reply);
      }
    } catch (error) {
      this.#socket.destroy();
      const isProtocolError = error instanceof RangeError;
      const reason = isProtocolError
        ? new CommandFailure(`${this.#serverName} does not speak the Redis protocol.`)
        : error;
      for (const { reject } of this.#pendingReplies.splice(0)) reject(reason);
    } finally {
      this.#isReading = false;
    }
  }

  async *#readChunks(): AsyncGenerator<Buffer> {
    const socket = this.#socket;
    const chunks: AsyncIterator<Buffer> = socket[Symbol.asyncIterator]();
    try {
      for (;;) {
        // The socket's idle timeout is not enough, since every write resets it, including a replica's acknowledgements.
        const timer = setTimeout(
          () => socket.destroy(new Error('timed out waiting for data.')),
          idleTimeoutMs,
        );
        const next = await chunks.next().finally(() => clearTimeout(timer));
        if (next.done === true) break;
        yield next.value;
      }
    } catch (error) {
      throw new ConnectionLostError(
        `${this.#serverName}: ${errorMessageOf(error).trim()}${this.#adviseOnTls()}`,
        { cause: error },
      );
    }
    throw new ConnectionLostError(`${this.#serverName} has closed the connection.${this.#adviseOnTls()}`);
  }

  /** Redis disconnects a client that lacks TLS or a certificate before its first reply, and gives no reason. */
  #adviseOnTls(): string {
    if (this.#socket.bytesRead > 0) return '';
    return 'encrypted' in this.#socket
      ? '\nIf this is a Redis server that requires a client certificate, pass --cert and --key.'
      : `\nIf the server requires TLS, use rediss://${this.#serverName}.`;
  }
}

function connectSocket(server: RedisServer, name: string): Promise<Socket> {
  const { address, isSource = false } = server;
  const { host, port, tls } = address;
  return new Promise((resolve, reject) => {
    // Loaded lazily, because a static `import` would load more built-in modules than needed (see `node-client.ts`).
    const { connect, isIP } = process.getBuiltinModule('node:net');
    // SNI allows only host names, not IP addresses (RFC 6066, §3).
    const sni = isIP(host) === 0 ? { servername: host } : {};
    const socket =
      tls === undefined
        ? connect({ host, port })
        : process
            .getBuiltinModule('node:tls')
            .connect({ host, port, ...sni, ...loadServerTlsOptions(server) });
    const fail = (error: Error): void =>
      reject(
        new ConnectionLostError(
          `${name} cannot be reached: ${describeConnectionError(error, address)}${isSource ? suggestTlsName(error) : ''}`,
          {
            cause: error,
          },
        ),
      );
    const giveUp = (): void =>
      void socket.destroy(new Error(`the TLS handshake got no answer. ${plaintextAdvice}`));
    socket.once('connect', () => socket.setTimeout(handshakeTimeoutMs, giveUp));
    socket.once('error', fail).once(tls === undefined ? 'connect' : 'secureConnect', () => {
      socket.off('error', fail).off('timeout', giveUp);
      resolve(socket);
    });
  });
}

/** `--tls-name` may be any common name. Node's own check never matches one that is an IP address, or has a space. */
function loadServerTlsOptions({ address, isSource = false }: RedisServer): ConnectionOptions {
  const options = loadTlsOptions(address);
  const { checkServerIdentity } = options;
  if (!isSource || checkServerIdentity === undefined) return options;
  return {
    ...options,
    checkServerIdentity: (host, certificate) =>
      getCommonName(certificate) === address.tls?.name ? undefined : checkServerIdentity(host, certificate),
  };
}

/** Continues the advice for a trusted certificate with another name, which is the only error that carries `cert`. */
function suggestTlsName({ cert = {} }: Error & { readonly cert?: Partial<PeerCertificate> }): string {
  const name = /(?:DNS|IP Address):([^,]+)/.exec(cert.subjectaltname ?? '')?.[1] ?? getCommonName(cert);
  return name === undefined
    ? ''
    : `, or, if this is the right server, pass --tls-name ${shellQuote(escapeControls(name))}`;
}

function getCommonName({ subject }: Partial<PeerCertificate>): string | undefined {
  return subject?.CN?.toString();
}
