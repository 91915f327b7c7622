/** Plays the steps of a run in order, at reading pace, and lets virtual time pass when no step is left. */

import { explainAnswer, explainStep } from '../../src/playground/explain-step.ts';
import { commandOf } from '../../src/sim/stories/story-script.ts';
import { byId, setText } from './page.js';
import { showNodes } from './nodes.js';
import { drawCluster, drawStored, fly } from './picture.js';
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
const remarks = byId('remarks', HTMLElement);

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
  #wanted = 0;
  #isBusy = false;
  #isEnded = false;
  /** Whether the user is waiting for the next step, so that the current step skips its pauses. */
  #isHurried = false;
  #endRest = () => {};

  /**
   * @param {number} seed
   * @param {Step[]} steps
   * @param {{ onStep: () => void, onEnd: () => void }} listeners `onEnd` is called after the last step, unless the user changed the run
   */
  constructor(seed, steps, listeners) {
    this.script = new Script(steps);
    this.#listeners = listeners;
    this.#simulator = new Simulator(seed, (message) => {
      if (this.#isEnded) return;
      this.end();
      tell('The simulator has stopped.', `${message}. Start over to continue.`, true);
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
      this.script.take();
      if (isStarted) await this.#carryOut(step);
    }
    this.#isBusy = false;
    // A button may have been pressed meanwhile.
    if (this.#wanted > 0) await this.#go(this.#wanted);
  }

  /** Stops this run, because another run replaces it. */
  end() {
    this.#isEnded = true;
    this.#endRest();
    this.#simulator.end();
  }

  toggle() {
    if (this.#wanted === Infinity) this.#want(0);
    else void this.#go(Infinity);
  }

  step() {
    this.#hurry();
    void this.#go(1);
  }

  /**
   * Carries out an action of the user as the next step.
   * @param {string[]} words
   */
  act(...words) {
    const isLast = this.script.next === undefined;
    this.script.insert(commandOf(...words));
    this.#hurry();
    // After the last step time must keep running, so that messages arrive.
    void this.#go(isLast ? Infinity : Math.max(this.#wanted, 1));
  }

  /** @param {string} id */
  killOrStart(id) {
    this.act(this.#last?.nodes.find((node) => node.id === id)?.state === 'down' ? 'start' : 'kill', id);
  }

  /** @param {number} wanted */
  async #go(wanted) {
    this.#want(wanted);
    if (this.#isBusy) return;
    this.#isBusy = true;
    let quietMs = 0;
    while (this.#wanted > 0 && !this.#isEnded) {
      this.#want(this.#wanted - 1);
      this.#isHurried = false;
      const step = this.script.next;
      if (step === undefined) {
        const isQuiet = await this.#letTimePass();
        quietMs = isQuiet ? quietMs + idleMs : 0;
        if (quietMs >= quietMsMax) this.#want(0);
      } else {
        await this.#take(step);
        if (this.script.next === undefined && !this.script.isChanged && !this.#isEnded) {
          this.#want(0);
          this.#listeners.onEnd();
        }
      }
    }
    this.#isBusy = false;
  }

  /** @param {Step} step */
  async #take(step) {
    this.script.take();
    if (step.kind === 'prose') {
      tell('', step.text);
      return await this.#rest(readingTimeOf(step.text));
    }
    const sentence = explainStep(step.text);
    tell(sentence);
    const report = await this.#carryOut(step);
    if (report.problem !== undefined) return;
    const { answer } = report;
    if (answer.length > 0) tell(sentence, `→ ${answer.join(' · ')}\n${explainAnswer(step.text, answer)}`);
    if (this.#wanted > 0) await this.#rest(readingTimeOf(sentence + answer.join(' ')));
  }

  /** @param {Step} step */
  async #carryOut(step) {
    const report = await this.#simulator.step(step.text);
    if (this.#last !== undefined) drawCluster({ ...this.#last, key: report.key });
    await this.#showScenes(report);
    this.script.finish(step, report);
    this.#show(report);
    if (report.problem !== undefined && !this.#isEnded) {
      this.#want(0);
      tell('This step is not possible.', report.problem, true);
    }
    return report;
  }

  /** Advances virtual time. Resolves to true if nothing worth showing happened. */
  async #letTimePass() {
    const report = await this.#simulator.step(`sleep ${idleMs}ms`);
    if (report.problem !== undefined) {
      this.#want(0);
      tell('This run is over.', report.problem, true);
      return true;
    }
    this.script.addIdle(idleMs, report);
    await this.#showScenes(report);
    this.#show(report);
    await this.#rest(idleMs);
    return report.scenes.length === 0;
  }

  /** @param {RunReport} report */
  async #showScenes({ scenes }) {
    for (const { micros, sentence, flights, stored } of scenes) {
      if (this.#isHurried || this.#isEnded || Number(speed.value) === Infinity) return;
      setText(byId('detail', HTMLElement), sentence);
      showClock(micros);
      drawStored(stored);
      const land = fly(flights, readingMs / Number(speed.value));
      await this.#rest(readingTimeOf(sentence));
      land();
    }
  }

  /** @param {RunReport} report */
  #show(report) {
    if (this.#isEnded) return;
    this.#last = report;
    showClock(report.micros);
    drawCluster(report);
    showNodes(report.nodes, (id) => this.killOrStart(id));
    this.#listeners.onStep();
  }

  #hurry() {
    this.#isHurried = true;
    this.#endRest();
  }

  /**
   * Pauses for the reader, scaled by the selected speed.
   * @param {number} durationMs
   * @returns {Promise<void>}
   */
  #rest(durationMs) {
    if (this.#isHurried || this.#isEnded) return Promise.resolve();
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, durationMs / Number(speed.value));
      this.#endRest = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  /** @param {number} wanted */
  #want(wanted) {
    this.#wanted = wanted;
    if (!this.#isEnded) showPlaying(wanted === Infinity);
  }
}

/**
 * @param {string} sentence
 * @param {string} [detail]
 * @param {boolean} [isAlarm]
 */
export function tell(sentence, detail = '', isAlarm = false) {
  remarks.classList.toggle('alarm', isAlarm);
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
function readingTimeOf(text) {
  return readingMs + readingMsPerLetter * text.length;
}
