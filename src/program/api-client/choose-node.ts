/** Chooses the node to which a command sends its requests, by probing the candidates. */

import { setTimeout as sleep } from 'node:timers/promises';

import type { Address } from '../address.ts';
import { checkHealth, type ProbeResult } from './health-check.ts';

/** For this long, nodes are probed one at a time, in order of preference. After that, all are probed concurrently. */
const sequentialProbeMs = 1_000;
/** The timeout of a probe. It is generous, because a distant or busy node can take seconds to open a TLS connection. */
const probeTimeoutMs = 15_000;

export type NodeChoice =
  | { readonly kind: 'found'; readonly address: Address }
  /** No node answered. `messages` has the error for each address, in order. */
  | { readonly kind: 'no-reply'; readonly messages: readonly string[] };

/** The first healthy node in the order of `addresses`; if none is found quickly, any node that answers. */
export async function chooseNode(addresses: readonly Address[]): Promise<NodeChoice> {
  const controller = new AbortController();
  const { signal } = controller;
  const probes = new Map<Address, Promise<ProbeResult>>();
  const probe = (address: Address): Promise<ProbeResult> => {
    const result = probes.get(address) ?? checkHealth(address, { timeoutMs: probeTimeoutMs, signal });
    probes.set(address, result);
    return result;
  };
  const sequentialTimeout = sleep(sequentialProbeMs, undefined, { signal }).catch(() => undefined);
  try {
    for (const address of addresses) {
      if ((await Promise.race([probe(address), sequentialTimeout]))?.kind === 'ok')
        return { kind: 'found', address };
    }
    // Fall back to any node that answers. An unhealthy node may still be useful: with a full disk, it still serves reads.
    return await new Promise<NodeChoice>((resolve, reject) => {
      const messages = addresses.map(async (address) => {
        const result = await probe(address);
        if (result.kind !== 'no-reply') resolve({ kind: 'found', address });
        return result.kind === 'no-reply' ? result.message : '';
      });
      Promise.all(messages).then(
        (errorMessages) => resolve({ kind: 'no-reply', messages: errorMessages }),
        reject,
      );
    });
  } finally {
    controller.abort();
  }
}
