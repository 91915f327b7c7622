/**
 * The Web Worker of the playground: one run of the simulator.
 *
 * The first message is the seed, and each later message is a step, which is answered with a `RunReport`. The page stops a run by
 * terminating the worker.
 */

import { armAlarm } from '../sim/kernel/alarm.ts';
import { WatchedRun } from './watched-run.ts';

/** The global scope of a Web Worker. Declared here because the project compiles with Node's types, which lack it. */
declare const self: {
  addEventListener(type: 'message', listener: (event: { readonly data: unknown }) => void): void;
  addEventListener(type: 'unhandledrejection', listener: (event: { readonly reason: unknown }) => void): void;
  postMessage(message: unknown): void;
};

armAlarm();

const { port1, port2 } = new MessageChannel();
let resume = (): void => undefined;
port2.addEventListener('message', () => resume());
port2.start();

/** A `MessageChannel` is the fastest way to yield to a browser's event loop. */
function turn(): Promise<void> {
  return new Promise((resolve) => {
    resume = resolve;
    port1.postMessage(undefined);
  });
}

let run: WatchedRun | undefined;
/** Steps are carried out one after the other. */
let last = Promise.resolve();

self.addEventListener('message', ({ data }) => {
  if (typeof data === 'number') run = new WatchedRun({ seed: data, turn });
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a worker is no window
  else last = last.then(async () => self.postMessage(await run?.step(String(data))));
});
// The page receives this as an error of the worker.
self.addEventListener('unhandledrejection', ({ reason }) => {
  throw reason;
});
