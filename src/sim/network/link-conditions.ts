/** The latency and fault rates of one direction of a link. */
export interface LinkConditions {
  readonly delayMicrosMin: number;
  readonly delayMicrosMax: number;
  readonly lossPerMillion: number;
  readonly duplicatePerMillion: number;
  /** The share of frames that are delivered out of order. Each is held up by as much as ten times its normal delay. */
  readonly reorderPerMillion: number;
  /** The share of sends that the transport refuses as if its queue were full. */
  readonly refusePerMillion: number;
  /** The share of transmissions that TCP has to repeat. Such a frame is not lost, but is late, and holds up the frames behind it. */
  readonly retransmitPerMillion?: number;
  /** The bandwidth; unlimited by default. Frames queue for it. */
  readonly bytesPerSecond?: number;
}

export const healthyLink: LinkConditions = {
  delayMicrosMin: 50,
  delayMicrosMax: 500,
  lossPerMillion: 0,
  duplicatePerMillion: 0,
  reorderPerMillion: 0,
  refusePerMillion: 0,
};

/** The round trip between nodes in different cities. Code that takes a round trip per key or per retry shows only at such a distance. */
export const distantRoundTripMicros = 50_000;

/** Moves the ends of a link apart, so that no round trip is shorter than `roundTripMicros`. The jitter stays the same. */
export function withRoundTrip(conditions: LinkConditions, roundTripMicros: number): LinkConditions {
  const delayMicrosMin = Math.max(healthyLink.delayMicrosMin, roundTripMicros / 2);
  const jitterMicros = conditions.delayMicrosMax - conditions.delayMicrosMin;
  return { ...conditions, delayMicrosMin, delayMicrosMax: delayMicrosMin + jitterMicros };
}

/** A healthy link over the same distance. */
export function withoutLinkFaults({ delayMicrosMin }: LinkConditions): LinkConditions {
  return withRoundTrip(healthyLink, 2 * delayMicrosMin);
}

/**
 * What a network partition does to frames: `drop` discards them, and `hold` delivers them after the partition heals, like TCP
 * retransmission.
 */
export type BlockMode = 'drop' | 'hold';
