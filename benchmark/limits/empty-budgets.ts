/** Checks that a node has finished all requests of a burst, and that their memory is back in its budgets. */

import { connect } from 'node:net';
import { text } from 'node:stream/consumers';

import { httpRequest } from './loads.ts';

/** False also if the node does not answer. */
export async function areBudgetsEmpty(port: number): Promise<boolean> {
  const metrics = await ask(port, httpRequest('GET /metrics', '', 'Connection: close\r\n'));
  const info = await ask(port, 'INFO clients\r\nQUIT\r\n');
  return (
    ['reply_budget_used_bytes', 'admission_in_flight'].every((name) =>
      metrics.includes(`\nmini_dynamo_${name} 0\n`),
    ) && info.includes('\nclients_request_bytes:0\r')
  );
}

/** A new connection waits behind those of the burst that are still in the listen backlog. A pooled one would overtake them. */
function ask(port: number, request: string): Promise<string> {
  const socket = connect({ port, host: '127.0.0.1', signal: AbortSignal.timeout(300_000) });
  socket.write(request);
  return text(socket).catch(() => '');
}
