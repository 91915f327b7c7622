/** Plays the steps of a run in order, at reading pace, and lets virtual time pass when no step is left. */

import { explainOutput, explainStep } from '../../src/playground/explain-step.ts';
import { formatCommand } from '../../src/sim/stories/story-script.ts';
import { byId, setText } from './page.js';
import { showNodes } from './nodes.js';
import { drawCluster, drawStored, animateMessages } from './picture.js';
import { Script } from './script.js';
import { Simulator } from './simulator.js';

/** @import { RunReport } from '../../src/playground/run-report.ts' */
/** @import { Step } from './script.js' */

const readingMs = 700;
const readingMsPerLetter = 22;
/** Virtual time that passes per iteration while there is no step. */
const idleMs = 500;
/** The clock stops after this much virtual time without a message to show. */
const quietMsMax = 30_000;

const speed = byId('speed', HTMLSelectElement);
const play = byId('play', HTMLButtonElement);
const caption = byId('remarks', HTMLElement);

/** One run, from its seed to its end. */
export class Player {
  script;
  /** @type {RunReport | undefined} */
  #last;
  /** @readonly */
  #simulator;
  /** @readonly */
  #listeners;
  /** Number of steps still to play; infinite after Play was pressed. */
  #remainingSteps = 0;
  #isBusy = false;
  #isStopped = false;
  /** Whether the user is waiting for the next step, so that the current step skips its pauses. */
  #isSkipping = false;
  #cancelDelay = () => {};

  /**
   * @param {number} seed
   * @param {Step[]} steps
   * @param {{ onStep: () => void, onEnd: () => void }} listeners `onEnd` is called after the last step, unless the user changed the run
   */
  constructor(seed, steps, listeners) {
    this.script = new Script(steps);
    this.#listeners = listeners;
    this.#simulator = new Simulator(seed, (message) => {
      if (this.#isStopped) return;
      this.stop();
      showCaption('The simulator has stopped.', `${message}. Start over to continue.`, true);
    });
    showPlaying(false);
  }

  /** Plays the steps up to the first command, so that the nodes run before any button is pressed. */
  async start() {
    this.#isBusy = true;
    let isStarted = false;
    while (!isStarted && this.script.next !== undefined) {
      const step = this.script.next;
      isStarted = step.kind === 'command';
      this.script.advance();
      if (isStarted) await this.#execute(step);
    }
    this.#isBusy = false;
    // A button may have been pressed meanwhile.
    if (this.#remainingSteps > 0) await this.#run(this.#remainingSteps);
  }

  /** Stops this run, because another run replaces it. */
  stop() {
    this.#isStopped = true;
    this.#cancelDelay();
    this.#simulator.terminate();
  }

  toggle() {
    if (this.#remainingSteps === Infinity) this.#setRemainingSteps(0);
    else void this.#run(Infinity);
  }

  step() {
    this.#skipAnimation();
    void this.#run(1);
  }

  /**
   * Carries out an action of the user as the next step.
   * @param {string[]} args
   */
  runCommand(...args) {
    const isLast = this.script.next === undefined;
    this.script.insert(formatCommand(...args));
    this.#skipAnimation();
    // After the last step time must keep running, so that messages arrive.
    void this.#run(isLast ? Infinity : Math.max(this.#remainingSteps, 1));
  }

  /** @param {string} id */
  killOrStart(id) {
    this.runCommand(
      this.#last?.nodes.find((node) => node.id === id)?.state === 'down' ? 'start' : 'kill',
      id,
    );
  }

  /** @param {number} steps */
  async #run(steps) {
    this.#setRemainingSteps(steps);
    if (this.#isBusy) return;
    this.#isBusy = true;
    let quietMs = 0;
    while (this.#remainingSteps > 0 && !this.#isStopped) {
      this.#setRemainingSteps(this.#remainingSteps - 1);
      this.#isSkipping = false;
      const step = this.script.next;
      if (step === undefined) {
        const isQuiet = await this.#advanceIdle();
        quietMs = isQuiet ? quietMs + idleMs : 0;
        if (quietMs >= quietMsMax) this.#setRemainingSteps(0);
      } else {
        await this.#playStep(step);
        if (this.script.next === undefined && !this.script.isChanged && !this.#isStopped) {
          this.#setRemainingSteps(0);
          this.#listeners.onEnd();
        }
      }
    }
    this.#isBusy = false;
  }

  /** @param {Step} step */
  async #playStep(step) {
    this.script.advance();
    if (step.kind === 'prose') {
      showCaption('', step.text);
      return await this.#delay(readingTimeMs(step.text));
    }
    const sentence = explainStep(step.text);
    showCaption(sentence);
    const report = await this.#execute(step);
    if (report.error !== undefined) return;
    const { output } = report;
    const explanation = explainOutput(
      step.text,
      output,
      this.script.done.map(({ text }) => text),
    );
    if (output.length > 0) showCaption(sentence, `→ ${output.join(' · ')}\n${explanation}`);
    if (this.#remainingSteps > 0) await this.#delay(readingTimeMs(sentence + output.join(' ')));
  }

  /** @param {Step} step */
  async #execute(step) {
    const report = await this.#simulator.step(step.text);
    if (this.#last !== undefined) drawCluster({ ...this.#last, key: report.key });
    await this.#showScenes(report);
    this.script.finish(step, report);
    this.#show(report);
    if (report.error !== undefined && !this.#isStopped) {
      this.#setRemainingSteps(0);
      showCaption('This step is not possible.', report.error, true);
    }
    return report;
  }

  /** Advances virtual time. Resolves to true if nothing worth showing happened. */
  async #advanceIdle() {
    const report = await this.#simulator.step(`sleep ${idleMs}ms`);
    if (report.error !== undefined) {
      this.#setRemainingSteps(0);
      showCaption('This run is over.', report.error, true);
      return true;
    }
    this.script.addIdle(idleMs, report);
    await this.#showScenes(report);
    this.#show(report);
    await this.#delay(idleMs);
    return report.scenes.length === 0;
  }

  /** @param {RunReport} report */
  async #showScenes({ scenes }) {
    for (const { micros, caption, messages, stored } of scenes) {
      if (this.#isSkipping || this.#isStopped || Number(speed.value) === Infinity) return;
      setText(byId('detail', HTMLElement), caption);
      showClock(micros);
      drawStored(stored);
      const removeDots = animateMessages(messages, readingMs / Number(speed.value));
      await this.#delay(readingTimeMs(caption));
      removeDots();
    }
  }

  /** @param {RunReport} report */
  #show(report) {
    if (this.#isStopped) return;
    this.#last = report;
    showClock(report.micros);
    drawCluster(report);
    showNodes(report.nodes, (id) => this.killOrStart(id));
    this.#listeners.onStep();
  }

  #skipAnimation() {
    this.#isSkipping = true;
    this.#cancelDelay();
  }

  /**
   * Pauses for the reader, scaled by the selected speed.
   * @param {number} durationMs
   * @returns {Promise<void>}
   */
  #delay(durationMs) {
    if (this.#isSkipping || this.#isStopped) return Promise.resolve();
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, durationMs / Number(speed.value));
      this.#cancelDelay = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  /** @param {number} steps */
  #setRemainingSteps(steps) {
    this.#remainingSteps = steps;
    if (!this.#isStopped) showPlaying(steps === Infinity);
  }
}

/**
 * @param {string} sentence
 * @param {string} [detail]
 * @param {boolean} [isAlarm]
 */
export function showCaption(sentence, detail = '', isAlarm = false) {
  caption.classList.toggle('alarm', isAlarm);
  setText(byId('sentence', HTMLElement), sentence);
  setText(byId('detail', HTMLElement), detail);
}

/** @param {boolean} isPlaying */
function showPlaying(isPlaying) {
  setText(play, isPlaying ? 'Pause' : 'Play');
}

/** @param {number} micros */
function showClock(micros) {
  setText(byId('clock', HTMLElement), `${(micros / 1e6).toFixed(1)} s`);
}

/** @param {string} text */
function readingTimeMs(text) {
  return readingMs + readingMsPerLetter * text.length;
}
