/** The interface through which the HTTP frontend passes Redis commands to the Redis frontend, which runs them. */

import type { User } from '../access/users.ts';
import type { Reservation } from '../memory/reservation.ts';

export interface GatewayRequest {
  readonly calls: readonly (readonly Buffer[])[];
  /** Whether the commands run as one transaction, as between `MULTI` and `EXEC`. */
  readonly isTransaction: boolean;
  /** If true, commands that modify anything are refused. Set it when the request may come from a cross-origin page. */
  readonly isReadOnly?: boolean;
  readonly user: User | undefined;
  readonly address: string;
  /** The client's display name. It defaults to the name of the web console. */
  readonly client?: string;
  /** The reservation to which the replies are charged. Without it, their memory is not limited. */
  readonly reservation?: Reservation;
}

export interface CommandHelp {
  /** The command name, in lower case. */
  readonly name: string;
  /** The usage line, such as `GET key`. */
  readonly syntax: string;
  readonly summary: string;
}

export interface RedisGateway {
  readonly commands: readonly CommandHelp[];
  /**
   * Resolves to the RESP2-encoded replies: one per command, or one for the whole transaction. They are returned in a `Buffer` to keep them
   * off the JavaScript heap.
   */
  run(request: GatewayRequest): Promise<Buffer>;
}
