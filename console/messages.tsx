/** The pub/sub tab. It subscribes when it is first opened, and goes on listening behind the other tabs. */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { pluralize } from '../src/core/text/pluralize.ts';
import { ActionButton } from './action-button.tsx';
import { ApiError, errorMessage, fetchJson, send } from './api-client.ts';
import { formatName } from './escapes.ts';
import { formatTime, joinNames } from './format.ts';
import { fromBase64 } from './key-names.ts';
import { Table } from './table.tsx';

type MessageEvent = Partial<Record<'channel' | 'channel_base64' | 'message' | 'message_base64', string>>;

interface ReceivedMessage {
  readonly number: number;
  readonly atMs: number;
  readonly channel: string;
  readonly message: string;
}

const messagesMax = 200;
const reconnectMs = 2_000;
/** Applies if a proxy drops `X-Keep-Alive-Ms`. */
const defaultKeepAliveMs = 3_000;

/** `silentNodes` are the peers that this page's node does not hear from. */
export function Messages({ silentNodes }: { readonly silentNodes: readonly string[] }): JSX.Element {
  const [pattern, setPattern] = useState('*');
  const [activePattern, setActivePattern] = useState('*');
  const { messages, status } = useSubscription(activePattern, joinNames(silentNodes));
  const receivedCount = messages[0]?.number ?? 0;
  const listen = (event: Event): void => {
    event.preventDefault();
    setActivePattern(pattern || '*');
  };
  return (
    <>
      <div class="facts">
        <form onSubmit={listen}>
          <label>
            Channels{' '}
            <input
              class="field"
              value={pattern}
              onInput={({ currentTarget }) => setPattern(currentTarget.value)}
            />
          </label>{' '}
          <button>Listen</button>
        </form>
        <Publisher />
        <p role="status" class="faint">
          {status}{' '}
          {receivedCount > messagesMax && `The latest ${messagesMax} of ${receivedCount} messages are shown.`}
        </p>
      </div>
      <Table
        rows={messages}
        keyOf={({ number }) => String(number)}
        columns={[
          { title: 'When', cell: ({ atMs }) => formatTime(atMs) },
          { title: 'Channel', cell: ({ channel }) => <code>{channel}</code> },
          { title: 'Message', className: 'grow text', cell: ({ message }) => <code>{message}</code> },
        ]}
      />
    </>
  );
}

function Publisher(): JSX.Element {
  const [channel, setChannel] = useState('');
  const [body, setBody] = useState('');
  const [outcome, setOutcome] = useState('');
  const publish = async (): Promise<string> => {
    if (channel === '') return 'Enter a channel.';
    const path = `messages?channel=${encodeURIComponent(channel)}`;
    const { delivered } = await fetchJson<{ delivered: number }>(path, { method: 'POST', body });
    return `Delivered to ${pluralize(delivered, 'subscriber')}.`;
  };
  return (
    <form>
      <input
        class="field"
        aria-label="Channel"
        placeholder="channel"
        value={channel}
        onInput={({ currentTarget }) => setChannel(currentTarget.value)}
      />{' '}
      <input
        class="field"
        aria-label="Message"
        placeholder="message"
        value={body}
        onInput={({ currentTarget }) => setBody(currentTarget.value)}
      />{' '}
      <ActionButton action={publish} onOutcome={setOutcome}>
        Send
      </ActionButton>{' '}
      <span role="status">{outcome}</span>
    </form>
  );
}

function useSubscription(
  pattern: string,
  silentNodes: string,
): {
  readonly messages: readonly ReceivedMessage[];
  readonly status: string;
} {
  const [messages, setMessages] = useState<readonly ReceivedMessage[]>([]);
  const [problem, setProblem] = useState('connecting…');
  /** When the latest gap ended; undefined if there has been none. */
  const [gapEndMs, setGapEndMs] = useState<number>();
  useEffect(() => (silentNodes === '' ? undefined : () => setGapEndMs(Date.now())), [silentNodes]);
  useEffect(() => {
    const controller = new AbortController();
    const { signal } = controller;
    const add = (event: MessageEvent): void => {
      const channel = formatName(event.channel ?? fromBase64(event.channel_base64 ?? ''));
      const next = {
        atMs: Date.now(),
        channel,
        message: event.message ?? fromBase64(event.message_base64 ?? ''),
      };
      setMessages((previous) =>
        [{ ...next, number: (previous[0]?.number ?? 0) + 1 }, ...previous].slice(0, messagesMax),
      );
    };
    void (async () => {
      for (let isFirst = true; !signal.aborted; isFirst = false) {
        const attempt = new AbortController();
        try {
          const reply = await send(`messages?pattern=${encodeURIComponent(pattern)}`, {
            signal: AbortSignal.any([signal, attempt.signal]),
          });
          if (reply.headers.has('x-cut-off')) throw new Error('the node is cut off from the others');
          setProblem('');
          if (!isFirst) setGapEndMs(Date.now());
          await readEvents(reply, add);
        } catch (error) {
          if (signal.aborted) return;
          attempt.abort();
          setProblem(errorMessage(error));
          if (error instanceof ApiError && error.status < 500) return;
        }
        await new Promise((resolve) => setTimeout(resolve, reconnectMs));
      }
    })();
    return () => controller.abort();
  }, [pattern]);
  if (problem !== '') return { messages, status: `Not listening to ${pattern}: ${problem}` };
  const sentences = [
    `Listening to ${pattern}.`,
    silentNodes === '' ? [] : `Messages that are published through ${silentNodes} may be missing.`,
    gapEndMs === undefined ? [] : `Messages before ${formatTime(gapEndMs)} may be missing.`,
  ];
  return { messages, status: sentences.flat().join(' ') };
}

/** Reads server-sent events until the stream ends or misses two keep-alives, and then throws. `EventSource` cannot send credentials in a header. */
async function readEvents(
  { body, headers }: Response,
  onEvent: (event: MessageEvent) => void,
): Promise<never> {
  const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
  const keepAliveMs = Number(headers.get('x-keep-alive-ms')) || defaultKeepAliveMs;
  for (let rest = ''; ;) {
    let reason = 'the node has closed the stream';
    const timer = setTimeout(() => {
      reason = 'the node is silent';
      reader?.cancel().catch(() => undefined);
    }, 2 * keepAliveMs);
    const { value } = (await reader?.read().finally(() => clearTimeout(timer))) ?? {};
    if (value === undefined) throw new Error(reason);
    const lines = (rest + value).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines)
      if (line.startsWith('data: ')) onEvent(JSON.parse(line.slice(6)) as MessageEvent);
  }
}
