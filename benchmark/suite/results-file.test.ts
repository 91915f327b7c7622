import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

import { mergeResults, readResults, resultsToKeep, writeResults } from './results-file.ts';
import { sectionNames, type Results, type Section } from './results.ts';
import { sampleResults, sampleSection } from './sample-results.ts';

function withFile(body: (path: string) => void): void {
  const folder = mkdtempSync(join(tmpdir(), 'mini-dynamo-results-'));
  try {
    body(join(folder, 'deeper', 'results.json'));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

test('results round-trip through their file', () => {
  withFile((path) => {
    assert.equal(readResults(path), undefined);
    writeResults(path, sampleResults);
    assert.deepEqual(readResults(path), sampleResults);
  });
});

test('a file of another format is refused, not overwritten', () => {
  withFile((path) => {
    writeResults(path, sampleResults);
    writeFileSync(path, JSON.stringify({ ...sampleResults, format: 0 }));
    assert.throws(() => readResults(path), /no results file of this format/);
  });
});

test('newly measured sections replace their earlier results, and the other sections stay', () => {
  const older: Section = { ...sampleSection, commit: 'older' };
  const before: Results = { ...sampleResults, sections: { concurrency: older, nodes: older } };
  const merged = mergeResults(before, { ...sampleResults, sections: { concurrency: sampleSection } });
  assert.deepEqual(merged.sections, { concurrency: sampleSection, nodes: older });
});

test('a server that was skipped earlier and is measured now is no longer listed as skipped', () => {
  const [server] = sampleResults.servers;
  assert.ok(server !== undefined);
  const skipped = [
    { name: server.name, reason: 'was not there' },
    { name: 'another', reason: 'is not there' },
  ];
  const merged = mergeResults({ ...sampleResults, servers: [], skipped }, sampleResults);
  assert.deepEqual(
    merged.skipped.map(({ name }) => name),
    ['another'],
  );
});

test("results of two machines are not mixed: a full run replaces the other machine's results, and a partial run is refused", () => {
  const { cpu, cores } = sampleResults.machine;
  assert.equal(resultsToKeep(undefined, { cpu, cores }, ['nodes']), undefined);
  assert.equal(resultsToKeep(sampleResults, { cpu, cores }, sectionNames), sampleResults);
  for (const other of [
    { cpu, cores: cores + 1 },
    { cpu: 'another', cores },
  ]) {
    assert.equal(resultsToKeep(sampleResults, other, sectionNames), undefined);
    assert.throws(() => resultsToKeep(sampleResults, other, ['nodes']), /another machine .* --out/);
  }
});
