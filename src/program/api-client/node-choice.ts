/** Chooses the node to which a command sends its requests, by probing the candidates. */

import { setTimeout as sleep } from 'node:timers/promises';

import type { Address } from '../address.ts';
import { healthOf, type NodeAnswer } from './health-check.ts';

/** For this long, nodes are probed one at a time, in order of preference. After that, all are probed concurrently. */
const preferenceMs = 1_000;
/** The timeout of a probe. It is generous, because a distant or busy node can take seconds to open a TLS connection. */
const probeTimeoutMs = 15_000;

export type Probed =
  | { readonly kind: 'found'; readonly address: Address }
  /** No node answered. `messages` has the error for each address, in order. */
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
    // Fall back to any node that answers. An unhealthy node may still be useful: with a full disk, it still serves reads.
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
