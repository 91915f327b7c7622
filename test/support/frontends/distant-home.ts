/** Two nodes in different regions, one of which is the home region of all keys. Requests cross without delay, and a test may drop some. */

import type {
  HomeAnswer,
  HomeApi,
  HomeRequest,
  HomeService,
} from '../../../src/replica/regions/home-requests.ts';
import type { MemoryNode } from './memory-node.ts';

export class DistantHome {
  /** The requests that came here, by service. */
  readonly sent: HomeRequest[] = [];
  /** The last reply of the home region. */
  answered = new Uint8Array();
  /** Replaces the replies from now on. */
  answer: HomeAnswer | undefined;
  /** The next request is delayed until this resolves. */
  hold: Promise<void> | undefined;
  readonly #services = new Map<string, HomeService>();
  readonly #bring: () => void;

  /**
   * `follower` forwards updates, and `home` executes them. Call it before either gets a frontend. The follower gets all records with each
   * reply, but not the later changes by clients of `home`.
   */
  constructor(follower: MemoryNode, home: MemoryNode) {
    this.#bring = () => {
      for (const [key, record] of home.records) follower.records.set(key, record);
    };
    const here: HomeApi = {
      ...home.members.regions.home,
      serve: (service, run) => this.#services.set(service, run),
    };
    const away: HomeApi = {
      isAway: true,
      usual: 'eu',
      awayOf: () => 'eu',
      serve: () => {},
      send: (_, request) => this.#send(request),
    };
    Object.assign(home.members.regions, { home: here });
    Object.assign(follower.members.regions, { home: away });
  }

  async #send(request: HomeRequest): Promise<HomeAnswer> {
    this.sent.push(request);
    const { hold } = this;
    this.hold = undefined;
    await hold;
    const carryOut = this.#services.get(request.service);
    if (this.answer !== undefined || carryOut === undefined) {
      return this.answer ?? { kind: 'refused', code: 'NOT_READY', message: 'nobody serves' };
    }
    const client = { isGone: false, onGone: () => {} };
    request.signal?.addEventListener('abort', () => {
      client.isGone = true;
      client.onGone();
    });
    const content = await carryOut(request.content.slice(), client);
    this.#bring();
    this.answered = content.slice();
    return { kind: 'answered', content };
  }
}
