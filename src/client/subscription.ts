/**
 * Pub/sub subscriptions, over server-sent events from one node, with failover to the next node.
 *
 * Messages that are published while the client is disconnected are lost; `onReconnect` reports such a gap.
 */

import { readEvents } from './event-stream.ts';
import type { Failover, Sent } from './failover.ts';
import { StoreError } from './store-error.ts';
import { bytesOfBase64 } from './stored-siblings.ts';

export interface Message {
  readonly channel: string;
  /** The pattern that matched the channel, for a pattern subscription. */
  readonly pattern?: string;
  /** The message as text; bytes that are not valid UTF-8 become U+FFFD. */
  readonly text: string;
  readonly bytes: Uint8Array;
}

export interface SubscribeOptions {
  /** Glob patterns of additional channels, such as `chat/*`. */
  readonly patterns?: readonly string[];
  /** Called after the client has reconnected. Messages published while it was disconnected are lost. */
  readonly onReconnect?: () => void;
  /** Aborting this signal closes the subscription. */
  readonly signal?: AbortSignal;
}

export interface Subscription {
  /** Unsubscribes, and closes the connection. */
  end(): void;
  /** Resolves when the subscription is closed: with the error if the cluster rejected the subscription, and otherwise with undefined. */
  readonly ended: Promise<StoreError | undefined>;
}

/** The fields of an event. Channels and messages that are not UTF-8 are in base64. */
interface EventFields {
  readonly channel?: string;
  readonly channel_base64?: string;
  readonly pattern?: string;
  readonly message?: string;
  readonly message_base64?: string;
}

/** Minimum interval between connection attempts, in case a proxy accepts each stream and closes it immediately. */
const connectionMsMin = 1_000;
const finalCodes =
  /^(?:BAD_REQUEST|FOREIGN_PAGE|KEY_TOO_LARGE|LOGIN_REQUIRED|NOT_FOUND|PERMISSION_DENIED|VALUE_TOO_LARGE)$/;

/** Opens a subscription, and resolves once it is active. From then on, the listener receives messages published on any node. */
export async function openSubscription(
  failover: Failover,
  path: string,
  listener: (message: Message) => void,
  { signal, onReconnect }: SubscribeOptions,
): Promise<Subscription> {
  signal?.throwIfAborted();
  const ending = new AbortController();
  const end = (): void => ending.abort();
  const passOn = (): void => ending.abort(signal?.reason);
  const forgetSignal = (): void => signal?.removeEventListener('abort', passOn);
  signal?.addEventListener('abort', passOn);
  const headers = { Accept: 'text/event-stream' };
  const open = (): Promise<Sent> =>
    failover.send({ method: 'GET', path, headers, signal: ending.signal, isStream: true });
  // An exception in the listener must not close the subscription.
  const hear = (data: string): void => failover.callSafely(() => listener(messageOf(data)));
  const follow = async (first: Sent): Promise<StoreError | undefined> => {
    let nextConnection = failover.deadlineAfter(connectionMsMin);
    for (let stream: Sent | undefined = first; ; stream = undefined) {
      try {
        if (stream === undefined) {
          const restMs = failover.remainingMs(nextConnection);
          if (restMs > 0) await failover.rest(restMs, ending.signal);
          nextConnection = failover.deadlineAfter(connectionMsMin);
          stream = await open();
          if (onReconnect !== undefined) failover.callSafely(onReconnect);
        }
        await readEvents(failover, stream, hear, ending.signal);
      } catch (error) {
        if (ending.signal.aborted) return undefined;
        if (isFinal(error)) return error;
      }
      if (ending.signal.aborted) return undefined;
    }
  };
  try {
    const first = await open();
    return { end, ended: follow(first).finally(forgetSignal) };
  } catch (error) {
    forgetSignal();
    throw error;
  }
}

/** Whether an error is permanent: a retry on any node would fail in the same way. */
export function isFinal(error: unknown): error is StoreError {
  return error instanceof StoreError && finalCodes.test(error.code);
}

function messageOf(data: string): Message {
  const fields = JSON.parse(data) as EventFields;
  const bytes =
    fields.message === undefined
      ? bytesOfBase64(fields.message_base64 ?? '')
      : new TextEncoder().encode(fields.message);
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
  return {
    channel: fields.channel ?? decoder.decode(bytesOfBase64(fields.channel_base64 ?? '')),
    ...(fields.pattern === undefined ? {} : { pattern: fields.pattern }),
    text: fields.message ?? decoder.decode(bytes),
    bytes,
  };
}
