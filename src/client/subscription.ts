/**
 * Pub/sub: publishing, and subscriptions over server-sent events from one node, with failover to the next node.
 *
 * Messages that are published while the client is disconnected are lost; `onReconnect` reports such a gap.
 */

import { followStream, openStream } from './event-stream.ts';
import type { ClientRequest, ClientSession, ClientResponse } from './failover.ts';
import { encodeKey } from './key-path.ts';
import type { Key } from './read-result.ts';
import { StoreError } from './store-error.ts';
import { decodeBase64, decodeValue, encodeValue } from './value-encoding.ts';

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

/**
 * A subscription that `using` ends when its block is left. `await using` also waits for `ended`. The type has these methods only if the
 * application's TypeScript libraries declare their symbols.
 */
export interface DisposableSubscription
  extends
    Subscription,
    Record<SymbolConstructor['dispose' & keyof SymbolConstructor], () => void>,
    Record<SymbolConstructor['asyncDispose' & keyof SymbolConstructor], () => Promise<void>> {}

/** The fields of an event. Channels and messages that are not UTF-8 are in base64. */
interface EventFields {
  readonly channel?: string;
  readonly channel_base64?: string;
  readonly pattern?: string;
  readonly message?: string;
  readonly message_base64?: string;
}

/** Minimum interval between connection attempts, in case a proxy accepts each stream and closes it immediately. */
const reconnectMsMin = 1_000;
const permanentPattern =
  /^(?:BAD_REQUEST|FOREIGN_PAGE|KEY_TOO_LARGE|LOGIN_REQUIRED|NOT_FOUND|PERMISSION_DENIED|VALUE_TOO_LARGE)$/;

/** Implements `Client.publish`. */
export async function publishMessage(
  session: ClientSession,
  channel: Key,
  message: unknown,
  { signal, timeoutMs }: Pick<ClientRequest, 'signal' | 'timeoutMs'>,
): Promise<number> {
  const path = `/messages?channel=${encodeKey(channel)}`;
  const { body } = encodeValue(message);
  const response = await session.send({ method: 'POST', path, body, signal, timeoutMs, isPublish: true });
  return (decodeValue(response, 'json') as { readonly delivered: number }).delivered;
}

/** Opens a subscription, and resolves once it is active. From then on, the listener receives messages published on any node. */
export async function openSubscription(
  session: ClientSession,
  channels: Key | readonly Key[],
  listener: (message: Message) => void,
  { signal, onReconnect, patterns }: SubscribeOptions,
): Promise<DisposableSubscription> {
  const channelList = typeof channels === 'string' || channels instanceof Uint8Array ? [channels] : channels;
  const parameters = [
    ...channelList.map((name) => `channel=${encodeKey(name)}`),
    ...(patterns ?? []).map((pattern) => `pattern=${encodeKey(pattern)}`),
  ];
  const path = `/messages?${parameters.join('&')}`;
  signal?.throwIfAborted();
  const controller = new AbortController();
  const end = (): void => controller.abort();
  const forwardAbort = (): void => controller.abort(signal?.reason);
  const removeAbortListener = (): void => signal?.removeEventListener('abort', forwardAbort);
  signal?.addEventListener('abort', forwardAbort);
  const open = (): Promise<ClientResponse> =>
    openStream(session, { method: 'GET', path, signal: controller.signal });
  // An exception in the listener must not close the subscription.
  const onData = (data: string): void => session.callSafely(() => listener(parseMessage(data)));
  const consume = async (firstStream: ClientResponse): Promise<StoreError | undefined> => {
    let reconnectAtMs = session.deadlineAfter(reconnectMsMin);
    for (let stream: ClientResponse | undefined = firstStream; ; stream = undefined) {
      try {
        if (stream === undefined) {
          const delayMs = session.remainingMs(reconnectAtMs);
          if (delayMs > 0) await session.sleep(delayMs, controller.signal);
          reconnectAtMs = session.deadlineAfter(reconnectMsMin);
          stream = await open();
          if (onReconnect !== undefined) session.callSafely(onReconnect);
        }
        await followStream(session, stream, onData, controller.signal);
      } catch (error) {
        if (controller.signal.aborted) return undefined;
        if (isPermanentError(error)) return error;
      }
      if (controller.signal.aborted) return undefined;
    }
  };
  try {
    const firstStream = await open();
    return makeDisposable({ end, ended: consume(firstStream).finally(removeAbortListener) });
  } catch (error) {
    removeAbortListener();
    throw error;
  }
}

/** Whether an error is permanent: a retry on any node would fail in the same way. */
export function isPermanentError(error: unknown): error is StoreError {
  return error instanceof StoreError && permanentPattern.test(error.code);
}

function makeDisposable(subscription: Subscription): DisposableSubscription {
  // If the runtime lacks these symbols, as some browsers do, bundlers compile `using` to the registered ones.
  const { dispose = Symbol.for('Symbol.dispose'), asyncDispose = Symbol.for('Symbol.asyncDispose') } =
    Symbol as { readonly dispose?: symbol; readonly asyncDispose?: symbol };
  Reflect.set(subscription, dispose, () => subscription.end());
  Reflect.set(subscription, asyncDispose, async () => {
    subscription.end();
    await subscription.ended;
  });
  return subscription as DisposableSubscription;
}

function parseMessage(data: string): Message {
  const fields = JSON.parse(data) as EventFields;
  const bytes =
    fields.message === undefined
      ? decodeBase64(fields.message_base64 ?? '')
      : new TextEncoder().encode(fields.message);
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
  return {
    channel: fields.channel ?? decoder.decode(decodeBase64(fields.channel_base64 ?? '')),
    ...(fields.pattern === undefined ? {} : { pattern: fields.pattern }),
    text: fields.message ?? decoder.decode(bytes),
    bytes,
  };
}
