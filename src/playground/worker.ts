/**
 * The playground's Web Worker, which executes one simulator run.
 *
 * The first message from the page is the seed. Each later message is a step to execute, and the worker replies with a `RunReport`. The page
 * stops a run by terminating the worker.
 */

import { installDeterminismGuard } from '../sim/kernel/determinism-guard.ts';
import { PlaygroundRun } from './playground-run.ts';

/** The global scope of a Web Worker. Declared here because the project compiles with Node's types, which lack it. */
declare const self: {
  addEventListener(type: 'message', listener: (event: { readonly data: unknown }) => void): void;
  addEventListener(type: 'unhandledrejection', listener: (event: { readonly reason: unknown }) => void): void;
  postMessage(message: unknown): void;
};

installDeterminismGuard();

const { port1, port2 } = new MessageChannel();
let resume = (): void => undefined;
port2.addEventListener('message', () => resume());
port2.start();

/** Yields to the browser's event loop. A `MessageChannel` is the fastest way to do so. */
function yieldToEventLoop(): Promise<void> {
  return new Promise((resolve) => {
    resume = resolve;
    port1.postMessage(undefined);
  });
}

let run: PlaygroundRun | undefined;
/** The tail of a promise chain that executes steps sequentially. */
let queueTail = Promise.resolve();

self.addEventListener('message', ({ data }) => {
  if (typeof data === 'number') run = new PlaygroundRun({ seed: data, nextMacrotask: yieldToEventLoop });
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a worker is no window
  else queueTail = queueTail.then(async () => self.postMessage(await run?.step(String(data))));
});
// Rethrow, so that the page receives an `error` event from the worker.
self.addEventListener('unhandledrejection', ({ reason }) => {
  throw reason;
});
