/**
 * Draws a ring of partitions, for the playground and the console. Each arc has the colour of its partition's first owner, and turns grey
 * while that owner is down. The ring is centred on the origin of its group.
 */

import { colourClass, svg } from './page.js';
import { buildArcs, locatePartition } from './ring-arcs.ts';

export const ringRadius = 80;

/**
 * Returns a group with one path for each member, and a mark at the partition of a key.
 * @param {readonly string[]} firstOwners the first owner of each partition
 * @param {readonly { id: string, colour: number, isDown: boolean }[]} members
 * @param {{ label: string, partition: number | undefined }} options `label` is written in the centre
 */
export function drawRing(firstOwners, members, { label, partition }) {
  const arcs = buildArcs(firstOwners);
  const paths = members.map(({ id, colour, isDown }) =>
    svg(
      'path',
      {
        class: isDown ? 'down' : colourClass(colour),
        d: arcs.flatMap((arc) => (arc.owner === id ? formatArc(arc) : [])).join(''),
      },
      svg('title', {}, isDown ? `${id}, down` : id),
    ),
  );
  const ring = svg('g', { class: 'partitions' }, ...paths, svg('text', { class: 'region' }, label));
  if (partition === undefined) return ring;
  const { x, y } = pointAt(locatePartition(firstOwners, partition), ringRadius);
  const title = svg('title', {}, `the key is in partition ${partition}`);
  ring.append(svg('circle', { class: 'position', cx: x, cy: y, r: '3.2' }, title));
  return ring;
}

/**
 * The point at a fraction of the circle, clockwise from the top.
 * @param {number} fraction
 * @param {number} distance
 */
export function pointAt(fraction, distance) {
  const angle = 2 * Math.PI * fraction;
  return { x: (distance * Math.sin(angle)).toFixed(2), y: (-distance * Math.cos(angle)).toFixed(2) };
}

/** @param {import('./ring-arcs.ts').Arc} arc */
function formatArc({ from, to }) {
  // Draw two halves: an SVG arc cannot be a full circle, which a single owner would need.
  const [start, ...ends] = [from, (from + to) / 2, to].map((fraction) => {
    const { x, y } = pointAt(fraction, ringRadius);
    return `${x} ${y}`;
  });
  return `M${start}${ends.map((end) => `A${ringRadius} ${ringRadius} 0 0 1 ${end}`).join('')}`;
}
