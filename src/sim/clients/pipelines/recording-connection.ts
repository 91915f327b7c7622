/** A connection of the pipeline workload. It wraps key commands in requests, sends them without waiting, and records their outcomes. */

import type { Scheduler } from '../../kernel/scheduler.ts';
import { classifyReply } from '../mixed-client.ts';
import { defaultTimeoutMicros } from '../sim-client.ts';
import { findErrorText, type RedisCommand, type SimRedisClient } from '../sim-redis-client.ts';
import type { KeyCommand } from './key-commands.ts';
import type { PipelinedRequest, RequestKind } from './pipeline-history.ts';

/** Runs the commands in ARGV, each preceded by its length, and returns their replies. */
const commandsScript = `local replies, at = {}, 1
while at <= #ARGV do
  local last = at + tonumber(ARGV[at])
  replies[#replies + 1] = redis.call(unpack(ARGV, at + 1, last))
  at = last + 1
end
return replies`;

const smallValueBytesMax = 48 * 1024;

const kindsByCommand: Readonly<Record<string, RequestKind>> = {
  RPUSH: 'waking write',
  PUBLISH: 'publish',
  FCALL: 'function',
};

interface Request {
  readonly kind: RequestKind;
  /** The reply to the last command is the result. */
  readonly commands: readonly RedisCommand[];
  readonly parts: readonly KeyCommand[];
  /** The result which means that the request's condition failed, if it has a condition. */
  readonly refusal?: null;
}

export class RecordingConnection {
  readonly name: string;
  readonly client: SimRedisClient;
  /** The database of the next request. */
  database = 0;
  /** Resolves once all requests that have been sent have an outcome. */
  drained: Promise<unknown> = Promise.resolve();
  readonly #scheduler: Scheduler;
  readonly #requests: PipelinedRequest[];

  /** All connections append to the same `requests`. */
  constructor(name: string, client: SimRedisClient, scheduler: Scheduler, requests: PipelinedRequest[]) {
    this.name = name;
    this.client = client;
    this.#scheduler = scheduler;
    this.#requests = requests;
  }

  /** The id that the next request gets, if it is sent at once. */
  get nextId(): number {
    return this.#requests.length + 1;
  }

  select(database: number): void {
    if (database !== this.database) this.sendBarrier(['SELECT', String(database)]);
    this.database = database;
  }

  sendBarrier(command: RedisCommand): PipelinedRequest {
    return this.send({ kind: 'barrier', commands: [command], parts: [] });
  }

  sendCommand(part: KeyCommand): PipelinedRequest {
    const [name = '', key = '', value = ''] = part.command;
    const isSmallSet = name === 'SET' && value.length <= smallValueBytesMax && !key.includes('{');
    const kind = isSmallSet ? 'small set' : (kindsByCommand[name] ?? 'command');
    return this.send({ kind, commands: [part.command], parts: [part] });
  }

  /** Sends `GET`s, `SET`s or `DEL`s of at least two keys as one command. */
  sendMultiKey(name: 'MGET' | 'MSET' | 'DEL', parts: readonly KeyCommand[]): void {
    const args = parts.flatMap(({ command }) => command.slice(1));
    this.send({ kind: 'multi-key command', commands: [[name, ...args]], parts });
  }

  sendTransaction(parts: readonly KeyCommand[]): PipelinedRequest {
    const commands = [['MULTI'], ...parts.map(({ command }) => command), ['EXEC']];
    return this.send({ kind: 'transaction', commands, parts, refusal: null });
  }

  /** Adds a second command on the same key, since a transaction of one command runs as that command. */
  sendOneKeyTransaction(part: KeyCommand): void {
    const [, key = ''] = part.command;
    this.send({
      kind: 'transaction',
      commands: [['MULTI'], part.command, ['TYPE', key], ['EXEC']],
      parts: [part],
    });
  }

  sendScript(parts: readonly KeyCommand[]): void {
    const keys = parts.flatMap(({ command: [name, key = ''], access }) =>
      name === 'PUBLISH' || access.isUndeclared === true ? [] : [key],
    );
    const args = parts.flatMap(({ command }) => [String(command.length), ...command]);
    const kind =
      keys.length > 1 || keys.some((key) => key.includes('{')) ? 'multi-key script' : 'one-key script';
    this.send({ kind, commands: [['EVAL', commandsScript, String(keys.length), ...keys, ...args]], parts });
  }

  /** Returns the request's record, which is complete once `drained` has resolved. */
  send(request: Request): PipelinedRequest {
    const { kind, commands, parts } = request;
    const shownCommands = parts.length > 0 ? parts.map(({ command }) => command) : commands;
    const record: PipelinedRequest = {
      id: this.nextId,
      connection: this.name,
      kind,
      text: `${kind} [${shownCommands.map((command) => command.slice(0, 2).join(' ')).join(', ')}]`,
      startMicros: this.#scheduler.nowMicros,
      endMicros: Infinity,
      accesses: parts.map(({ access }) => access),
      outcome: 'unknown',
    };
    this.#requests.push(record);
    this.drained = Promise.all([this.drained, this.#complete(record, request)]);
    return record;
  }

  async #complete(record: PipelinedRequest, { commands, parts, refusal }: Request): Promise<void> {
    const cancelTimeout = this.#scheduler.after(defaultTimeoutMicros, () => this.client.close());
    const result = (await this.client.pipeline(commands)).at(-1);
    cancelTimeout();
    const replies: readonly unknown[] = Array.isArray(result) ? result : [result];
    record.endMicros = Math.min(record.endMicros, this.#scheduler.nowMicros);
    record.error = replies.map(findErrorText).find((text) => text !== undefined);
    // A transaction of one command runs as that command, and reports its failure inside the array.
    record.outcome = result === refusal ? 'refused' : classifyReply(parts.length === 1 ? replies[0] : result);
    if (record.outcome === 'acknowledged')
      record.accesses = parts.map(({ access, observe }, index) => ({
        ...access,
        ...observe?.(replies[index]),
      }));
  }
}
