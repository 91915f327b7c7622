/** The playground's entry point: starts lessons and shared runs, forwards user actions, and builds the link to a run. */

import { firstLesson, lessons } from '../../src/playground/lessons.ts';
import { formatRunLink, linkLengthMax, parseRunLink } from '../../src/playground/run-link.ts';
import { storySeed, splitArgs } from '../../src/sim/stories/story-script.ts';
import { byId, html, setText } from './page.js';
import { getSelection } from './nodes.js';
import { addPointerHandlers } from './picture.js';
import { Player, showCaption } from './player.js';
import { readStory } from './script.js';

/** @import { SharedRun } from '../../src/playground/run-link.ts' */

/** Clusters without a lesson, by their names in the list of lessons. */
const sandboxes = new Map([
  [
    'three-nodes',
    {
      name: 'Three nodes, no lesson',
      text: '# write something, then break something\n\ncluster 3 n=3 r=2 w=2 strict',
    },
  ],
  [
    'five-nodes',
    { name: 'Five nodes, no lesson', text: '# three of them own each key\n\ncluster 5 n=3 r=2 w=2 strict' },
  ],
  [
    'five-sloppy-nodes',
    {
      name: 'Five nodes, sloppy quorums',
      text: '# fallback nodes stand in for owners that are down\n\ncluster 5 n=3 r=2 w=2',
    },
  ],
]);

const lesson = byId('lesson', HTMLSelectElement);
const seed = byId('seed', HTMLInputElement);
const nodeSelect = byId('through', HTMLSelectElement);
const key = byId('key', HTMLInputElement);

/** @type {SharedRun} */
let run = { seed: storySeed, story: firstLesson };
/** @type {Player | undefined} */
let player;

for (const [story, name] of lessons) {
  lesson.append(html('option', { value: story }, `${lesson.length}. ${name}`));
}
for (const [story, { name }] of sandboxes) lesson.append(html('option', { value: story }, name));
byId('console', HTMLAnchorElement).hidden = !location.pathname.endsWith('/ui/playground/');

lesson.addEventListener('change', () => changeRun({ seed: run.seed, story: lesson.value }));
seed.addEventListener('change', () => {
  const { traceHash: _ofOtherSeed, ...rest } = run;
  if (seed.reportValidity()) changeRun({ ...rest, seed: Number(seed.value) });
});
byId('choice', HTMLFormElement).addEventListener('submit', (event) => event.preventDefault());
onClick('play', () => player?.toggle());
onClick('step', () => player?.step());
onClick('restart', () => void startRun(run));
onClick('split', () => {
  const { selected, others } = getSelection();
  if (selected.length > 0 && others.length > 0) split(selected, others);
  else showCaption('Which nodes?', 'In the table, tick the nodes to split off from the others.', true);
});
onClick('mend', () => player?.runCommand('heal'));
onClick('read', () => player?.runCommand('get', nodeSelect.value, key.value));
onClick('delete', () => player?.runCommand('delete', nodeSelect.value, key.value));
onClick('share', () => void share());
onSubmit('request', () =>
  player?.runCommand('put', nodeSelect.value, key.value, byId('value', HTMLInputElement).value),
);
onSubmit('other', () => player?.runCommand(...splitArgs(byId('command', HTMLInputElement).value)));
addPointerHandlers({ onNode: (id) => player?.killOrStart(id), onSplit: split });
addEventListener('hashchange', () => void open());
await open();

/** Starts the run that the URL describes, or the first lesson. */
async function open() {
  try {
    await startRun(parseRunLink(location.hash) ?? run);
  } catch (error) {
    await startRun({ seed: storySeed, story: firstLesson });
    showCaption(
      error instanceof Error ? error.message : String(error),
      'Here is the first lesson instead.',
      true,
    );
  }
}

/**
 * Starts a run that the user has chosen. A link in the address bar would now describe another run.
 * @param {SharedRun} target
 */
function changeRun(target) {
  history.replaceState(null, '', target.story === undefined ? location.pathname : formatRunLink(target));
  void startRun(target);
}

/** @param {SharedRun} target */
async function startRun(target) {
  const { story = '', steps } = target;
  const { name, text } =
    steps === undefined ? (sandboxes.get(story) ?? (await loadLesson(story))) : createSharedStory(steps);
  run = target;
  const { summary, steps: storySteps } = readStory(text);
  player?.stop();
  const started = new Player(run.seed, storySteps, {
    onStep: () => showLink(started),
    onEnd: showEndCaption,
  });
  player = started;
  seed.value = String(run.seed);
  lesson.value = story;
  setText(byId('title', HTMLElement), name);
  setText(byId('idea', HTMLElement), summary);
  setText(byId('shared', HTMLElement), '');
  const [first] = storySteps;
  showCaption('Press Play, or take one step at a time.', first?.kind === 'prose' ? first.text : '');
  await started.start();
}

/** @param {readonly string[]} steps */
function createSharedStory(steps) {
  return { name: 'A shared run', text: [`# it has ${steps.length} steps`, '', ...steps].join('\n') };
}

/**
 * @param {string[]} left
 * @param {string[]} right
 */
function split(left, right) {
  player?.runCommand('partition', ...left, '|', ...right);
}

/** @param {Player} shown */
function showLink({ script }) {
  const traceHash = script.done.at(-1)?.report.traceHash ?? '';
  setText(byId('hash', HTMLElement), traceHash);
  setText(byId('terminal', HTMLElement), `npx mini-dynamo simulate --story '${buildLink(script)}'`);
}

/** Shows the closing message of a run that the user has not changed. */
function showEndCaption() {
  const traceHash = player?.script.done.at(-1)?.report.traceHash;
  if (run.traceHash === undefined) {
    showCaption('That was the lesson.', 'Keep experimenting, or choose the next lesson.');
  } else if (run.traceHash === traceHash) {
    showCaption('This was the run that was shared.', `Its trace hash is the same: ${traceHash}.`);
  } else {
    showCaption(
      'This is not the run that was shared.',
      'It was made with another version of mini-dynamo.',
      true,
    );
  }
}

/**
 * The link of the run so far; the link of the lesson while that is unchanged.
 * @param {Player['script']} script
 */
function buildLink({ done, isChanged }) {
  const { seed, story } = run;
  if (!isChanged && story !== undefined && !sandboxes.has(story)) return formatRunLink({ seed, story });
  const traceHash = done.at(-1)?.report.traceHash ?? '';
  return formatRunLink({ seed, steps: done.map(({ text }) => text), traceHash });
}

async function share() {
  if (player === undefined) return;
  const status = byId('shared', HTMLElement);
  const link = buildLink(player.script);
  if (link.length > linkLengthMax) {
    setText(status, 'This run is too long for a link. Start over and use fewer steps.');
    return;
  }
  // Setting `location.hash` would restart the run.
  history.replaceState(null, '', link);
  try {
    await navigator.clipboard.writeText(location.href);
    setText(status, 'The link is copied.');
  } catch {
    // Browsers allow clipboard access only over HTTPS or from localhost.
    setText(status, 'The link is in the address bar: copy it from there.');
  }
}

/** @param {string} story */
async function loadLesson(story) {
  const name = lessons.get(story);
  if (name === undefined) throw new Error(`There is no lesson ${story}.`);
  /** @type {{ default: string }} */
  const { default: text } = await import(`../../src/sim/stories/${story}.story`);
  return { name, text };
}

/**
 * @param {string} id
 * @param {() => void} listener
 */
function onClick(id, listener) {
  byId(id, HTMLButtonElement).addEventListener('click', listener);
}

/**
 * @param {string} id
 * @param {() => void} listener
 */
function onSubmit(id, listener) {
  byId(id, HTMLFormElement).addEventListener('submit', (event) => {
    event.preventDefault();
    listener();
  });
}
