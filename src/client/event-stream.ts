/** Reads a node's stream of server-sent events. */

import type { ClientSession, ClientResponse } from './failover.ts';

/** How long a stream may be silent before it is closed. A node sends an event or a keep-alive at least every 15 seconds. */
const idleTimeoutMs = 40_000;

/** Passes the data of each event to the listener until the stream closes, breaks or times out, or the signal aborts. */
export async function readEvents(
  session: ClientSession,
  { stream }: ClientResponse,
  listener: (data: string) => void,
  signal: AbortSignal,
): Promise<void> {
  if (stream === undefined) return;
  const reader = stream.getReader();
  const stop = (): void => void reader.cancel().catch(() => undefined);
  signal.addEventListener('abort', stop);
  if (signal.aborted) stop();
  const decoder = new TextDecoder();
  let text = '';
  try {
    for (;;) {
      const cancelTimer = session.setTimer(idleTimeoutMs, stop);
      const chunk = await reader.read().finally(cancelTimer);
      if (chunk.done) return;
      text += decoder.decode(chunk.value, { stream: true });
      const events = text.split('\n\n');
      text = events.pop() ?? '';
      for (const event of events) {
        if (signal.aborted) return;
        if (event.startsWith('data: ')) listener(event.slice('data: '.length));
      }
    }
  } finally {
    signal.removeEventListener('abort', stop);
    stop();
  }
}
