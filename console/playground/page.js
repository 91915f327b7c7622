/**
 * DOM helpers. Text is never inserted as HTML, so keys and values may contain any characters.
 *
 * The console is plain JavaScript with its types in comments, so a node serves these files as they are.
 */

/** @typedef {Record<string, string>} Attributes */

/** A node that has not replied within this time counts as unreachable. */
export const answerMs = 5_000;

/**
 * The element of the page with this id.
 * @template {Element} Type
 * @param {string} id
 * @param {new () => Type} type
 * @returns {Type}
 */
export function byId(id, type) {
  const element = document.getElementById(id);
  if (element instanceof type) return element;
  throw new TypeError(`the page has no ${type.name} #${id}`);
}

/**
 * @param {string} name
 * @param {Attributes} attributes
 * @param {(Node | string)[]} children
 * @returns {HTMLElement}
 */
export function html(name, attributes = {}, ...children) {
  return populate(document.createElement(name), attributes, children);
}

/**
 * @param {string} name
 * @param {Attributes} attributes
 * @param {(Node | string)[]} children
 * @returns {SVGElement}
 */
export function svg(name, attributes = {}, ...children) {
  return populate(document.createElementNS('http://www.w3.org/2000/svg', name), attributes, children);
}

/**
 * The CSS class for the colour of a member.
 * @param {number} index
 */
export function colourClass(index) {
  return `node-${index % 8}`;
}

/**
 * Replaces the text of an element only if it differs, so that screen readers announce each change once.
 * @param {Element} element
 * @param {string} text
 */
export function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/**
 * @template {Element} Type
 * @param {Type} element
 * @param {Attributes} attributes
 * @param {readonly (Node | string)[]} children
 * @returns {Type}
 */
function populate(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
}
