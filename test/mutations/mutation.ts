/**
 * A mutation deliberately disables one line of code that enforces a guarantee.
 *
 * A guarantee is untested if no test fails when that line is disabled. `npm run mutants` applies each mutation in turn to a copy of the
 * source tree, and requires one of the mutation's tests to fail (DeMillo, Lipton, Sayward, "Hints on test data selection", 1978).
 */

export interface Mutation {
  /** The mutation's name, in kebab case. `npm run mutants -- --only NAME` selects mutations by name. */
  readonly name: string;
  /** The guarantee that the line enforces, as a statement. */
  readonly guarantee: string;
  /** The path of the file to mutate, relative to the repository root. */
  readonly file: string;
  /** The text to replace. It must occur exactly once in the file. */
  readonly find: string;
  readonly replace: string;
  /** The test files to run. At least one must fail. The gate runs each of them whole, so name the cheapest. */
  readonly tests: readonly string[];
  /** Simulator seeds to run if no test file fails. They are fixed, because a random seed would find the fault only by chance. */
  readonly seeds?: { readonly from: number; readonly count: number };
}
