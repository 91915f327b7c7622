/**
 * The timeout for conditions that normally take seconds. A busy machine may need minutes, and only a hang takes longer, so this timeout
 * measures no guarantee.
 */
export const boundMs = 180_000;
