/**
 * Runs the updates that another worker of this node forwards for one of its connections (update-router.ts). The sender has checked the
 * permissions, and has found that the updates may run concurrently.
 *
 * The updates of a message get only as much memory as any connection has for its small replies. An update that needs more is declined
 * before it changes anything. It then runs on the client's own worker, which knows whether the client reads its replies.
 */

import { RequestTimeline } from '../../../core/latency/request-timeline.ts';
import { StoreError } from '../../../core/errors.ts';
import type { ChannelMessage } from '../../../protocol/pubsub-messages.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import { encodeForwarded, decodeForwarded } from '../../../serving/forwarding/forwarded-message.ts';
import { alwaysNext, ReplyAccount, Reservation } from '../../../serving/memory/reservation.ts';
import { decodeCalls, encodeReplies, markErrors, ForwardedSessions } from '../home/serve-forwarded-calls.ts';
import { RequestPart } from '../../memory/operation-meter.ts';
import { runForwardedMerge } from '../pipeline/run-merge.ts';
import { ReplyEncoder } from '../../protocol/reply-encoder.ts';
import type { Reply } from '../../protocol/reply.ts';
import type { DatabaseContext, Session } from '../../server/session.ts';
import { errorToReply } from '../store-replies.ts';
import {
  updatesService,
  type ResultsHeader,
  type UpdateResult,
  type UpdatesHeader,
} from './forwarded-update-format.ts';

const needsMemoryError = new StoreError(
  'OVERLOADED',
  'the command needs more memory than a forwarded command may use; nothing was changed',
);

/** Registers the handler, if this node has other workers. */
export function serveWorkerUpdates(server: DatabaseContext): void {
  const encoder = new ReplyEncoder();
  const sessions = new ForwardedSessions(server);
  server.node.workers?.serve(updatesService, async (content, client) => {
    const { header, parts } = decodeForwarded<UpdatesHeader>(content);
    const { keyspaceEvents } = server;
    if (header.events !== (keyspaceEvents.isEnabled ? keyspaceEvents.flags : '')) {
      const results = header.steps.map(() => 'declined' as const);
      return encodeForwarded<ResultsHeader>({
        header: { acknowledged: undefined, results, sharded: [], scriptErrors: [] },
        parts: [],
      });
    }
    const session = sessions.open(header, client);
    const reservation = new SmallReservation(session, header.steps.length);
    const request = { reservation, order: 0, usedBytes: 0 };
    const messages: ChannelMessage[] = (session.returnedMessages = []);
    const startedAtMs = server.monotonicNow();
    const timelines: RequestTimeline[] = [];
    const pendingResults = decodeCalls(session, header, parts).map(({ run, listCalls }, index) => {
      const part = new RequestPart(
        request,
        new RequestTimeline(server.monotonicNow, 'replicas', startedAtMs),
      );
      timelines.push(part.timeline);
      return (header.merges.includes(index) ? runForwardedMerge(session, listCalls(), part) : run(part))
        .catch((error: unknown) => (error === needsMemoryError ? ('declined' as const) : errorToReply(error)))
        .finally(() => {
          reservation.pendingCount--;
          // The reply now waits for the other updates of the message.
          part.timeline.enter('forwarding');
        });
    });
    const replies: Reply[] = [];
    const results = (await Promise.all(pendingResults)).map((result, index): UpdateResult => {
      if (typeof result === 'string') return result;
      const items =
        result.kind === 'array' && header.steps[index]?.watched !== undefined ? result.items : undefined;
      for (const reply of items ?? [result]) replies.push(reply);
      return items?.length ?? 'reply';
    });
    reservation.account.close();
    const acknowledged = session.takeMinAckCount();
    return encodeForwarded<ResultsHeader>({
      header: {
        acknowledged,
        results,
        hasDroppedWrite: session.presence.hasDroppedWrite || undefined,
        sharded: messages.map(({ isSharded }) => isSharded),
        ...markErrors(replies),
        timelines: mayBeReported(server, startedAtMs) ? timelines.map((each) => each.toTotals()) : undefined,
      },
      parts: [
        ...encodeReplies(encoder, replies, header),
        ...messages.flatMap(({ channel, content }) => [channel, content]),
      ],
    });
  });
}

/** Whether the sender may need the timelines. If the updates are slow although they took less here, the reason is the forwarding. */
function mayBeReported({ isTraced, history, monotonicNow }: DatabaseContext, startedAtMs: number): boolean {
  return isTraced || monotonicNow() - startedAtMs > history.recent.slowerThanMs / 2;
}

/** A reservation that never waits for memory. It rejects with `needsMemoryError` instead. */
class SmallReservation extends Reservation {
  /** The number of updates that have no result yet. */
  pendingCount: number;
  readonly #session: Session;
  #isExhausted = false;

  constructor(session: Session, updateCount: number) {
    super(new ReplyAccount(session.server.replyBudget), alwaysNext);
    this.#session = session;
    this.pendingCount = updateCount;
  }

  override tryGrow(bytes: number): boolean {
    return bytes <= clientLimits.replySmallBytesPerConnection && super.tryGrow(bytes);
  }

  /** While an update is deferred, later updates are deferred too (memory/operation-meter.ts). Wait for all, so that none overtakes it. */
  override async wait(): Promise<void> {
    const { server, deferredMeters } = this.#session;
    while (!this.#isExhausted && this.pendingCount > deferredMeters.length)
      await new Promise<void>((resolve) => server.after(1, resolve));
    this.#isExhausted = true;
    throw needsMemoryError;
  }
}
