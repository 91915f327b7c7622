/** Chooses the node to which a command sends its requests, by probing the candidates. */

import { setTimeout as sleep } from 'node:timers/promises';

import type { Address } from '../address.ts';
import { healthOf, type NodeAnswer } from './health-check.ts';

/** Nodes are probed in their order for this long, and then all at once. */
const preferenceMs = 1_000;
/** Generous, because a distant or busy node can take seconds to open a TLS connection. */
const probeTimeoutMs = 15_000;

export type Probed =
  | { readonly kind: 'found'; readonly address: Address }
  /** The reason for each address, in their order. */
  | { readonly kind: 'silent'; readonly messages: readonly string[] };

/** The first healthy node in the order of `addresses`; if none is found quickly, any node that answers. */
export async function firstAnswering(addresses: readonly Address[]): Promise<Probed> {
  const over = new AbortController();
  const { signal } = over;
  const answers = new Map<Address, Promise<NodeAnswer>>();
  const probe = (address: Address): Promise<NodeAnswer> => {
    const answer = answers.get(address) ?? healthOf(address, { timeoutMs: probeTimeoutMs, signal });
    answers.set(address, answer);
    return answer;
  };
  const preferenceOver = sleep(preferenceMs, undefined, { signal }).catch(() => undefined);
  try {
    for (const address of addresses) {
      if ((await Promise.race([probe(address), preferenceOver]))?.kind === 'yes')
        return { kind: 'found', address };
    }
    // A node with a full disk still serves reads.
    return await new Promise<Probed>((resolve, reject) => {
      const messages = addresses.map(async (address) => {
        const answer = await probe(address);
        if (answer.kind !== 'silent') resolve({ kind: 'found', address });
        return answer.kind === 'silent' ? answer.message : '';
      });
      Promise.all(messages).then((all) => resolve({ kind: 'silent', messages: all }), reject);
    });
  } finally {
    over.abort();
  }
}
