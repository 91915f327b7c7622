/** `/metrics`: the metrics of `metric-table.ts` in Prometheus' text format 0.0.4. */

import { durationBoundsMs, Durations } from '../../../core/latency/latency-histogram.ts';
import { metrics, type MetricsSources, type Sample } from './metric-table.ts';

export const metricsContentType = 'text/plain; version=0.0.4; charset=utf-8';

export function metricsText(sources: MetricsSources): string {
  let text = '';
  for (const { name, type, help, read } of metrics) {
    const value = read(sources);
    if (value === undefined) continue;
    const samples: readonly Sample[] =
      typeof value === 'number' || value instanceof Durations ? [[{}, value]] : value;
    text += `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
    for (const [labels, sample] of samples) {
      text += typeof sample === 'number' ? line(name, labels, sample) : histogramText(name, labels, sample);
    }
  }
  return text;
}

function histogramText(name: string, labels: Sample[0], durations: Durations): string {
  const { cumulative, sumMs } = durations;
  let text = '';
  for (const [index, count] of cumulative.entries()) {
    const boundMs = durationBoundsMs[index];
    text += line(
      `${name}_bucket`,
      { ...labels, le: boundMs === undefined ? '+Inf' : `${boundMs / 1_000}` },
      count,
    );
  }
  return (
    text + line(`${name}_sum`, labels, sumMs / 1_000) + line(`${name}_count`, labels, cumulative.at(-1) ?? 0)
  );
}

function line(name: string, labels: Sample[0], value: number): string {
  const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escaped(text)}"`);
  const text = value === Infinity ? '+Inf' : `${value}`;
  return `${name}${pairs.length === 0 ? '' : `{${pairs.join(',')}}`} ${text}\n`;
}

function escaped(text: string): string {
  return text
    .replaceAll('\\', String.raw`\\`)
    .replaceAll('"', String.raw`\"`)
    .replaceAll('\n', String.raw`\n`);
}
