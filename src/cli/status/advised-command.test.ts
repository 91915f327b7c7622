import assert from 'node:assert/strict';
import { test } from 'node:test';

import { formatAdvisedCommand, formatAdvisedDevCommand } from './advised-command.ts';

test('an advised command gets the options that it accepts, and no password', () => {
  const options = { config: 'c.json', dataDir: 'd', user: 'ops:se:cret' };
  const advise = (...args: readonly string[]): string =>
    formatAdvisedCommand(options, ...args).replace(new RegExp(`^.*? (?=${args[0]} )`), '');
  assert.equal(advise('remove', 'n3'), 'remove n3 --user ops --config c.json --data-dir d');
  assert.equal(advise('logs', 'n3'), 'logs n3 --config c.json --data-dir d');
  assert.equal(advise('why', 'k'), 'why k --user ops --config c.json');
  assert.equal(advise('why', '-k'), 'why --user ops --config c.json -- -k');
});

test('a command that needs an admin is not advised with the name of another user', () => {
  const options = { config: 'c.json', user: 'prometheus:secret', isAdmin: false };
  assert.match(formatAdvisedCommand(options, 'remove', 'n3'), / remove n3 --user .<admin>. --config/);
  assert.match(formatAdvisedCommand(options, 'members'), / members --user prometheus --config/);
});

test('the advice for a dev cluster acts on that cluster', () => {
  const nodes = [1, 2].map((port) => ({ id: `n${port}`, port }));
  const dev = { workingFolder: '', folder: '', keepsData: false, nodes };
  assert.match(formatAdvisedDevCommand(dev, 'up'), / start n1 n2$/);
  assert.match(formatAdvisedDevCommand(dev, 'logs', 'n2'), / logs n2$/);
  assert.match(formatAdvisedDevCommand(dev, 'repair'), / repair --config nodes-n1\.json$/);
});
