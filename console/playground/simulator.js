/** The page's interface to the simulator, which runs in a worker of its own (src/playground/worker.ts). */

/** @import { RunReport } from '../../src/playground/run-report.ts' */

/** One run. The worker answers one step after the other. */
export class Simulator {
  /** @readonly */
  #worker = new Worker('worker.js', { type: 'module' });
  /** @type {((report: RunReport) => void) | undefined} */
  #resolve;

  /**
   * @param {number} seed
   * @param {(message: string) => void} onFailure
   */
  constructor(seed, onFailure) {
    this.#worker.addEventListener('message', (/** @type {MessageEvent<RunReport>} */ { data }) =>
      this.#resolve?.(data),
    );
    this.#worker.addEventListener('error', ({ message }) =>
      onFailure(message || 'its code could not be loaded'),
    );
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a worker is no window
    this.#worker.postMessage(seed);
  }

  /**
   * Never resolves after `terminate`.
   * @param {string} command
   * @returns {Promise<RunReport>}
   */
  step(command) {
    return new Promise((resolve) => {
      this.#resolve = resolve;
      // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a worker is no window
      this.#worker.postMessage(command);
    });
  }

  terminate() {
    this.#worker.terminate();
  }
}
