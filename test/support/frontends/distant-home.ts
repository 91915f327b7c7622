/**
 * Links two nodes in different regions. One is in the home region, which executes the updates of all keys. Requests are forwarded without
 * delay, unless a test delays or drops them.
 */

import type { ForwardAnswer, ForwardService } from '../../../src/replica/peers/forwarded-requests.ts';
import type { HomeApi, HomeRegionRequest } from '../../../src/replica/regions/home-forwarder.ts';
import type { MemoryNode } from './memory-node.ts';

export class DistantHome {
  /** The requests forwarded to the home region, in order. */
  readonly sent: HomeRegionRequest[] = [];
  /** The last reply of the home region. */
  answered = new Uint8Array();
  /** If set, requests get this reply instead of being executed. */
  answer: ForwardAnswer | undefined;
  /** The next request is delayed until this resolves. */
  hold: Promise<void> | undefined;
  readonly #services = new Map<string, ForwardService>();
  readonly #bring: () => void;

  /**
   * `follower` forwards updates, and `home` executes them. Create this link before starting a frontend on either node. With each reply, all
   * records of `home` are copied to `follower`; nothing is replicated between replies.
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
      isRemote: true,
      defaultRemoteHome: 'eu',
      remoteHomeOf: () => 'eu',
      serve: () => {},
      send: (_, request) => this.#send(request),
    };
    Object.assign(home.members.regions, { home: here });
    Object.assign(follower.members.regions, { home: away });
  }

  async #send(request: HomeRegionRequest): Promise<ForwardAnswer> {
    this.sent.push(request);
    const { hold } = this;
    this.hold = undefined;
    await hold;
    const carryOut = this.#services.get(request.service);
    if (this.answer !== undefined || carryOut === undefined) {
      return this.answer ?? { kind: 'refused', code: 'NOT_READY', message: 'nobody serves' };
    }
    const client = { isDisconnected: false, onGone: () => {} };
    request.signal?.addEventListener('abort', () => {
      client.isDisconnected = true;
      client.onGone();
    });
    const content = await carryOut(request.content.slice(), client);
    this.#bring();
    this.answered = content.slice();
    return { kind: 'answered', content };
  }
}
