/** The ring of partitions: each arc has the colour of its first owner, and turns grey while that node is down. */

import { byId, colourClass, svg } from './page.js';

const radius = 80;
const picture = byId('ring', SVGSVGElement);

/** @import { RingView } from '../../src/playground/run-report.ts' */

/**
 * Draws one path for each node of a ring, and a mark at the partition of the key.
 * @param {RingView} ring
 * @param {readonly { id: string, state: string }[]} members the nodes of all rings; their order determines the colours
 * @param {{ x: number, partition: number | undefined }} place
 */
export function drawRing({ region, nodes, primaries }, members, { x, partition }) {
  const arcs = members.flatMap(({ id, state }, index) => {
    if (!nodes.includes(id)) return [];
    const isDown = state === 'down';
    const path = svg('path', { class: isDown ? 'down' : colourClass(index), d: buildArcPath(id, primaries) });
    path.append(svg('title', {}, isDown ? `${id}, down` : id));
    return [path];
  });
  const name = svg('text', { class: 'region', x: '0', y: '0' }, region);
  const ring = svg('g', { class: 'partitions', transform: `translate(${x} 0)` }, ...arcs, name);
  if (partition !== undefined) ring.append(createMarker(partition, primaries.length));
  picture.append(ring);
}

/**
 * Points at the partition of a key.
 * @param {number} partition
 * @param {number} partitions
 */
function createMarker(partition, partitions) {
  const { x, y } = pointAt((partition + 0.5) / partitions, radius - 20);
  const mark = svg('circle', { class: 'mark', cx: x, cy: y, r: '5' });
  mark.append(svg('title', {}, `the key is in partition ${partition}`));
  return mark;
}

/**
 * @param {string} id
 * @param {readonly string[]} firstOwners
 */
function buildArcPath(id, firstOwners) {
  let path = '';
  for (const [partition, owner] of firstOwners.entries()) {
    if (owner !== id) continue;
    // Draw two halves: an SVG arc cannot be a full circle, which a single partition would need.
    const [from, ...others] = [0, 0.5, 1].map((fraction) =>
      pointAt((partition + fraction) / firstOwners.length, radius),
    );
    path += `M${from?.x} ${from?.y}`;
    for (const { x, y } of others) path += `A${radius} ${radius} 0 0 1 ${x} ${y}`;
  }
  return path;
}

/**
 * The point at a fraction of the circle, clockwise from the top.
 * @param {number} fraction
 * @param {number} distance
 */
function pointAt(fraction, distance) {
  const angle = 2 * Math.PI * fraction;
  return { x: (distance * Math.sin(angle)).toFixed(2), y: (-distance * Math.cos(angle)).toFixed(2) };
}
