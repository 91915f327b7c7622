/** The interface through which the HTTP frontend passes Redis commands to the Redis frontend, which runs them. */

import type { Socket } from 'node:net';
import type { TimeBounds } from '../../core/clock/time-bounds.ts';
import type { KeyMutation, UpdateInput } from '../../node/requests/api/update-request.ts';
import type { User } from '../access/users.ts';
import type { Reservation } from '../memory/reservation.ts';
import type { ClientPresence } from '../../node/requests/admission/departed-clients.ts';

export interface GatewayClient {
  /** The name of the client's program; empty if unknown. */
  readonly name: string;
  readonly isConsole: boolean;
  readonly socket: Socket;
  readonly presence: ClientPresence;
  /** See `WaitingClient.clientDeadlineMs`. */
  readonly deadlineMs: number | undefined;
}

export interface GatewayRequest {
  readonly calls: readonly (readonly Buffer[])[];
  /** Whether the commands run as one transaction, as between `MULTI` and `EXEC`. */
  readonly isTransaction: boolean;
  /** If true, commands that modify anything are refused. Set it when the request may come from a cross-origin page. */
  readonly isReadOnly?: boolean;
  readonly user: User | undefined;
  readonly address: string;
  readonly client: GatewayClient | undefined;
  /** The reservation to which the replies are charged. Without it, their memory is not limited. */
  readonly reservation?: Reservation;
  /** Called for each command that was executed, but whose reply was too large and is replaced by an error. */
  readonly onReplyDropped?: (index: number) => void;
}

export interface CommandHelp {
  /** The command name, in lower case. */
  readonly name: string;
  /** The usage line, such as `GET key`. */
  readonly syntax: string;
  readonly summary: string;
}

/** A write of an HTTP transaction that the node computes from the current values. `amount` is a decimal integer. */
export type CommitOperation =
  | { readonly kind: 'add'; readonly key: Uint8Array; readonly amount: string }
  | { readonly kind: 'command'; readonly args: readonly Buffer[] };

export type OperationsResult =
  /** The caller must call `onCommitted` if the mutations take effect. */
  | { readonly kind: 'applied'; readonly mutations: readonly KeyMutation[]; readonly onCommitted: () => void }
  /** `error` is a Redis error, which starts with its code. */
  | { readonly kind: 'failed'; readonly key: Uint8Array; readonly error: string };

export interface PreparedOperations {
  /** All keys that the operations can access. The caller must check that the user may write them. */
  readonly keys: readonly Uint8Array[];
  /** The operations as Redis commands, for `MONITOR`. */
  readonly commands: readonly (readonly Buffer[])[];
  /** Runs the operations, as a part of an `UpdateFunction`. */
  decide(current: UpdateInput, time: TimeBounds): OperationsResult | 'unfinished';
  /** Releases the memory that `decide` has reserved. Must be called when the update has ended. */
  close(): void;
}

export interface WaitRequest extends Pick<GatewayRequest, 'user' | 'address' | 'client'> {
  readonly args: readonly Buffer[];
}

export interface WaitListener {
  /** Called once, when the command would return data or an error. */
  readonly onReady: () => void;
  /** Called periodically until then. */
  readonly onHeartbeat: () => void;
}

export interface CommandWait {
  readonly keys: readonly Uint8Array[];
  /** Starts to wait, and returns a function that cancels the wait. */
  readonly start: (listener: WaitListener) => () => void;
}

export interface RedisGateway {
  readonly commands: readonly CommandHelp[];
  /** Whether a command, with its arguments, may write keys. */
  readonly isWrite: (args: readonly Buffer[]) => boolean;
  /** Whether any client is running `MONITOR`. */
  isMonitored(): boolean;
  /** Shows a request that does not go through `run` to those clients. */
  showInMonitor(address: string, args: readonly Buffer[]): void;
  /**
   * Resolves to the RESP2-encoded replies: one per command, or one for the whole transaction. They are returned in a `Buffer` to keep them
   * off the JavaScript heap.
   */
  run(request: GatewayRequest): Promise<Buffer>;
  /** Throws `BAD_REQUEST` unless each operation is a non-blocking write to named keys. */
  prepareOperations(operations: readonly CommitOperation[], reservation: Reservation): PreparedOperations;
  /** Prepares to wait for data for a blocking command, without running it. Throws `BAD_REQUEST` or `PERMISSION_DENIED`. */
  prepareWait(request: WaitRequest): CommandWait;
}
