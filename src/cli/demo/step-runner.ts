/** The step runner of the `smoke` and `demo` commands. Each step checks a statement, and prints it with ✔ or ✘. */

import { errorMessageOf } from '../../core/errors.ts';
import { printLine } from '../../program/terminal.ts';

/** Thrown when a step's check fails. The message gives the reason. */
class StepFailure extends Error {
  constructor(reason: string) {
    super(reason);
    this.name = 'StepFailure';
  }
}

/** Fails the step with a reason unless the condition holds. */
export function expect(condition: boolean, reason: string): asserts condition {
  if (!condition) throw new StepFailure(reason);
}

export class StepRunner {
  readonly #write: (line: string) => void;
  #passedCount = 0;
  #failedCount = 0;

  constructor(write: (line: string) => void = printLine) {
    this.#write = write;
  }

  get passedCount(): number {
    return this.#passedCount;
  }

  get failedCount(): number {
    return this.#failedCount;
  }

  printHeading(text: string): void {
    this.#write(`\n${text}`);
  }

  /** Runs one step and prints the outcome. Resolves to true on success, and never rejects. */
  async step(description: string, action: () => Promise<void>): Promise<boolean> {
    try {
      await action();
      this.#passedCount += 1;
      this.#write(`  ✔ ${description}`);
      return true;
    } catch (error) {
      this.#failedCount += 1;
      this.#write(`  ✘ ${description}`);
      this.#write(`      ${errorMessageOf(error).replaceAll('\n', '\n      ')}`);
      return false;
    }
  }
}
