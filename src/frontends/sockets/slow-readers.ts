/** Tells the operator which client was disconnected for not reading. */

import type { Observer } from '../../ports/observer.ts';

interface SlowReader {
  readonly address: string;
  /** Empty if the client has no name. */
  readonly name: string;
  readonly unsentBytes: number;
}

export function logSlowReader(observer: Observer, { address, name, unsentBytes }: SlowReader): void {
  const message = `disconnected the client at ${address}, which reads its messages or replies too slowly`;
  observer.log('warn', 'client.too-slow', message, { address, name: name || undefined, unsentBytes });
}
