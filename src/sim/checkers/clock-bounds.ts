/**
 * Checks rule B1 of docs/internals/clocks-and-rebuilds.md while a node runs: each new write and ballot that it sends is compared with the
 * clock bound on its disk at that moment. A violation is therefore found without the well-timed crash that would turn it into a reused dot.
 */

import { formatDot } from '../../core/record/dot.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import type { Transport } from '../../ports/transport.ts';
import { decodeMessage } from '../../protocol/message-codec.ts';
import { prepareCodec } from '../../protocol/prepare-codec.ts';
import { dataRequestCodecs } from '../../protocol/request-codec.ts';
import { concatenate } from '../network/sim-transport.ts';
import { withOverrides } from '../with-overrides.ts';
import type { ReportViolation } from './violation.ts';

const guarantee = 'clock-bounds';
const putCodec = dataRequestCodecs.find(({ kind }) => kind === 'put');

interface Sender {
  readonly actor: string;
  readonly partitioner: Partitioner;
  /** The bound from which the node would continue if its process were killed now; undefined once that has happened. */
  readonly readBoundMs: () => number | undefined;
}

/** Wraps the transport of one incarnation. */
export function withClockBoundCheck(
  transport: Transport,
  sender: Sender,
  report: ReportViolation,
): Transport {
  const check = (frame: Uint8Array): void => {
    const boundMs = sender.readBoundMs() ?? Infinity;
    for (const record of listNewRecords(frame, sender.partitioner)) {
      if (record.actor !== sender.actor || record.wallMs < boundMs) continue;
      const message = `B1: ${formatDot(record)} was sent while the saved clock bound was ${boundMs}`;
      report({ guarantee, key: new TextDecoder().decode(record.key), message });
    }
  };
  return withOverrides(transport, {
    send: (to, frame, tail) => {
      if (frame[1] === putCodec?.kindNumber || frame[1] === prepareCodec.kindNumber)
        check(tail === undefined ? frame : concatenate(frame, tail));
      return transport.send(to, frame, tail);
    },
  });
}

/** The writes and ballots in a frame that B1 covers. Repair only passes on stored versions. */
function listNewRecords(frame: Uint8Array, partitioner: Partitioner): readonly StoredRecord[] {
  const message = decodeMessage(frame, partitioner);
  if (message.type !== 'request') return [];
  const { request } = message;
  if (request.kind === 'claim') return request.run.records;
  return request.kind === 'put' && request.ageMsMax !== undefined ? request.run.records : [];
}
