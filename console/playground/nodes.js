/** The table of nodes: their data and hints, with a button and a checkbox each for keyboard users. */

import { byId, colourClass, html, setText } from './page.js';

/** @import { NodeView } from '../../src/playground/run-report.ts' */

const body = byId('nodes', HTMLElement);
const nodeSelect = byId('through', HTMLSelectElement);

/**
 * @param {readonly NodeView[]} nodes
 * @param {(id: string) => void} onButton
 */
export function showNodes(nodes, onButton) {
  // Reuse the rows, since one of their buttons may have the focus.
  if ([...body.children].map(({ id }) => id).join() !== nodes.map(({ id }) => `row-${id}`).join()) {
    body.replaceChildren(...nodes.map(({ id }) => createRow(id, onButton)));
    nodeSelect.replaceChildren(...nodes.map(({ id }) => html('option', {}, id)));
  }
  for (const [index, { id, state, copies, hints }] of nodes.entries()) {
    const [name, copiesCell, hintsCell, button] =
      body.children[index]?.querySelectorAll('th, .copies, button') ?? [];
    if (name === undefined || copiesCell === undefined || hintsCell === undefined || button === undefined)
      continue;
    name.className = `swatch ${state === 'up' ? colourClass(index) : 'down'}`;
    const lines = copies.map(({ key, value, isNewest }) => {
      const text = value === undefined ? `${key} is deleted` : `${key}: ${value}`;
      return isNewest ? text : `${text} (older)`;
    });
    setText(copiesCell, lines.join('\n') || '–');
    setText(hintsCell, hints.map(({ target, count }) => `${count} for ${target}`).join('\n') || '–');
    const action = state === 'down' ? 'Start' : 'Kill';
    setText(button, action);
    button.setAttribute('aria-label', `${action} ${id}`);
  }
}

/** The nodes whose boxes are ticked, and the others. */
export function getSelection() {
  const boxes = [...body.querySelectorAll('input')];
  const listIds = (/** @type {boolean} */ isSelected) =>
    boxes.filter(({ checked }) => checked === isSelected).map(({ value }) => value);
  return { selected: listIds(true), others: listIds(false) };
}

/**
 * @param {string} id
 * @param {(id: string) => void} onButton
 */
function createRow(id, onButton) {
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
