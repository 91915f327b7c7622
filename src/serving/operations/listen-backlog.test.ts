import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { ClientPresence, unattendedWaitMsMax } from '../../node/requests/admission/departed-clients.ts';
import { DepartureTimer } from './departure-timer.ts';
import { acceptWaitMsOf } from './listen-backlog.ts';

test('a client that has waited in the listen backlog may have given up, although its EOF follows its request', async (context) => {
  let nowMs = 0;
  context.mock.method(performance, 'now', () => nowMs);
  const stalls = {
    drainedStallCount: 0,
    measurePauseAgeMs: () => 0,
    shortPauses: { measureUnreadMs: () => 0, measureUnpolledMs: () => 0 },
  };
  const verdicts: boolean[] = [];
  const server = createServer((socket) => {
    // The node is so busy that each tick takes 20 ms.
    nowMs += 20;
    socket.once('data', () => {
      const clock = new ManualClock();
      const timer = new DepartureTimer(
        new ClientPresence(),
        stalls,
        { now: () => nowMs, after: (ms, callback) => clock.startTimer(ms, callback) },
        acceptWaitMsOf(socket),
      );
      timer.onIdleInput(nowMs);
      timer.onClientLeft();
      clock.advance(unattendedWaitMsMax);
      verdicts.push(timer.presence.hasLeftAtOnce);
    });
  });
  context.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const sendAndClose = (): Promise<unknown> => once(connect(port, '127.0.0.1').end('x').resume(), 'close');
  await Promise.all(Array.from({ length: 20 }, sendAndClose));
  assert.deepEqual(new Set(verdicts), new Set([true, false]));
  await setImmediate();
  await sendAndClose();
  assert.equal(verdicts.at(-1), true, 'the backlog is empty again');
});
