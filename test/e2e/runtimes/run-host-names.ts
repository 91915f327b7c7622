/** Prints, for each given host name, whether `fetch` and Upstash's client can use a node without users that listens on all addresses. */

import { Redis } from '@upstash/redis';

import { lanAddress, lanNodePort, servePrivateNetwork } from './private-network.ts';

export interface HostNamesInput {
  readonly names: readonly string[];
  readonly serviceNames: string;
}

const { names, serviceNames } = JSON.parse(process.argv[3] ?? '') as HostNamesInput;
process.env['MINI_DYNAMO_SERVICE_NAMES'] = serviceNames;

await servePrivateNetwork([`${lanAddress} ${names.join(' ')}`], async () => {
  const results = names.map(async (name) => {
    const url = `http://${name}:${lanNodePort}`;
    const { status } = await fetch(`${url}/kv/${name}`, { method: 'PUT', body: 'x' });
    const upstash = new Redis({ url: `${url}/redis`, token: 'unused', retry: false });
    return [name, [status, await upstash.get(name).catch(() => 'refused')]] as const;
  });
  return Object.fromEntries(await Promise.all(results));
});
