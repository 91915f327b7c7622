/** Renders the summary at the top of the report. */

import type { Results } from '../results.ts';
import { describeConditions, summarize, type SummaryTable } from '../summary.ts';
import { cellHtml, escapeHtml } from './number-text.ts';
import type { Legend } from './section-html.ts';

export function summaryHtml(results: Results, legend: Legend): string {
  const tables = summarize(results);
  if (tables.length === 0) return '';
  return [
    '<section id="summary"><h2>At a glance</h2>',
    '<p>Values of 100 bytes unless stated, keys drawn evenly. CPU is that of all processes of a server together. Figures are medians, with the least and the greatest run; they depend on this machine, ratios less so.</p>',
    `<p>${escapeHtml(describeConditions(results))}</p>`,
    ...tables.map((table) => tableHtml(table, legend)),
    '</section>',
  ].join('\n');
}

function tableHtml({ columns, rows }: SummaryTable, { names }: Legend): string {
  const colours = [...names.keys()];
  const heads = columns.map((column) => `<th>${escapeHtml(column)}</th>`).join('');
  const lines = rows.map(({ server, name, cells }) => {
    const text = escapeHtml(name);
    const head =
      server === undefined
        ? `<th>${text}</th>`
        : `<th class="server c${colours.indexOf(server)}"><i></i>${text}</th>`;
    return `<tr>${head}${cells.map((cell) => `<td>${cellHtml(cell)}</td>`).join('')}</tr>`;
  });
  return `<div class="wide"><table><thead><tr>${heads}</tr></thead><tbody>${lines.join('')}</tbody></table></div>`;
}
