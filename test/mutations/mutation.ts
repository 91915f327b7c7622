/**
 * A mutation: one line that enforces a guarantee, taken out of the code on purpose.
 *
 * A guarantee is untested if no test fails when its line is removed. `npm run mutants` takes each line out in
 * a copy of the tree, one at a time, and demands that the tests named beside it fail
 * (DeMillo, Lipton, Sayward, "Hints on test data selection", 1978).
 */

export interface Mutation {
  /** Kebab case; `npm run mutants -- --only NAME` runs one. */
  readonly name: string;
  /** The guarantee that the line enforces, as a statement. */
  readonly guarantee: string;
  /** The file, from the root of the repository. */
  readonly file: string;
  /** The text that is replaced; it occurs exactly once in the file. */
  readonly find: string;
  readonly replace: string;
  /** Test files of which one must fail. */
  readonly tests?: readonly string[];
  /** Simulator seeds of which one must fail. They are fixed, because a random seed finds the fault only by chance. */
  readonly seeds?: { readonly from: number; readonly count: number };
}
