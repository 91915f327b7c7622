/**
 * Queries all nodes for `CLIENT LIST`, `KILL` and `UNBLOCK`, so that the cluster looks like one server. Each node replies for its own
 * connections.
 */

import { createDeferred } from '../../../core/async/deferred.ts';
import type { NodeApi } from '../../../replica/node-api.ts';

/** Lines of `CLIENT LIST`, or the number of clients affected. */
export type AnswerAboutClients = string | number;

type News =
  | { readonly from: string; readonly number: number; readonly words: readonly string[] }
  | { readonly to: string; readonly number: number; readonly answer: AnswerAboutClients };

interface Server {
  readonly node: Pick<NodeApi, 'id' | 'messages'>;
  readonly after: (delayMs: number, callback: () => void) => () => void;
}

const channel = Buffer.from('clients');
/** How long to wait for the other nodes. Replies that arrive after this timeout are omitted from the result. */
const answerMsMax = 250;

export class ClientsOfNodes {
  readonly #server: Server;
  readonly #answer: (args: readonly Buffer[]) => AnswerAboutClients;
  #questions = 0;
  /** The callbacks for this node's queries in flight, by query number. */
  readonly #waiting = new Map<number, (answer: AnswerAboutClients) => void>();

  /** `answer` handles a query for the clients of this node, and may throw. */
  constructor(server: Server, answer: (args: readonly Buffer[]) => AnswerAboutClients) {
    this.#server = server;
    this.#answer = answer;
    server.node.messages.subscribe('nodes', channel, {
      receive: ({ content }) => this.#hear(JSON.parse(Buffer.from(content).toString()) as News),
    });
  }

  /** Sends a `CLIENT` command to all other live nodes, and collects their replies. */
  async askOthers(args: readonly Buffer[]): Promise<readonly AnswerAboutClients[]> {
    const number = ++this.#questions;
    const answers: AnswerAboutClients[] = [];
    const whole = createDeferred<void>();
    let expected = Infinity;
    const check = (): void => {
      if (answers.length >= expected) whole.resolve();
    };
    this.#waiting.set(number, (answer) => {
      answers.push(answer);
      check();
    });
    const { node, after } = this.#server;
    expected = await this.#tell({
      from: node.id,
      number,
      words: args.map((arg) => arg.toString('latin1')),
    });
    const forget = after(answerMsMax, () => whole.resolve());
    check();
    await whole.promise;
    forget();
    this.#waiting.delete(number);
    return answers;
  }

  async #tell(news: News): Promise<number> {
    const content = Buffer.from(JSON.stringify(news));
    return await this.#server.node.messages.publish({
      channel,
      content,
      isSharded: false,
      isInternal: true,
    });
  }

  /** Handles a message from a node; returns whether this node replies to it. */
  #hear(news: News): boolean {
    const { id } = this.#server.node;
    if ('to' in news) {
      if (news.to === id) this.#waiting.get(news.number)?.(news.answer);
      return false;
    }
    if (news.from === id) return false;
    const { from: to, number, words: args } = news;
    try {
      const answer = this.#answer(args.map((arg) => Buffer.from(arg, 'latin1')));
      // A reply that exceeds the message size limit is dropped.
      this.#tell({ to, number, answer }).catch(() => {});
      return true;
    } catch {
      return false;
    }
  }
}
