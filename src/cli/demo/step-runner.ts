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

export interface StepResult {
  readonly description: string;
  /** Null if the step passed. */
  readonly error: string | null;
}

export class StepRunner {
  readonly #write: (line: string) => void;
  readonly #steps: StepResult[] = [];

  constructor(write: (line: string) => void = printLine) {
    this.#write = write;
  }

  get passedCount(): number {
    return this.#steps.length - this.failedCount;
  }

  get failedCount(): number {
    return this.#steps.filter(({ error }) => error !== null).length;
  }

  /** The output of `--json`. */
  get report(): { readonly passed: number; readonly failed: number; readonly steps: readonly StepResult[] } {
    return { passed: this.passedCount, failed: this.failedCount, steps: this.#steps };
  }

  printHeading(text: string): void {
    this.#write(`\n${text}`);
  }

  /** Runs one step and prints the outcome. Resolves to true on success, and never rejects. */
  async step(description: string, action: () => Promise<void>): Promise<boolean> {
    try {
      await action();
      this.#steps.push({ description, error: null });
      this.#write(`  ✔ ${description}`);
      return true;
    } catch (error) {
      this.#steps.push({ description, error: errorMessageOf(error) });
      this.#write(`  ✘ ${description}`);
      this.#write(`      ${errorMessageOf(error).replaceAll('\n', '\n      ')}`);
      return false;
    }
  }
}
