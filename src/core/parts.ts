/**
 * Splits long work into parts of some milliseconds, so that it doesn't hold up its process.
 *
 * A generator does one part in each call of `next`, without a clock or an event loop. Its caller lets other work run between the
 * parts, or stops calling.
 */

export type Parts<Result> = Generator<undefined, Result, undefined>;

/** Short work returns its result directly. */
export type MaybeParts<Result> = Result | Parts<Result>;

export function isInParts<Result>(work: MaybeParts<Result>): work is Parts<Result> {
  return work instanceof Object && 'next' in work && Symbol.iterator in work;
}

/** Passes a result to `next`, directly or after the last part. */
export function afterParts<Result, Next>(
  work: MaybeParts<Result>,
  next: (result: Result) => Next,
): MaybeParts<Next> {
  return isInParts(work) ? partsBefore(work, next) : next(work);
}

/**
 * A generator function inside another function would be created at each call. The engine then makes a class of objects for it,
 * which keeps the variables of that call in memory until the next full garbage collection. A getter in an object literal has the
 * same effect.
 */
function* partsBefore<Result, Next>(work: Parts<Result>, next: (result: Result) => Next): Parts<Next> {
  return next(yield* work);
}
