/**
 * Latency histograms of client requests, by operation and outcome.
 *
 * Reads and writes are sampled as in admission control, one batch in seven. Every atomic update is measured. Latency runs from a request's
 * arrival at this node to its outcome, and includes the wait for admission.
 */

import { LatencyHistogram } from '../../core/latency/latency-histogram.ts';
import type { ReadOutcome, WriteOutcome } from '../requests/api/request-outcomes.ts';
import type { UpdateOutcome } from '../requests/api/update-request.ts';

export class RequestDurations {
  readonly read = { ok: new LatencyHistogram(), unavailable: new LatencyHistogram() };
  readonly write = {
    ok: new LatencyHistogram(),
    unknown: new LatencyHistogram(),
    refused: new LatencyHistogram(),
  };
  readonly change = {
    ok: new LatencyHistogram(),
    unknown: new LatencyHistogram(),
    refused: new LatencyHistogram(),
  };

  readonly forRead = ({ kind }: ReadOutcome): LatencyHistogram =>
    kind === 'unavailable' ? this.read.unavailable : this.read.ok;

  readonly forWrite = ({ kind }: WriteOutcome): LatencyHistogram =>
    kind === 'stored' ? this.write.ok : this.write[kind];

  forUpdate({ kind }: UpdateOutcome<unknown>): LatencyHistogram {
    return kind === 'done' || kind === 'repeated' ? this.change.ok : this.change[kind];
  }
}
