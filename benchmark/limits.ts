/**
 * Measures the peak memory and the longest stall of one node with a small heap, for every family of commands and routes with large
 * requests or replies. Each family is sent first from a lone client, and then pipelined from many connections, beside clients that never
 * read. A stall is the longest CPU time for which the node serves nothing else.
 *
 * Exits with 1 if the node dies, if the lone client is refused, or if a request ends with neither its reply nor a refusal for overload.
 *
 *   node benchmark/limits.ts
 *   node benchmark/limits.ts --only 'HGETALL|MGET' --elements 100000 --largest 0
 */

import { parseArgs } from 'node:util';

import { marker, sendAndRead, sendUnread, type Outcome } from './limits/clients.ts';
import { fillPipelines, createLoads, type Load } from './limits/loads.ts';
import { sendPipeline, withSmallNode, type SmallNode } from './limits/small-node.ts';

const text = (value: string) => ({ type: 'string', default: value }) as const;
const { values: options } = parseArgs({
  options: {
    heap: text('256'),
    connections: text('100'),
    pipeline: text('4'),
    elements: text('10000'),
    largest: text('1000000'),
    only: text(''),
  },
});
const sizes = { elements: Number(options.elements), largest: Number(options.largest) };
const mebibytes = (bytes: number): number => Math.round(bytes / 2 ** 20);

/** Runs one load, prints its row, and returns what went wrong. */
async function measure(node: SmallNode, load: Load): Promise<readonly string[]> {
  const { port } = node;
  const connections = Math.ceil(Number(options.connections) / (load.isLargest === true ? 20 : 1));
  const pipeline = load.isLargest === true ? 1 : Number(options.pipeline);
  await node.report();
  const alone = await sendAndRead(port, load, 0, 1);
  const { stallCpuMs: aloneMs } = await node.report();
  const unread = Array.from({ length: Math.ceil(connections / 10) }, (_, at) =>
    sendUnread(port, load, at, 4 * pipeline),
  );
  const reading = Array.from({ length: connections }, (_, at) => sendAndRead(port, load, at, pipeline));
  const outcomes = (await Promise.all(reading)).flat();
  for (const socket of unread) socket.resetAndDestroy();
  const { stallCpuMs, peakResidentBytes, peakHeapBytes } = await node.report();
  const count = (wanted: Outcome['kind']): number => outcomes.filter(({ kind }) => kind === wanted).length;
  const figures = [
    count('reply'),
    count('refused'),
    mebibytes(peakResidentBytes),
    mebibytes(peakHeapBytes),
    aloneMs,
    stallCpuMs,
  ];
  console.log(`| \`${load.name}\` | ${figures.map(Math.round).join(' | ')} |`);
  return [...alone, ...outcomes.filter(({ kind }) => kind === 'failed')].flatMap((outcome) =>
    outcome.kind === 'reply' ? [] : `${load.name}: ${outcome.text}`,
  );
}

await withSmallNode(Number(options.heap), async (node) => {
  for (const commands of [[['SET', marker.key, marker.value]], ...fillPipelines(sizes)]) {
    const error = await sendPipeline(node, commands);
    if (error !== undefined) throw new Error(`could not write the data: ${error}`);
  }
  console.log(
    '| load | replies | refusals | peak RSS, MiB | peak heap, MiB | stall alone, ms | stall under load, ms |',
  );
  console.log('|---|--:|--:|--:|--:|--:|--:|');
  for (const load of createLoads(sizes)) {
    if (!new RegExp(options.only).test(load.name) || (load.isLargest === true && sizes.largest === 0))
      continue;
    for (const problem of new Set(await measure(node, load))) {
      console.error(problem);
      process.exitCode = 1;
    }
  }
});
