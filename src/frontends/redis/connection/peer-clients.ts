/**
 * Queries all nodes for `CLIENT LIST`, `KILL` and `UNBLOCK`, so that the cluster looks like one server. Each node replies for its own
 * connections.
 */

import { createDeferred } from '../../../core/async/deferred.ts';
import type { NodeApi } from '../../../replica/node-api.ts';

/** Lines of `CLIENT LIST`, or the number of clients affected. */
export type ClientQueryResult = string | number;

type QueryMessage =
  | { readonly from: string; readonly number: number; readonly words: readonly string[] }
  | { readonly to: string; readonly number: number; readonly answer: ClientQueryResult };

interface Server {
  readonly node: Pick<NodeApi, 'id' | 'messages'>;
  readonly after: (delayMs: number, callback: () => void) => () => void;
}

const channel = Buffer.from('clients');
/** How long to wait for the other nodes. Replies that arrive after this timeout are omitted from the result. */
const replyTimeoutMs = 250;

export class PeerClients {
  readonly #server: Server;
  readonly #runQuery: (args: readonly Buffer[]) => ClientQueryResult;
  #lastQueryId = 0;
  /** The callbacks for this node's queries in flight, by query number. */
  readonly #pendingQueries = new Map<number, (answer: ClientQueryResult) => void>();

  /** `answer` handles a query for the clients of this node, and may throw. */
  constructor(server: Server, answer: (args: readonly Buffer[]) => ClientQueryResult) {
    this.#server = server;
    this.#runQuery = answer;
    server.node.messages.subscribe('nodes', channel, {
      receive: ({ content }) => this.#onMessage(JSON.parse(Buffer.from(content).toString()) as QueryMessage),
    });
  }

  /** Sends a `CLIENT` command to all other live nodes, and collects their replies. */
  async queryPeers(args: readonly Buffer[]): Promise<readonly ClientQueryResult[]> {
    const number = ++this.#lastQueryId;
    const results: ClientQueryResult[] = [];
    const completion = createDeferred<void>();
    let expected = Infinity;
    const check = (): void => {
      if (results.length >= expected) completion.resolve();
    };
    this.#pendingQueries.set(number, (answer) => {
      results.push(answer);
      check();
    });
    const { node, after } = this.#server;
    expected = await this.#publish({
      from: node.id,
      number,
      words: args.map((arg) => arg.toString('latin1')),
    });
    const cancelTimer = after(replyTimeoutMs, () => completion.resolve());
    check();
    await completion.promise;
    cancelTimer();
    this.#pendingQueries.delete(number);
    return results;
  }

  async #publish(message: QueryMessage): Promise<number> {
    const content = Buffer.from(JSON.stringify(message));
    return await this.#server.node.messages.publish({
      channel,
      content,
      isSharded: false,
      isInternal: true,
    });
  }

  /** Handles a message from a node; returns whether this node replies to it. */
  #onMessage(message: QueryMessage): boolean {
    const { id } = this.#server.node;
    if ('to' in message) {
      if (message.to === id) this.#pendingQueries.get(message.number)?.(message.answer);
      return false;
    }
    if (message.from === id) return false;
    const { from: to, number, words: args } = message;
    try {
      const answer = this.#runQuery(args.map((arg) => Buffer.from(arg, 'latin1')));
      // A reply that exceeds the message size limit is dropped.
      this.#publish({ to, number, answer }).catch(() => {});
      return true;
    } catch {
      return false;
    }
  }
}
