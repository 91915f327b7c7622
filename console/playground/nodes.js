/** The table of nodes: their data and hints, with a button and a checkbox each for keyboard users. */

import { byId, colourOf, html, setText } from './page.js';

/** @import { NodeView } from '../../src/playground/run-report.ts' */

const body = byId('nodes', HTMLElement);
const through = byId('through', HTMLSelectElement);

/**
 * @param {readonly NodeView[]} nodes
 * @param {(id: string) => void} onButton
 */
export function showNodes(nodes, onButton) {
  // Reuse the rows, since one of their buttons may have the focus.
  if ([...body.children].map(({ id }) => id).join() !== nodes.map(({ id }) => `row-${id}`).join()) {
    body.replaceChildren(...nodes.map(({ id }) => rowOf(id, onButton)));
    through.replaceChildren(...nodes.map(({ id }) => html('option', {}, id)));
  }
  for (const [index, { id, state, copies, hints }] of nodes.entries()) {
    const [name, holds, keeps, button] = body.children[index]?.querySelectorAll('th, .copies, button') ?? [];
    if (name === undefined || holds === undefined || keeps === undefined || button === undefined) continue;
    name.className = `swatch ${state === 'up' ? colourOf(index) : 'down'}`;
    const held = copies.map(({ key, value, isNewest }) => {
      const text = value === undefined ? `${key} is deleted` : `${key}: ${value}`;
      return isNewest ? text : `${text} (older)`;
    });
    setText(holds, held.join('\n') || '–');
    setText(keeps, hints.map(({ target, count }) => `${count} for ${target}`).join('\n') || '–');
    const deed = state === 'down' ? 'Start' : 'Kill';
    setText(button, deed);
    button.setAttribute('aria-label', `${deed} ${id}`);
  }
}

/** The nodes whose boxes are ticked, and the others. */
export function chosenNodes() {
  const boxes = [...body.querySelectorAll('input')];
  const idsOf = (/** @type {boolean} */ isChosen) =>
    boxes.filter(({ checked }) => checked === isChosen).map(({ value }) => value);
  return { chosen: idsOf(true), others: idsOf(false) };
}

/**
 * @param {string} id
 * @param {(id: string) => void} onButton
 */
function rowOf(id, onButton) {
  const button = html('button', { type: 'button' });
  button.addEventListener('click', () => onButton(id));
  return html(
    'tr',
    { id: `row-${id}` },
    html('th', { scope: 'row' }, html('span', {}, id)),
    html('td', { class: 'copies' }),
    html('td', { class: 'copies' }),
    html('td', {}, html('input', { type: 'checkbox', value: id, 'aria-label': `Split off ${id}` })),
    html('td', {}, button),
  );
}
