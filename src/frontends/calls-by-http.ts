/** The interface through which the HTTP frontend passes Redis commands to the Redis frontend, which runs them. */

import type { User } from './access/users.ts';

export interface CallsByHttp {
  readonly calls: readonly (readonly Buffer[])[];
  /** Whether the commands run as one transaction, as between `MULTI` and `EXEC`. */
  readonly areTogether: boolean;
  /** Commands that change anything are refused: a cross-origin page may have sent the request. */
  readonly isReadOnly?: boolean;
  readonly user: User | undefined;
  readonly address: string;
  /** The client's display name; the console by default. */
  readonly client?: string;
}

/** The help for one command. */
export interface DescribedCommand {
  /** Lower case. */
  readonly name: string;
  /** The whole call, such as `GET key`. */
  readonly syntax: string;
  readonly summary: string;
}

export interface CommandsByHttp {
  readonly commands: readonly DescribedCommand[];
  /** Resolves to the replies in RESP2: one for each call, or one for a transaction. A buffer keeps them off the JavaScript heap. */
  run(request: CallsByHttp): Promise<Buffer>;
}
