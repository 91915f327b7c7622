/** Independent reads of B+trees that report their missing pages together, so that all of them cost one fetch per tree level. */

import { MissingPageIds } from './missing-pages.ts';

/** How far to look ahead after a missing page. The reads run without a pause, and their values must fit in memory together. */
const lookaheadReadsMax = 1_024;
const lookaheadValueBytesMax = 1024 * 1024;

/** Lazily yields `read` of each input. If a read misses a page, the `MissingPagesError` also lists what the following reads miss. */
export function* readEach<Input, Result>(
  inputs: Iterable<Input>,
  read: (input: Input) => Result,
): Generator<Result, void> {
  const missing = new MissingPageIds();
  let lookaheadCount = 0;
  for (const input of inputs) {
    const found = missing.try(() => ({ result: read(input) }));
    if (found !== undefined && !missing.hasMissing) yield found.result;
    else if (++lookaheadCount >= lookaheadReadsMax || missing.valueBytes >= lookaheadValueBytesMax) break;
  }
  missing.throwIfAny();
}
