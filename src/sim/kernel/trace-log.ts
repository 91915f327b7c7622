/**
 * The machine-readable trace of a run: one JSON line per event, ordered by virtual time.
 *
 * Every line has the fields `micros` (virtual time) and `kind`, and `node` if the event concerns a node. The other fields depend on the
 * kind. Two runs with the same seed and plan produce identical traces, so a diff of the traces from two versions of the code shows where
 * their behaviour diverges.
 */

import type { NodeId } from '../../core/config.ts';
import { formatDot } from '../../core/record/dot.ts';
import { decodeMessage } from '../../protocol/message-codec.ts';
import { keyView } from '../../core/record/key-bytes.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import type { Message } from '../../protocol/messages.ts';
import type { Scheduler } from './scheduler.ts';

export type TraceKind =
  /**
   * A process or its disk changes state. Fields: `text`, and `event`, such as `starts`, `serves`, `stops`, `ends` (shuts itself down),
   * `exits` or `killed`.
   */
  | 'process'
  /** A fault is injected. Field: `fault`, a name from `fault-kinds.ts`. */
  | 'fault'
  /** A free-form note, such as the details of a fault or the end of a fault. Field: `text`. */
  | 'note'
  /** A client sends a request. Fields: `id`, `operation`, `key`, and for a put `valueBytes`. */
  | 'request'
  /** A client receives a reply or gives up. Fields: `id`, `operation`, `key`, `outcome`. */
  | 'answer'
  /**
   * A frame between two nodes is sent, delivered or lost. Fields: `what` (the event), `from`, `to`, `bytes`, `id` (of the RPC), `request`
   * or `reply` (the message kind), and `refused` (the number of rejected Paxos prepares).
   */
  | 'frame'
  /** A disk operation completes. Fields: `operation`, `path`, `position`, `bytes`. */
  | 'disk'
  /**
   * A record is merged, read, or stored as a hint. Fields: `key`, `text`, and for a write `what` (`kept`, `superseded` or `hint`), `value`
   * (truncated), `wallMs` and `counter` (its timestamp), and `hintFor`.
   */
  | 'store'
  /** A node logs a message. Fields: `level`, `event`, `message`. */
  | 'log';

export type TraceFields = Readonly<Record<string, string | number | undefined>>;

const decoder = new TextDecoder();
/** Values are truncated to this length in a trace. */
const tracedValueBytesMax = 64;

export class TraceLog {
  readonly #write: (line: string) => void;
  #scheduler: Scheduler | undefined;

  /** `write` is called with each line, without a trailing newline. */
  constructor(write: (line: string) => void) {
    this.#write = write;
  }

  /** Called at the start of a run. Lines are timestamped with the virtual time of `scheduler`. */
  begin(scheduler: Scheduler): void {
    this.#scheduler = scheduler;
  }

  /** Writes one line, omitting undefined fields. */
  add(kind: TraceKind, node: NodeId | undefined, fields: TraceFields): void {
    this.#write(JSON.stringify({ micros: this.#scheduler?.nowMicros ?? 0, kind, node, ...fields }));
  }

  /** Writes a line for a frame. Its `node` is the receiver if the frame arrived, and otherwise the sender. */
  addFrame(event: string, from: NodeId, to: NodeId, frame: Uint8Array): void {
    const node = event === 'arrived' ? to : from;
    // A trace shows no tokens, so any partitioner will do.
    const fields = describeMessage(decodeMessage(frame, murmur3));
    this.add('frame', node, { what: event, from, to, bytes: frame.length, ...fields });
  }
}

export function formatKey(key: Uint8Array): string {
  return decoder.decode(key);
}

/** The first bytes of a value, as text for a trace. */
export function formatValue(value: Uint8Array): string {
  return decoder.decode(value.subarray(0, tracedValueBytesMax));
}

function describeMessage(message: Message): TraceFields {
  const id = `${message.header.incarnation}/${message.header.sequence}`;
  if (message.type === 'reply') {
    const { reply } = message;
    const refusalCount = ('refusals' in reply && reply.refusals.length) || undefined;
    return { id, reply: reply.kind, refused: refusalCount };
  }
  const { request } = message;
  switch (request.kind) {
    case 'ping':
      return { id, request: 'ping' };
    case 'get':
      return { id, request: 'get', key: request.keys.map((key) => formatKey(keyView(key))).join(' ') };
    case 'put': {
      const { records } = request.run;
      const key = records.map((record) => formatKey(record.key)).join(' ');
      const dot = records.map(({ version }) => formatDot(version.dot)).join(' ');
      return { id, request: 'put', key, dot, path: request.path, hintFor: request.hintFor };
    }
    default:
      return { id, request: request.kind };
  }
}
