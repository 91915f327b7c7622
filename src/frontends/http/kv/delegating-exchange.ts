/** A wrapper for a `KeyExchange` (an HTTP request and its reply) that overrides some members and delegates the rest. */

import type { BodyLimits, FrontendLoad, IncomingBody, KeyExchange } from './key-exchange.ts';

type OwnParts = Partial<Pick<KeyExchange, 'span' | 'wholeBody' | 'send' | 'sendError' | 'refuse'>>;

export class SameExchange implements KeyExchange {
  readonly span: KeyExchange['span'];
  readonly method: KeyExchange['method'];
  readonly requestHeaders: KeyExchange['requestHeaders'];
  readonly wholeBody: KeyExchange['wholeBody'];
  readonly remoteAddress: string;
  readonly send: KeyExchange['send'];
  readonly sendError: KeyExchange['sendError'];
  readonly refuse: KeyExchange['refuse'];
  readonly #exchange: KeyExchange;

  constructor(exchange: KeyExchange, own: OwnParts) {
    this.#exchange = exchange;
    this.span = own.span ?? exchange.span;
    this.method = exchange.method;
    this.requestHeaders = exchange.requestHeaders;
    this.wholeBody = own.wholeBody ?? exchange.wholeBody;
    this.remoteAddress = exchange.remoteAddress;
    this.send = own.send ?? exchange.send.bind(exchange);
    this.sendError = own.sendError ?? exchange.sendError.bind(exchange);
    this.refuse = own.refuse ?? exchange.refuse.bind(exchange);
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
