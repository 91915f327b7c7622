/**
 * The machine-readable trace of a run: one JSON line for each thing that happens, in the order of virtual time.
 *
 * Every line has `micros` (virtual time), `kind`, and `node` if it concerns one. The other fields depend on the kind. Two runs of one seed
 * and plan write the same bytes. So the traces of two versions of the code show where the versions begin to differ.
 */

import type { NodeId } from '../../core/config.ts';
import { formatDot } from '../../core/record/dot.ts';
import { decodeMessage } from '../../protocol/message-codec.ts';
import { keyOf } from '../../core/record/key-bytes.ts';
import type { Message } from '../../protocol/messages.ts';
import type { Scheduler } from './scheduler.ts';

export type TraceKind =
  /** `event`: a process `starts`, `serves`, `stops`, `ends` (shuts itself down), `exits`, is `killed`, or its disk changes; `text`. */
  | 'process'
  /** The plan causes a `fault`, with a name from `fault-kinds.ts`. */
  | 'fault'
  /** `text`: the details of a fault, and its end. */
  | 'note'
  /** A client sends a request: `id`, `operation`, `key`, `valueBytes` of a put. */
  | 'request'
  /** A client gets its answer, or gives up: `id`, `operation`, `key`, `outcome`. */
  | 'answer'
  /**
   * A frame `from` one node `to` another: `what` happened to it, its `bytes`, the `id` of the RPC, the `request` or `reply`, and the number
   * of `refused` Paxos prepares.
   */
  | 'frame'
  /** A disk `operation` completes: `path`, `position`, `bytes`. */
  | 'disk'
  /** A record is merged, read, or kept as a hint: `key`, `text`, and the prefix of its `value`. */
  | 'store'
  /** A node logs: `level`, `event`, `message`. */
  | 'log';

export type TraceFields = Readonly<Record<string, string | number | undefined>>;

const decoder = new TextDecoder();
/** Values are truncated to this length in a trace. */
const valueBytesMax = 64;

export class TraceLog {
  readonly #write: (line: string) => void;
  #scheduler: Scheduler | undefined;

  /** `write` gets each line without its line end. */
  constructor(write: (line: string) => void) {
    this.#write = write;
  }

  /** A run starts; the trace uses its virtual time. */
  begin(scheduler: Scheduler): void {
    this.#scheduler = scheduler;
  }

  /** Leaves out undefined fields. */
  add(kind: TraceKind, node: NodeId | undefined, fields: TraceFields): void {
    this.#write(JSON.stringify({ micros: this.#scheduler?.nowMicros ?? 0, kind, node, ...fields }));
  }

  /** Adds a frame, at its receiver if it arrived and otherwise at its sender. */
  addFrame(what: string, from: NodeId, to: NodeId, frame: Uint8Array): void {
    const at = what === 'arrived' ? to : from;
    this.add('frame', at, { what, from, to, bytes: frame.length, ...traceFields(decodeMessage(frame)) });
  }
}

/** A key as text for a trace. */
export function keyText(key: Uint8Array): string {
  return decoder.decode(key);
}

/** The prefix of a value as text for a trace. */
export function valueText(value: Uint8Array): string {
  return decoder.decode(value.subarray(0, valueBytesMax));
}

function traceFields(message: Message): TraceFields {
  const id = `${message.header.incarnation}/${message.header.sequence}`;
  if (message.type === 'reply') {
    const { reply } = message;
    const refused = ('refusals' in reply && reply.refusals.length) || undefined;
    return { id, reply: reply.kind, refused };
  }
  const { request } = message;
  switch (request.kind) {
    case 'ping':
      return { id, request: 'ping' };
    case 'get':
      return { id, request: 'get', key: request.keys.map((key) => keyText(keyOf(key))).join(' ') };
    case 'put': {
      const { records } = request.run;
      const key = records.map((record) => keyText(record.key)).join(' ');
      const dot = records.map(({ version }) => formatDot(version.dot)).join(' ');
      return { id, request: 'put', key, dot, path: request.path, hintFor: request.hintFor };
    }
    default:
      return { id, request: request.kind };
  }
}
