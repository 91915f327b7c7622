import { assert } from '../core/errors.ts';

/** The source of randomness. The simulator seeds it, so that the same seed always produces the same history. */
export interface Random {
  /**
   * Returns an integer in [0, bound). `bound` must be an integer from 1 to 2^32, so the caller must round fractional values such as
   * measured durations.
   */
  below(bound: number): number;
}

/** Asserts that `bound` is valid. Every implementation of `Random` calls this, so that simulations catch invalid bounds too. */
export function checkBound(bound: number): void {
  const isValid = Number.isInteger(bound) && bound >= 1 && bound <= 2 ** 32;
  assert(isValid, `the bound must be an integer from 1 to 2^32, but is ${bound}`);
}
