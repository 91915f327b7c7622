/**
 * Links two nodes in different regions. One is in the home region, which executes the updates of all keys. Requests are forwarded without
 * delay, unless a test delays or drops them.
 */

import type { ForwardOutcome, ForwardHandler } from '../../../src/node/requests/forwarded-requests.ts';
import type { HomeApi, HomeRegionRequest } from '../../../src/node/regions/home-forwarder.ts';
import { ClientPresence } from '../../../src/node/requests/admission/departed-clients.ts';
import type { TestNode } from '../node/test-node.ts';

export class RemoteHome {
  /** The requests forwarded to the home region, in order. */
  readonly sent: HomeRegionRequest[] = [];
  /** The last reply of the home region. */
  lastReply = new Uint8Array();
  /** If set, requests get this reply instead of being executed. */
  cannedReply: ForwardOutcome | undefined;
  /** The next request is delayed until this resolves. */
  hold: Promise<void> | undefined;
  readonly #services = new Map<string, ForwardHandler>();
  readonly #replicate: () => Promise<void>;

  /**
   * `follower` forwards updates, and `home` executes them. Create this link before starting a frontend on either node. With each reply, all
   * records of `home` are copied to `follower`; nothing is replicated between replies.
   */
  constructor(follower: TestNode, home: TestNode) {
    this.#replicate = async () => {
      for (const record of await home.records.listWithLedgers()) await follower.store.merge(record);
    };
    const remoteApi: HomeApi = {
      hasRemoteHomes: true,
      defaultRemoteHome: 'eu',
      remoteHomeOf: () => 'eu',
      serve: () => {},
      send: (_, request) => this.#send(request),
    };
    home.members.regions.home.serve = (service, run) => this.#services.set(service, run);
    Object.defineProperty(follower.members.regions, 'home', { value: remoteApi });
  }

  async #send(request: HomeRegionRequest): Promise<ForwardOutcome> {
    this.sent.push(request);
    const { hold } = this;
    this.hold = undefined;
    await hold;
    const execute = this.#services.get(request.service);
    if (this.cannedReply !== undefined || execute === undefined) {
      return this.cannedReply ?? { kind: 'refused', code: 'NOT_READY', message: 'nobody serves' };
    }
    const client = { isDisconnected: false, presence: new ClientPresence(), onGone: () => {} };
    request.signal?.addEventListener('abort', () => {
      client.isDisconnected = true;
      client.onGone();
    });
    const content = await execute(request.content.slice(), client);
    await this.#replicate();
    this.lastReply = content.slice();
    return { kind: 'answered', content };
  }
}
