/** The list of a run's steps: the steps already played, and the remaining steps of the lesson. */

import { explainOutput, explainStep } from '../../src/playground/explain-step.ts';
import { parseStory } from '../../src/sim/stories/story-script.ts';
import { byId, html } from './page.js';

/** @import { RunReport } from '../../src/playground/run-report.ts' */
/**
 * @typedef {object} Step prose is read, a command is carried out
 * @property {'prose' | 'command'} kind
 * @property {string} text
 * @property {number} [idleMs] time that passed without an action
 * @property {RunReport} [report] present once a command was carried out
 */

const list = byId('steps', HTMLOListElement);
const view = byId('story', HTMLElement);

export class Script {
  /** @type {Step[]} */
  #steps;
  /** The position of the next step. */
  #next = 0;
  /** Whether the user has changed the run, so that it differs from the lesson or the shared run. */
  isChanged = false;

  /** @param {Step[]} steps */
  constructor(steps) {
    this.#steps = steps;
    this.#draw();
  }

  /** The next step; undefined at the end. */
  get next() {
    return this.#steps[this.#next];
  }

  /** The commands that were executed. Rejected commands changed nothing and are left out. */
  get done() {
    return listExecuted(this.#steps);
  }

  /** Takes the next step. Later actions of the user come after it. */
  advance() {
    this.#next += 1;
    this.#draw();
  }

  /**
   * @param {Step} step
   * @param {RunReport} report
   */
  finish(step, report) {
    step.report = report;
    this.#draw();
  }

  /**
   * Makes an action of the user the next step.
   * @param {string} command
   */
  insert(command) {
    this.isChanged = true;
    this.#steps.splice(this.#next, 0, { kind: 'command', text: command });
    this.#draw();
  }

  /**
   * Adds time that passed without an action. It is one step, however long it gets.
   * @param {number} idleMs
   * @param {RunReport} report
   */
  addIdle(idleMs, report) {
    this.isChanged = true;
    const last = this.#steps[this.#next - 1];
    const sumMs = idleMs + (last?.idleMs ?? 0);
    const step = { kind: /** @type {const} */ ('command'), text: `sleep ${sumMs}ms`, idleMs: sumMs, report };
    if (last?.idleMs === undefined) this.#steps.splice(this.#next++, 0, step);
    else this.#steps[this.#next - 1] = step;
    this.#draw();
  }

  #draw() {
    const items = this.#steps.map((step, index) => {
      const item = renderStep(step, this.#steps.slice(0, index));
      if (index === this.#next - 1) item.classList.add('now');
      if (index >= this.#next) item.classList.add('later');
      return item;
    });
    list.replaceChildren(...items);
    const current = items[this.#next - 1];
    // Only the list moves, not the page.
    if (current !== undefined) view.scrollTop = current.offsetTop - view.offsetTop - view.clientHeight / 2;
  }
}

/** @param {readonly Step[]} steps */
function listExecuted(steps) {
  return steps.flatMap(({ text, report }) =>
    report === undefined || report.error !== undefined ? [] : [{ text, report }],
  );
}

/**
 * @param {Step} step
 * @param {readonly Step[]} earlierSteps
 */
function renderStep({ kind, text, report }, earlierSteps) {
  if (kind === 'prose') return html('li', { class: 'prose' }, text);
  const code = html('code', {}, text);
  // The step was rejected, so do not describe its effect.
  if (report?.error !== undefined) return html('li', {}, code, html('p', { class: 'problem' }, report.error));
  const item = html('li', {}, explainStep(text), code);
  if (report === undefined) return item;
  const { output } = report;
  if (output.length > 0) item.append(html('p', { class: 'answer' }, output.join('\n')));
  item.append(
    explainOutput(
      text,
      output,
      listExecuted(earlierSteps).map((step) => step.text),
    ),
  );
  return item;
}

/**
 * Parses a story into its summary (the first line) and its steps. Lines of prose become paragraphs.
 * @param {string} story
 */
export function readStory(story) {
  /** @type {Step[]} */
  const steps = [];
  let isInParagraph = false;
  for (const { kind, text } of parseStory(story)) {
    const content = text.replace(/^#\s*/, '');
    const last = steps.at(-1);
    if (kind === 'command') steps.push({ kind, text });
    else if (content !== '' && isInParagraph && last !== undefined) last.text += ` ${content}`;
    else if (content !== '') steps.push({ kind, text: content });
    isInParagraph = kind === 'prose' && content !== '';
  }
  const [first, ...others] = steps;
  const summary = first?.text ?? '';
  return { summary: `${summary.charAt(0).toUpperCase()}${summary.slice(1)}.`, steps: others };
}
