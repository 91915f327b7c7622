import assert from 'node:assert/strict';
import { test } from 'node:test';
import { networkLimits } from '../network-limits.ts';
import { LogThrottle } from './log-throttle.ts';

const later = networkLimits.connectionLogIntervalMs;

test('a message is logged once, and again only after it changed', () => {
  const log = new LogThrottle();
  assert.equal(log.shouldLog('n2', 'refused', 0), true);
  assert.equal(log.shouldLog('n2', 'refused', 100 * later), false);
  assert.equal(log.shouldLog('n2', 'unreachable', 101 * later), true);
  assert.equal(log.shouldLog('n2', 'refused', 102 * later), true);
});

test('each source has its own messages', () => {
  const log = new LogThrottle();
  assert.equal(log.shouldLog('n2', 'refused', 0), true);
  assert.equal(log.shouldLog('n3', 'refused', 0), true);
});

test('a source whose message keeps changing is logged once per interval', () => {
  const log = new LogThrottle();
  let logged = 0;
  for (let nowMs = 0; nowMs < 10 * later; nowMs++)
    if (log.shouldLog('n2', `message ${nowMs}`, nowMs)) logged += 1;
  assert.equal(logged, 10);
});

test('after a recovery the same failure is logged again', () => {
  const log = new LogThrottle();
  log.shouldLog('n2', 'refused', 0);
  log.reset('n2');
  assert.equal(log.shouldLog('n2', 'refused', 1), true);
});

test('only a limited number of recent sources is remembered', () => {
  const log = new LogThrottle();
  for (let source = 0; source <= networkLimits.connectionLogSourcesMax; source++)
    log.shouldLog(`source ${source}`, 'x', 0);
  assert.equal(log.shouldLog(`source ${networkLimits.connectionLogSourcesMax}`, 'x', later), false);
  assert.equal(log.shouldLog('source 1', 'x', later), false);
  assert.equal(log.shouldLog('source 0', 'x', later), true, 'the oldest was forgotten');
});
