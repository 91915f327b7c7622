/** Tracing of RPCs: adds the calls to peers to the trace of the client request that caused them. */

import type { Span } from '../../../ports/tracing.ts';
import type { PeerCalls } from './batched-calls.ts';
import type { CallResult } from './remote-calls.ts';

/** Wraps `calls` so that each RPC to a peer is recorded as a child span of `request`. */
export function tracedCalls(calls: PeerCalls, request: Span): PeerCalls {
  const ask: PeerCalls['ask'] = (peers, question, timeoutMs, onResult, onLateReply) => {
    // Send a separate message to each peer, because each message carries the id of its own span.
    for (const peer of peers) {
      const span = request.startClientSpan(`${question.kind} ${peer}`, { 'mini_dynamo.peer': peer });
      const traced = { ...question, traceparent: span.traceparent };
      calls.ask(
        [peer],
        traced,
        timeoutMs,
        (_, result) => {
          span.end({ problem: problemIn(result) });
          onResult(peer, result);
        },
        onLateReply,
      );
    }
  };
  return {
    ask,
    askOne: (peer, question, timeoutMs) =>
      new Promise((resolve) => ask([peer], question, timeoutMs, (_, result) => resolve(result))),
    flushAfter: (work) => calls.flushAfter(work),
    together: (work) => calls.together(work),
    get isOver() {
      return calls.isOver;
    },
    get isBehind() {
      return calls.isBehind;
    },
  };
}

/** Why an RPC failed; undefined if it succeeded. */
export function problemIn(result: CallResult): string | undefined {
  if (result.kind === 'refused') return `${result.code}: ${result.message}`;
  return result.kind === 'timeout' || result.kind === 'unreachable' ? result.kind : undefined;
}
