/** How each kind of request is treated. No column has a default, so a new kind compiles only once its row answers every question. */

import type { Request } from './messages.ts';

type Traits = readonly [
  /** A `same-epoch` request is refused in later epochs, and by a stopping node. A `no-epoch` request has `anyEpoch` in its header. */
  epoch: 'same-epoch' | 'any-epoch' | 'no-epoch',
  /** A request that `expires` is dropped if it was in transit for longer than its `timeoutMs`. One that carries values must be `kept`. */
  late: 'expires' | 'kept',
  /** A timeout counts against the peer, except for a `background` request. The latency of a `short-read` is sampled too. */
  health: 'short-read' | 'foreground' | 'background',
  /** Whether nodes of other regions may send the request. */
  senders: 'any-region' | 'own-region',
  /** Whether several requests for one peer can share a message (node/peers/rpc/joined-request.ts). */
  batching: 'joinable' | 'single',
  /** Whether a large payload is sent after the frame, to avoid copying it (`largeTail`). */
  payload: 'tail' | 'inline',
];

// prettier-ignore
const requestTraits = {
  put:                ['same-epoch', 'kept',    'foreground', 'any-region', 'joinable', 'tail'],
  claim:              ['same-epoch', 'expires', 'foreground', 'own-region', 'joinable', 'inline'],
  commit:             ['same-epoch', 'kept',    'foreground', 'own-region', 'single',   'inline'],
  inquire:            ['same-epoch', 'expires', 'background', 'own-region', 'single',   'inline'],
  'ask-grant':        ['same-epoch', 'expires', 'background', 'own-region', 'single',   'inline'],
  get:                ['same-epoch', 'expires', 'short-read', 'own-region', 'joinable', 'inline'],
  'get-fingerprints': ['same-epoch', 'expires', 'short-read', 'own-region', 'joinable', 'inline'],
  'get-mixed':        ['same-epoch', 'expires', 'short-read', 'own-region', 'single',   'inline'],
  'get-pages':        ['same-epoch', 'expires', 'background', 'any-region', 'single',   'inline'],
  'take-lease':       ['same-epoch', 'expires', 'background', 'own-region', 'single',   'inline'],
  'end-lease':        ['same-epoch', 'kept',    'background', 'own-region', 'single',   'inline'],
  'take-turn':        ['same-epoch', 'expires', 'background', 'own-region', 'single',   'inline'],
  'end-turn':         ['same-epoch', 'kept',    'background', 'own-region', 'single',   'inline'],
  'partition-sums':   ['same-epoch', 'expires', 'background', 'any-region', 'single',   'inline'],
  'range-sums':       ['same-epoch', 'expires', 'background', 'any-region', 'single',   'inline'],
  'list-versions':    ['same-epoch', 'expires', 'background', 'any-region', 'single',   'inline'],
  'list-filtered':    ['same-epoch', 'expires', 'background', 'own-region', 'single',   'inline'],
  'list-branches':    ['same-epoch', 'expires', 'background', 'own-region', 'single',   'inline'],
  'count-keys':       ['same-epoch', 'expires', 'background', 'own-region', 'single',   'inline'],
  'fetch-range':      ['same-epoch', 'expires', 'background', 'any-region', 'single',   'inline'],
  'fetch-tokens':     ['same-epoch', 'expires', 'background', 'any-region', 'single',   'inline'],
  'fetch-keys':       ['same-epoch', 'expires', 'background', 'own-region', 'single',   'inline'],
  testify:            ['same-epoch', 'kept',    'background', 'any-region', 'single',   'inline'],
  'compare-now':      ['same-epoch', 'kept',    'background', 'own-region', 'single',   'inline'],
  'trace-key':        ['same-epoch', 'expires', 'background', 'own-region', 'single',   'inline'],
  'floor-report':     ['same-epoch', 'kept',    'background', 'any-region', 'single',   'inline'],
  'raise-floors':     ['same-epoch', 'kept',    'background', 'own-region', 'single',   'inline'],
  ping:               ['any-epoch',  'kept',    'short-read', 'any-region', 'single',   'inline'],
  record:             ['any-epoch',  'kept',    'background', 'any-region', 'single',   'inline'],
  publish:            ['no-epoch',   'kept',    'background', 'own-region', 'single',   'tail'],
  subscriptions:      ['no-epoch',   'expires', 'background', 'own-region', 'single',   'inline'],
  watch:              ['no-epoch',   'kept',    'background', 'own-region', 'single',   'inline'],
  forward:            ['no-epoch',   'kept',    'background', 'any-region', 'single',   'inline'],
  'forward-end':      ['no-epoch',   'kept',    'background', 'any-region', 'single',   'inline'],
} as const satisfies Record<Request['kind'], Traits>;

/** The kinds of request that have all the given traits. */
export type KindWith<Trait extends Traits[number]> = {
  [Kind in Request['kind']]: [Trait] extends [(typeof requestTraits)[Kind][number]] ? Kind : never;
}[Request['kind']];

export type RequestWith<Trait extends Traits[number]> = Request & { readonly kind: KindWith<Trait> };

/** Narrows the request's type too, so that code which needs a field or a handler for the trait is checked against the table. */
export function hasTrait<Trait extends Traits[number]>(
  request: Pick<Request, 'kind'>,
  trait: Trait,
): request is { readonly kind: KindWith<Trait> } {
  const traits: Traits = requestTraits[request.kind];
  return traits.includes(trait);
}
