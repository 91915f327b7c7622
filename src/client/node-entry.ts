/** The package's main export on Node: the client, with undici in place of `fetch`. Bun and Deno resolve to this file too. */

import { setNodeTransports, type HttpTransport } from './http-transport.ts';

export * from './client.ts';

/** By CA. Clients that trust the same CAs share their connections. */
const transports = new Map<string | undefined, HttpTransport>();
const dispatcherChoices = new Map<string, (connectTimeoutMs: number) => object | undefined>();

// The first request loads undici, so that other runtimes never evaluate it.
async function load(ca: string | undefined): Promise<HttpTransport> {
  const { createTransport } = await import('./undici-transport.ts');
  const transport = transports.get(ca) ?? createTransport(ca);
  transports.set(ca, transport);
  return transport;
}

async function chooseDispatcher(ca: string, connectTimeoutMs: number): Promise<object | undefined> {
  const { createDispatcherChoice } = await import('./ca-dispatcher.ts');
  const choose = dispatcherChoices.get(ca) ?? createDispatcherChoice(ca);
  dispatcherChoices.set(ca, choose);
  return choose(connectTimeoutMs);
}

setNodeTransports({
  createDirect:
    (ca) =>
    (...request) =>
      transports.get(ca)?.(...request) ?? load(ca).then((send) => send(...request)),
  chooseDispatcher,
});
