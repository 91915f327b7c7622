/** Applies the option `ca` to a request that goes through `fetch`, without going around the program's proxy or mock. */

import Agent from 'undici/lib/dispatcher/agent.js';

import { caBehindProxyCode } from './fetch-errors.ts';
import { classifyGlobalDispatcher, getGlobalDispatcher, hasInterceptors } from './global-dispatcher.ts';

type ProxyEnvironment = Readonly<Record<string, string | undefined>>;

/** Returns a function that gives the `dispatcher` option of `fetch`. That function throws a `TypeError` if a proxy keeps `ca` from applying. */
export function createDispatcherChoice(ca: string): (connectTimeoutMs: number) => object | undefined {
  const options = { allowH2: false, connect: { ca } };
  // By their connect timeout, which doubles with each round of a call.
  const agents = new Map<number, object>();
  const proxyCopies = new WeakMap<object, object>();
  return (connectTimeoutMs) => {
    const [kind, dispatcher] = [classifyGlobalDispatcher(), getGlobalDispatcher()];
    if (kind === 'mock') return undefined;
    if (kind !== 'proxy' || dispatcher === undefined) {
      const agent =
        agents.get(connectTimeoutMs) ?? new Agent({ ...options, connectTimeout: connectTimeoutMs });
      agents.set(connectTimeoutMs, agent);
      return agent;
    }
    if (hasInterceptors(dispatcher)) throw createBehindProxyError();
    const copy =
      proxyCopies.get(dispatcher) ??
      copyNodeProxy(dispatcher, { ...options, requestTls: { ca, allowH2: false } });
    proxyCopies.set(dispatcher, copy);
    return copy;
  };
}

/** A dispatcher hides its settings. Those of Node's own proxy support are also in the global agents of `node:https` and `node:http`. */
function copyNodeProxy(dispatcher: object, options: object): object {
  const { constructor } = dispatcher;
  const settings = readProxySettings('node:https') ?? readProxySettings('node:http');
  if (settings === undefined || constructor.name !== 'EnvHttpProxyAgent') throw createBehindProxyError();
  const read = (name: string): string => settings[name] || settings[name.toUpperCase()] || '';
  const proxies = {
    httpProxy: read('http_proxy'),
    httpsProxy: read('https_proxy'),
    noProxy: read('no_proxy'),
  };
  return Reflect.construct(constructor, [{ ...options, ...proxies }]) as object;
}

function createBehindProxyError(): TypeError {
  const message =
    "ca cannot apply to this program's global dispatcher, which may be a proxy, so leave ca out";
  return Object.assign(new TypeError(message), { code: caBehindProxyCode });
}

function readProxySettings(name: 'node:http' | 'node:https'): ProxyEnvironment | undefined {
  const { globalAgent } = process.getBuiltinModule(name) as {
    readonly globalAgent: { readonly options?: { readonly proxyEnv?: ProxyEnvironment } };
  };
  return globalAgent.options?.proxyEnv;
}
