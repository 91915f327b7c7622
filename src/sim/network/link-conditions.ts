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

/**
 * What a network partition does to frames: `drop` discards them, and `hold` delivers them after the partition heals, like TCP
 * retransmission.
 */
export type BlockMode = 'drop' | 'hold';
