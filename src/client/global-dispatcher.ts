/**
 * Tells what a program has put beneath Node's `fetch`, by `setGlobalDispatcher`, `http.setGlobalProxyFromEnv` or `NODE_USE_ENV_PROXY`.
 *
 * A program may have several copies of undici, some of them minified, so an `Agent` is recognised by its fields and not by its class.
 * Whatever is not recognised counts as a proxy.
 */

/** `default` is an `Agent` as Node creates it, and `direct` one with options. */
export type DispatcherKind = 'default' | 'direct' | 'mock' | 'proxy';

const globalDispatcherSymbol = Symbol.for('undici.globalDispatcher.2');

/** Undefined until something has loaded undici. */
export function getGlobalDispatcher(): object | undefined {
  return (globalThis as Partial<Record<symbol, object>>)[globalDispatcherSymbol];
}

let checked: Readonly<{ dispatcher: unknown; dispatch: unknown; kind: DispatcherKind }> | undefined;

export function classifyGlobalDispatcher(): DispatcherKind {
  const dispatcher = getGlobalDispatcher();
  // A test's spy replaces the method, and keeps the object.
  const dispatch: unknown = dispatcher && Reflect.get(dispatcher, 'dispatch');
  if (checked === undefined || checked.dispatcher !== dispatcher || checked.dispatch !== dispatch)
    checked = { dispatcher, dispatch, kind: dispatcher === undefined ? 'default' : classify(dispatcher) };
  return checked.kind;
}

/** Whether `compose` or a subclass has replaced the `dispatch` that undici's agents inherit. The replacement may be a mock or a proxy. */
export function hasInterceptors(dispatcher: object): boolean {
  const base = (Object.getPrototypeOf(Object.getPrototypeOf(dispatcher)) ?? {}) as object;
  return Reflect.get(dispatcher, 'dispatch') !== Object.getOwnPropertyDescriptor(base, 'dispatch')?.value;
}

function classify(dispatcher: object): DispatcherKind {
  if ('isMockActive' in dispatcher) return 'mock';
  if (hasInterceptors(dispatcher)) return 'proxy';
  const readField = (name: string): unknown => {
    const symbol = Object.getOwnPropertySymbols(dispatcher).find(({ description }) => description === name);
    return symbol && Reflect.get(dispatcher, symbol);
  };
  // An `EnvHttpProxyAgent` that has found no proxy sends everything through one `Agent`.
  const noProxyAgent = readField('no proxy agent') as object | undefined;
  if (noProxyAgent !== undefined && noProxyAgent === readField('https proxy agent'))
    return classify(noProxyAgent) === 'proxy' ? 'proxy' : 'direct';
  const options = (readField('options') ?? {}) as Readonly<Record<string, unknown>>;
  // undici's own factory chooses by the option `connections`. Another factory, or a `connect` function, may open a tunnel.
  if (!String(readField('factory')).includes('.connections') || typeof options['connect'] === 'function')
    return 'proxy';
  const hasOptions = Object.values(options).some((value) => value !== undefined && value !== Infinity);
  return hasOptions ? 'direct' : 'default';
}
