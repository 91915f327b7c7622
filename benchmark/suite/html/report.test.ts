import assert from 'node:assert/strict';
import { test } from 'node:test';

import { sampleResults } from '../sample-results.ts';
import { chartHtml } from './chart.ts';
import { findExternalReferences, reportHtml } from './write-report.ts';

const html = reportHtml(sampleResults);

test('the report refers to nothing outside of itself', () => {
  assert.deepEqual(findExternalReferences(html), []);
});

for (const planted of [
  '<script>1</script>',
  '<img src="x.png">',
  '<link rel="stylesheet" href="x.css">',
  '<a href="https://example.org/">x</a>',
  '<style>@import "x.css"</style>',
  '<p style="background: url(x.png)">',
]) {
  test(`${planted} in a report would be noticed`, () => {
    assert.equal(findExternalReferences(html.replace('</body>', `${planted}</body>`)).length, 1);
  });
}

test('every link within the report leads somewhere', () => {
  const ids = new Set(Array.from(html.matchAll(/ id="([^"]+)"/g), ([, id]) => id));
  const links = Array.from(html.matchAll(/ href="#([^"]+)"/g), ([, id]) => id);
  assert.ok(links.length > 0);
  assert.deepEqual(
    links.filter((id) => !ids.has(id)),
    [],
  );
});

test('names from outside cannot become markup', () => {
  assert.ok(html.includes('a &lt;fast&gt; processor'));
  assert.ok(!html.includes('<fast>'));
});

test('the report shows medians with the minimum and the maximum, and ratios round by round', () => {
  assert.ok(html.includes('2,000 <small>(1,000 to 3,000)</small>'));
  // 1,000 by 500 and 3,000 by 1,000: the ratio of the medians would be 2.67.
  assert.ok(html.includes('2.5 <small>(2 to 3)</small>'));
});

test('a column without known values is omitted', () => {
  assert.ok(html.includes('bytes to disk'));
  assert.ok(!html.includes('bytes between nodes</th>'));
});

test('a chart labels each point with its values, and escapes names', () => {
  const point = { x: 1, y: { min: 50, median: 75, max: 100, count: 3 } };
  const chart = chartHtml({
    title: 'some & other',
    xTitle: 'x',
    xKind: 'point',
    xText: String,
    yKind: 'linear',
    mark: 'line',
    series: [{ colour: 0, name: '<one>', points: [point] }],
  });
  assert.ok(chart.includes('some &amp; other'));
  assert.ok(chart.includes('<title>&lt;one&gt;, 1: 75 (50 to 100)</title>'));
});
