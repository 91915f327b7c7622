/** A wrapper for a `KeyExchange` that overrides some members and delegates the rest. */

import type { BodyLimits, FrontendLoad, IncomingBody, KeyExchange } from './key-exchange.ts';

type Overrides = Partial<Pick<KeyExchange, 'span' | 'bufferedBody' | 'send' | 'sendError' | 'refuse'>>;

export class DelegatingExchange implements KeyExchange {
  readonly span: KeyExchange['span'];
  readonly method: KeyExchange['method'];
  readonly requestHeaders: KeyExchange['requestHeaders'];
  readonly bufferedBody: KeyExchange['bufferedBody'];
  readonly remoteAddress: string;
  readonly send: KeyExchange['send'];
  readonly sendError: KeyExchange['sendError'];
  readonly refuse: KeyExchange['refuse'];
  readonly #exchange: KeyExchange;

  constructor(exchange: KeyExchange, overrides: Overrides) {
    this.#exchange = exchange;
    this.span = overrides.span ?? exchange.span;
    this.method = exchange.method;
    this.requestHeaders = exchange.requestHeaders;
    this.bufferedBody = overrides.bufferedBody ?? exchange.bufferedBody;
    this.remoteAddress = exchange.remoteAddress;
    this.send = overrides.send ?? exchange.send.bind(exchange);
    this.sendError = overrides.sendError ?? exchange.sendError.bind(exchange);
    this.refuse = overrides.refuse ?? exchange.refuse.bind(exchange);
  }

  get isDisconnected(): boolean {
    return this.#exchange.isDisconnected;
  }

  get clientDeadlineMs(): number | undefined {
    return this.#exchange.clientDeadlineMs;
  }

  receiveBody(load: FrontendLoad, limits: BodyLimits): IncomingBody {
    return this.#exchange.receiveBody(load, limits);
  }

  get reservation(): KeyExchange['reservation'] {
    return this.#exchange.reservation;
  }
}
