/**
 * Sends cluster administration requests to any member, and fails over to the next member if one is down.
 *
 * A POST that may have been received is not retried, because the next member would either reject it or apply it a second time.
 */

import { parseClusterRecord } from '../../core/ring/cluster-record-json.ts';
import { formatAddress, type Address } from '../../program/address.ts';
import type { ClusterNode } from '../../config/cluster-node.ts';
import { nodesFromHere, type FileNodes } from '../../config/record-nodes.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import type { ClusterPage } from '../../frontends/http/openapi/response-schemas.ts';
import { tryToAsk } from '../../program/api-client/typed-request.ts';
import type { AnswerTo, RouteName } from '../../program/api-client/routes.ts';

export class AnyMember {
  readonly #file: FileNodes;
  /** The addresses to try, in order. The member that replied most recently is first. */
  #addresses: readonly Address[];

  /** `first` lists the addresses to try until the membership is known. */
  constructor(first: readonly Address[], file: FileNodes) {
    this.#addresses = first;
    this.#file = file;
  }

  /** Fetches the members and their state, and remembers their addresses for later failover. */
  async cluster(): Promise<{ readonly page: ClusterPage; readonly nodes: readonly ClusterNode[] }> {
    const page = await this.ask('GET /cluster');
    const nodes = nodesFromHere(parseClusterRecord(JSON.stringify(page.record)).members, this.#file);
    const known = new Set(this.#addresses.map(formatAddress));
    const further = nodes
      .map(({ address }) => address)
      .filter((address) => !known.has(formatAddress(address)));
    this.#addresses = [...this.#addresses, ...further];
    return { page, nodes };
  }

  /** Sends a request and returns the reply. Throws `CommandFailure` if no member responds, or if a member rejects the request. */
  async ask<Name extends RouteName>(route: Name, body?: unknown): Promise<AnswerTo<Name>> {
    const silent: string[] = [];
    for (const address of this.#addresses) {
      const said = await tryToAsk(address, route, { body });
      if (said.kind === 'told') {
        this.#addresses = [address, ...this.#addresses.filter((other) => other !== address)];
        return said.answer;
      }
      if (said.kind === 'refused') throw new CommandFailure(said.message);
      const name = formatAddress(address);
      if (said.kind === 'unanswered' && route.startsWith('POST')) {
        throw new CommandFailure(
          `${name} did not answer (${said.message}), and may have applied the request: check with mini-dynamo members.`,
        );
      }
      silent.push(`  ${name}: ${said.message}`);
    }
    throw new CommandFailure(['No member answers. Is the cluster up?', ...silent].join('\n'));
  }
}
