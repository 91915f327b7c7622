/**
 * How often each command was sent, how long it took and how often it failed, for `INFO commandstats` and `errorstats`. Commands within a
 * transaction or script are counted as part of `EXEC` or `EVAL`.
 */

import type { Reply } from '../protocol/reply.ts';

/**
 * The maximum number of distinct error codes to track, since scripts can return arbitrary codes. Beyond this limit, an error with a new
 * code counts only towards the total.
 */
const errorCodesMax = 128;

interface Counts {
  calls: number;
  micros: number;
  /** The number of calls that were rejected before they started. */
  rejected: number;
  failed: number;
}

type Rows = readonly (readonly [string, string])[];

export class CommandStats {
  readonly #byCommand = new Map<string, Counts>();
  readonly #countByErrorCode = new Map<string, number>();
  #errorsTotal = 0;

  /** Records one call. `tookMs` is undefined if the call was rejected before it started. */
  record(command: string, reply: Reply, tookMs: number | undefined): void {
    let counts = this.#byCommand.get(command);
    if (counts === undefined) {
      counts = { calls: 0, micros: 0, rejected: 0, failed: 0 };
      this.#byCommand.set(command, counts);
    }
    if (tookMs !== undefined) {
      counts.calls++;
      counts.micros += tookMs * 1_000;
    }
    if (reply.kind !== 'error') return;
    if (tookMs === undefined) counts.rejected++;
    else counts.failed++;
    this.recordError(reply.text);
  }

  recordError(text: string): void {
    this.#errorsTotal++;
    const [code = ''] = text.split(' ', 1);
    const count = this.#countByErrorCode.get(code);
    if (count !== undefined || this.#countByErrorCode.size < errorCodesMax)
      this.#countByErrorCode.set(code, (count ?? 0) + 1);
  }

  clear(): void {
    this.#byCommand.clear();
    this.#countByErrorCode.clear();
    this.#errorsTotal = 0;
  }

  get errorsTotal(): number {
    return this.#errorsTotal;
  }

  get commandRows(): Rows {
    return Array.from(this.#byCommand, ([name, { calls, micros, rejected, failed }]) => {
      const microsPerCall = calls === 0 ? 0 : micros / calls;
      const stats = `calls=${calls},usec=${Math.round(micros)},usec_per_call=${microsPerCall.toFixed(2)}`;
      return [`cmdstat_${name}`, `${stats},rejected_calls=${rejected},failed_calls=${failed}`];
    });
  }

  get errorRows(): Rows {
    return Array.from(this.#countByErrorCode, ([code, count]) => [`errorstat_${code}`, `count=${count}`]);
  }
}
