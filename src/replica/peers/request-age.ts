/**
 * Measures how long ago a peer sent a message, without synchronized clocks. It does no I/O.
 *
 * Every message carries its sender's monotonic time. The receiver's time minus that value is a constant clock offset plus the transit time.
 * The smallest recent difference is the baseline: that message is assumed not to have waited. Any excess is queueing delay: in the sender's
 * queue, in the network, or in this process while it stalled (one-way delay variation, as in LEDBAT, RFC 6817). So a node can recognise a
 * request whose sender has already timed out.
 *
 * The smallest difference is taken over this minute and the previous one, which tolerates clock drift. Ages up to 524 s can be measured; an
 * older message looks recent, and is served as usual.
 */

/** Messages carry monotonic time as a 16-bit number of such ticks. */
export const tickMs = 16;
/** An age may be wrong by this much, since two times were rounded. */
export const ageErrorMs = 2 * tickMs;
const tickMask = 0xffff;
const windowMs = 60_000;

/** Converts a monotonic time to the 16-bit tick count that messages carry. */
export function tickOf(monotonicMs: number): number {
  return Math.floor(monotonicMs / tickMs) & tickMask;
}

interface Way {
  /** The sender's incarnation. The next incarnation has a different monotonic clock. */
  readonly incarnation: number;
  /** The smallest difference in ticks, in this window and in the one before. */
  least: number;
  leastBefore: number;
  windowEndsMs: number;
}

export class RequestAge {
  readonly #ways = new Map<string, Way>();

  /** The queueing delay of a message in milliseconds; 0 for the first message of an incarnation. */
  of(
    asker: string,
    message: { readonly incarnation: number; readonly sentTick: number },
    nowMs: number,
  ): number {
    const { incarnation, sentTick } = message;
    const difference = (tickOf(nowMs) - sentTick) & tickMask;
    let way = this.#ways.get(asker);
    if (way?.incarnation !== incarnation) {
      const windowEndsMs = nowMs + windowMs;
      way = { incarnation, least: difference, leastBefore: difference, windowEndsMs };
      this.#ways.set(asker, way);
    } else if (nowMs >= way.windowEndsMs) {
      way.leastBefore = way.least;
      way.least = difference;
      way.windowEndsMs = nowMs + windowMs;
    }
    if (beyond(difference, way.least) < 0) way.least = difference;
    const usual = beyond(way.leastBefore, way.least) < 0 ? way.leastBefore : way.least;
    return beyond(difference, usual) * tickMs;
  }
}

/** How much one difference exceeds another; negative when it is smaller. Both wrap around. */
function beyond(difference: number, other: number): number {
  return ((difference - other) << 16) >> 16;
}
