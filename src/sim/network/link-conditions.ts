/** The effects of a simulated link on its frames. */

/** How a link treats frames, in one direction. */
export interface LinkConditions {
  readonly delayMicrosMin: number;
  readonly delayMicrosMax: number;
  readonly lossPerMillion: number;
  readonly duplicatePerMillion: number;
  /** The share of frames that are delivered out of order, late by up to ten times the delay. */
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
 * How a partition treats frames: `drop` loses them, and `hold` delivers them when it heals, as retransmission
 * does.
 */
export type Blocked = 'drop' | 'hold';
