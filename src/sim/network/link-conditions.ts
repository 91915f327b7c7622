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
