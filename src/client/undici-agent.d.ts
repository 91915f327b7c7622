/** undici's main module would replace the connection pool of the program's own `fetch`, and is three times as large as its `Agent`. */
declare module 'undici/lib/dispatcher/agent.js' {
  export { Agent as default } from 'undici';
}

declare module 'undici/lib/interceptor/redirect.js' {
  import type { interceptors } from 'undici';

  const redirect: typeof interceptors.redirect;
  export default redirect;
}

declare module 'undici/lib/core/symbols.js' {
  /** `kQueuedAbort` names the option of `dispatch` by which undici's own `request` cancels a request that waits for its connection. */
  const symbols: { readonly kQueuedAbort: symbol };
  export default symbols;
}
