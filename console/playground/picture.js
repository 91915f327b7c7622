/**
 * Draws the nodes inside their ring, and animates the messages between them. Reports clicks on a node and lines dragged between nodes to
 * the listeners. Keyboard users have buttons for both actions.
 */

import { byId, colourClass, setText, svg } from './page.js';
import { drawRing } from './ring.js';

/** @import { AnimatedMessage, NodeView, RunReport, Scene } from '../../src/playground/run-report.ts' */
/** @typedef {{ x: number, y: number }} Point */

const picture = byId('ring', SVGSVGElement);
const reducedMotion = matchMedia('(prefers-reduced-motion: reduce)');
/** Nodes stand on a circle of this radius. */
const distance = 44;
/** Half the width of one ring's picture, and the distance between the centres of two rings. */
const halfWidth = 87;
const ringSpacing = 222;
const valueLengthMax = 8;
/** A shorter drag counts as a click. */
const clickDistanceMax = 5;

/** @type {Map<string, Point>} */
let positions = new Map();
/** @type {string | undefined} */
let currentKey;

/** @param {RunReport} report the nodes show their copies of `report.key` */
export function drawCluster({ nodes, brokenLinks, rings, remoteRegion, partition, key }) {
  currentKey = key;
  const centres = rings.map((_, ring) => ring * ringSpacing);
  positions = new Map(
    rings.flatMap(({ nodes: ids }, ring) =>
      ids.map((id, index) => {
        const { x, y } = pointAt(index / ids.length);
        return [id, { x: x + (centres[ring] ?? 0), y }];
      }),
    ),
  );
  const width = 2 * halfWidth + (centres.at(-1) ?? 0);
  picture.setAttribute('viewBox', `${-halfWidth} ${-halfWidth} ${width} ${2 * halfWidth}`);
  for (const old of picture.querySelectorAll('.partitions, .link, .cut, .node, .far')) old.remove();
  const members = nodes.map(({ id, state }, colour) => ({ id, colour, isDown: state === 'down' }));
  for (const [index, { region, nodes: ids, primaries }] of rings.entries()) {
    const ringMembers = members.filter(({ id }) => ids.includes(id));
    const ring = drawRing(primaries, ringMembers, { label: region, partition });
    ring.setAttribute('transform', `translate(${centres[index] ?? 0} 0)`);
    picture.append(ring);
  }
  const isCut = new Set(brokenLinks.map((pair) => pair.join()));
  const links = rings.flatMap(({ nodes: ids }) =>
    ids.flatMap((id, index) =>
      ids
        .slice(index + 1)
        .map((other) =>
          createLine(positionOf(id), positionOf(other), isCut.has(`${id},${other}`) ? 'cut' : 'link'),
        ),
    ),
  );
  if (remoteRegion !== undefined)
    drawRegionLink(
      remoteRegion,
      rings[0]?.nodes.length === brokenLinks.length / (rings[1]?.nodes.length ?? 1),
    );
  const nodeCountMax = Math.max(2, ...rings.map(({ nodes: ids }) => ids.length));
  // With two rings each is drawn at half the size, so the nodes need a larger radius.
  picture.classList.toggle('two', rings.length > 1);
  const radius = Math.min(rings.length > 1 ? 27 : 20, 0.42 * 2 * distance * Math.sin(Math.PI / nodeCountMax));
  picture.append(...links, ...nodes.map((node, index) => drawNode(node, index, radius)));
}

/**
 * Draws the link between two regions, with its latency and the replication lag.
 * @param {NonNullable<RunReport['remoteRegion']>} far
 * @param {boolean} isCut
 */
function drawRegionLink({ latencyMs, lagMs }, isCut) {
  const [from, to] = [halfWidth, ringSpacing - halfWidth];
  const lagText = lagMs === 0 ? 'in sync' : `${(lagMs / 1_000).toFixed(1)} s behind`;
  const middle = (from + to) / 2;
  const link = svg('g', { class: 'far' });
  link.append(
    createLine({ x: from, y: 0 }, { x: to, y: 0 }, isCut ? 'cut' : 'link'),
    createText(middle, -8, 'kept', isCut ? 'cut' : `${latencyMs} ms`),
    createText(middle, 10, lagMs === 0 ? 'kept' : 'kept behind', lagText),
  );
  picture.append(link);
}

/**
 * @param {NodeView} node
 * @param {number} index
 * @param {number} radius
 */
function drawNode({ id, state, copies, hints }, index, radius) {
  const { x, y } = positionOf(id);
  const copy = copies.find((candidate) => candidate.key === currentKey);
  const value = copy === undefined ? '' : (copy.value ?? 'deleted');
  const hintSummary = hints.map(({ target, count }) => `${count} for ${target}`).join(', ');
  const hintCount = hints.reduce((sum, { count }) => sum + count, 0);
  const hintsText = hintCount === 0 ? '' : `${hintCount} hint${hintCount === 1 ? '' : 's'}`;
  return svg(
    'g',
    { class: `node ${state === 'up' ? colourClass(index) : 'down'}`, 'data-node': id },
    svg(
      'title',
      {},
      [id, state, value, hintSummary && `keeps ${hintSummary}`]
        .filter((fraction) => fraction !== '')
        .join(', '),
    ),
    svg('circle', { cx: x.toFixed(1), cy: y.toFixed(1), r: radius.toFixed(1) }),
    createText(x, y - 4, 'name', id),
    createText(x, y + 4.5, copy?.isNewest === false ? 'copy older' : 'copy', truncate(value)),
    createText(x, y + 12, 'kept', state === 'up' ? hintsText : state),
  );
}

/**
 * Shows the newly stored values immediately.
 * @param {Scene['stored']} stored
 */
export function drawStored(stored) {
  for (const copy of stored) {
    const text = picture.querySelector(`[data-node="${copy.node}"] .copy`);
    if (copy.key !== currentKey || text === null) continue;
    text.classList.remove('older');
    setText(text, truncate(copy.value ?? 'deleted'));
  }
}

/**
 * Animates messages, all at the same time. They stay at their destinations until the returned function is called.
 * @param {readonly AnimatedMessage[]} flights
 * @param {number} durationMs
 */
export function animateMessages(flights, durationMs) {
  const dots = flights.map(({ from, to, purpose, isLost }) => {
    const isLight = ['read', 'claim', 'answer'].includes(purpose);
    const name = `flight ${isLost ? 'lost' : isLight ? 'light' : ''}`;
    const vote = purpose === 'vote' ? '✓' : purpose === 'veto' ? '✗' : undefined;
    const dot =
      vote === undefined
        ? svg('circle', { class: name, r: isLight ? '3' : '4' })
        : svg('text', { class: `ballot ${purpose}` }, vote);
    picture.append(dot);
    const [start, end] = [positionOf(from), positionOf(to)];
    const positionAt = (/** @type {number} */ fraction) =>
      `translate(${start.x + (end.x - start.x) * fraction}px, ${start.y + (end.y - start.y) * fraction}px)`;
    const last = positionAt(isLost ? 0.5 : 0.75);
    dot.animate(
      { transform: reducedMotion.matches ? [last, last] : [positionAt(0.25), last] },
      { duration: durationMs, easing: 'ease-in-out', fill: 'forwards' },
    );
    return dot;
  });
  return () => {
    for (const dot of dots) dot.remove();
  };
}

/**
 * @param {{ onNode: (id: string) => void, onSplit: (left: string[], right: string[]) => void }} listeners
 */
export function addPointerHandlers({ onNode, onSplit }) {
  /** @type {{ from: Point, line: SVGElement, node: string | undefined } | undefined} */
  let drag;
  picture.addEventListener('pointerdown', (event) => {
    const from = toSvgPoint(event);
    const node =
      event.target instanceof Element ? event.target.closest('.node')?.getAttribute('data-node') : null;
    drag = { from, line: createLine(from, from, 'knife'), node: node ?? undefined };
    picture.append(drag.line);
    picture.setPointerCapture(event.pointerId);
  });
  picture.addEventListener('pointermove', (event) => {
    const { x, y } = toSvgPoint(event);
    drag?.line.setAttribute('x2', String(x));
    drag?.line.setAttribute('y2', String(y));
  });
  picture.addEventListener('pointercancel', () => {
    drag?.line.remove();
    drag = undefined;
  });
  picture.addEventListener('pointerup', (event) => {
    if (drag === undefined) return;
    const { from, line, node } = drag;
    const to = toSvgPoint(event);
    line.remove();
    drag = undefined;
    if (Math.hypot(to.x - from.x, to.y - from.y) < clickDistanceMax) {
      if (node !== undefined) onNode(node);
      return;
    }
    const sideOf = (/** @type {string} */ id) => {
      const position = positionOf(id);
      return (to.x - from.x) * (position.y - from.y) > (to.y - from.y) * (position.x - from.x);
    };
    const [first = '', ...others] = positions.keys();
    const otherSide = others.filter((id) => sideOf(id) !== sideOf(first));
    const sameSide = others.filter((id) => !otherSide.includes(id));
    if (otherSide.length > 0) onSplit([first, ...sameSide], otherSide);
  });
}

/** @param {PointerEvent} event */
function toSvgPoint(event) {
  return new DOMPoint(event.clientX, event.clientY).matrixTransform(picture.getScreenCTM()?.inverse());
}

/** @param {string} id */
function positionOf(id) {
  return positions.get(id) ?? { x: 0, y: 0 };
}

/**
 * The position at a fraction of the circle, clockwise from the top.
 * @param {number} fraction
 */
function pointAt(fraction) {
  const angle = 2 * Math.PI * fraction;
  return { x: distance * Math.sin(angle), y: -distance * Math.cos(angle) };
}

/**
 * @param {Point} from
 * @param {Point} to
 * @param {string} name
 */
function createLine(from, to, name) {
  const [x1, y1, x2, y2] = [from.x, from.y, to.x, to.y].map((number) => number.toFixed(1));
  return svg('line', { class: name, x1: `${x1}`, y1: `${y1}`, x2: `${x2}`, y2: `${y2}` });
}

/**
 * @param {number} x
 * @param {number} y
 * @param {string} name
 * @param {string} text
 */
function createText(x, y, name, text) {
  return svg('text', { class: name, x: x.toFixed(1), y: y.toFixed(1) }, text);
}

/** @param {string} text */
function truncate(text) {
  const characters = Array.from(new Intl.Segmenter().segment(text), ({ segment }) => segment);
  return characters.length > valueLengthMax ? `${characters.slice(0, valueLengthMax - 1).join('')}…` : text;
}
