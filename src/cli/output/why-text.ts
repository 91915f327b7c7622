/** Formats the reply of `/debug/why` as human-readable text. */

import type * as z from 'zod';

import { joinedActor } from '../../core/siblings/sibling-record.ts';
import type { whySchema } from '../../frontends/http/openapi/response-schemas.ts';
import { describeArrival, summarizeWhy } from '../../frontends/http/monitoring/why-summary.ts';
import { formatBytes, formatTable } from '../../program/terminal.ts';

type Why = z.infer<typeof whySchema>;
type Copy = Why['hints'][number] | NonNullable<Why['nodes'][number]['copy']>;
type Node = Why['nodes'][number];

/** Formats the key's placement, one line per relevant node and per hint, and a conclusion. */
export function whyText(why: Why): string {
  const { token, partition, owners, fallbacks, newest, collection, hints } = why;
  const lines = [
    `token ${token}, partition ${partition}, owners ${owners.join(' ')}` +
      (fallbacks.length === 0 ? '' : `, fallbacks ${fallbacks.join(' ')}`),
  ];
  if (newest !== null) {
    const at = new Date(newest.ts).toISOString();
    const version = `${newest.ts}-${newest.counter}-${newest.actor}`;
    const by =
      newest.actor === joinedActor ? 'merged from writes up to' : `timestamped by ${newest.writer_id} at`;
    lines.push(`newest version ${version}, ${by} ${at}`);
  }
  if (collection !== undefined && collection !== null) {
    const { type, elements, bytes } = collection;
    lines.push(`${type.replace('_', ' ')} of ${elements} elements, about ${formatBytes(bytes)}`);
  }
  const shown = why.nodes.filter(isOfInterest);
  const heading = ['NODE', 'ROLE', 'HOLDS', 'VERSION', 'SIZE', 'CHECKSUM', 'SOURCE'];
  lines.push('', formatTable([heading, ...shown.map(rowOf)]));
  for (const hint of hints) {
    lines.push(`hint: ${hint.holder} keeps ${describe(hint)} for ${hint.target} (${dotOf(hint)})`);
  }
  lines.push(...siblingLines(why), '', summarizeWhy(why));
  return lines.join('\n');
}

/** Formats one line per sibling, listing the nodes that store it. */
function siblingLines({ nodes }: Why): string[] {
  const holders = new Map<string, string[]>();
  const lines = new Map<string, string>();
  for (const { id, copy } of nodes) {
    for (const sibling of copy?.siblings ?? []) {
      const name = dotOf(sibling);
      holders.set(name, [...(holders.get(name) ?? []), id]);
      const until = sibling.expires_at_ms === undefined ? '' : `, ${describe(sibling)}`;
      const at = new Date(sibling.ts).toISOString();
      const size = formatBytes(sibling.bytes);
      lines.set(name, `sibling ${name}, ${size}, written through ${sibling.writer_id} at ${at}${until}`);
    }
  }
  return [...lines].map(([name, line]) => `${line}: on ${holders.get(name)?.join(' ')}`);
}

function isOfInterest(node: Node): boolean {
  return node.role === 'owner' || node.copy !== null || node.failure !== null;
}

function rowOf(node: Node): readonly string[] {
  const { id, role, copy } = node;
  // A node that may have lost writes is not authoritative. If it has no copy, the key may still exist.
  const remark = node.witness === false ? ' (may have lost writes)' : '';
  if (node.state !== 'answered') return [id, role, node.state, '-', '-', '-', '-'];
  if (node.failure !== null) return [id, role, node.failure, '-', '-', '-', '-'];
  if (copy === null) return [id, role, `nothing${remark}`, '-', '-', '-', '-'];
  const age = copy.newest ? 'newest' : 'older';
  return [
    id,
    role,
    `${describe(copy)}, ${age}${remark}`,
    dotOf(copy),
    formatBytes(copy.bytes),
    copy.checksum,
    describeArrival(id, copy),
  ];
}

function describe(copy: Copy): string {
  if (copy.deleted) return 'tombstone';
  if (copy.siblings !== undefined && copy.siblings.length > 1) return `${copy.siblings.length} siblings`;
  if (copy.expires_at_ms === undefined) return 'value';
  const at = new Date(copy.expires_at_ms).toISOString();
  return copy.expired === true ? `expired at ${at}` : `value, expires ${at}`;
}

function dotOf(copy: Copy): string {
  return `${copy.ts}-${copy.counter}-${copy.actor}`;
}
