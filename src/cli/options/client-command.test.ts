import assert from 'node:assert/strict';
import { test } from 'node:test';

import { formatClusterCommand } from './client-command.ts';
import { parseNodeAddress } from './command-options.ts';

test('a printed command targets the same node, and uses TLS if the current command does', () => {
  for (const place of ['n1.example.org:9001', 'https://n1.example.org:9001', 'https://[::1]:9001']) {
    const options = { config: 'other.json', addr: parseNodeAddress(place) };
    const command = formatClusterCommand(options, 'apply', '7').replaceAll("'", '');
    assert.ok(command.endsWith(` apply 7 --addr ${place} --config other.json`), command);
  }
});
