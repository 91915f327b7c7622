/** The application that each runtime runs, against the built package. It prints what it has seen as JSON. */

import { connect, StoreError, type Client } from '../../../src/client/client.ts';
import { startNode } from '../../../src/server/start-node.ts';
import { startCluster } from '../../../src/testing/test-cluster.ts';

export interface ApplicationInput {
  readonly timeoutMs: number;
  /** A loopback-only node, by a name that it does not know. */
  readonly nodeUrl: string;
  readonly lanNodeUrl: string;
  readonly redirectUrls: readonly string[];
  readonly untrustedUrls: readonly string[];
  readonly cases: readonly FaultCase[];
}

export interface FaultCase {
  readonly write: WriteName;
  readonly url: string;
  /** Whether the probe before the write really goes to `url`, and leaves a connection to reuse. Otherwise its success is faked. */
  readonly isProbed: boolean;
  readonly timeoutMs: number;
}

export interface ApplicationReport {
  readonly calls: readonly unknown[];
  readonly redirected: readonly unknown[];
  readonly plainFetchStatus: number;
  readonly untrusted: { readonly error: string; readonly attempts: number };
  /** For each case, the outcome of its write, and how often the client sent it to the healthy node. */
  readonly cases: readonly { readonly outcome: string; readonly failovers: number }[];
  /** Only under Bun and Deno. */
  readonly testCluster?: unknown;
  readonly ownNode?: string;
}

const writes = {
  put: (db: Client, key: string) => db.put(key, 'value'),
  delete: (db: Client, key: string) => db.delete(key),
  add: (db: Client, key: string) => db.add(key),
  create: (db: Client, key: string) => db.put(key, 'value', { ifAbsent: true }),
  command: (db: Client, key: string) => db.command('INCR', key),
};
export type WriteName = keyof typeof writes;

const input = JSON.parse(process.argv[2] ?? '') as ApplicationInput;
const options = { timeoutMs: input.timeoutMs, routeToReplicas: false };
const prefix = crypto.randomUUID();
/** The URL and body of each request that the library has passed to `fetch`, except for faked probes. */
const requests: { readonly url: string; readonly body: unknown; readonly isRefused: boolean }[] = [];
const fakedProbes = new Set(
  input.cases.filter(({ isProbed }) => !isProbed).map(({ url }) => `${url}/health`),
);
const platformFetch = fetch;
globalThis.fetch = async (url, init) => {
  if (typeof url !== 'string') throw new TypeError('the library passes URLs as strings');
  if (fakedProbes.has(url)) return new Response('ok');
  const request = { url, body: init?.body, isRefused: false };
  requests.push(request);
  const response = await platformFetch(url, init);
  request.isRefused = response.status === 400;
  return response;
};

const report: ApplicationReport = {
  calls: await makeCalls(connect(input.nodeUrl, options)),
  redirected: await Promise.all(input.redirectUrls.map(writeThroughRedirect)),
  plainFetchStatus: (await platformFetch(`${input.lanNodeUrl}/redis/incr/visits`)).status,
  untrusted: await writeToUntrusted(),
  cases: await writeThroughFaults(),
  ...(('Bun' in globalThis || 'Deno' in globalThis) && {
    testCluster: await useTestCluster(),
    ownNode: await useOwnNode().catch(describe),
  }),
};
process.stdout.write(JSON.stringify(report));

/** Returns a value that it has stored in a node of its own, followed by the warnings. */
async function useOwnNode(): Promise<string> {
  const warnings: string[] = [];
  console.warn = (warning: string) => void warnings.push(warning);
  const node = await startNode({ join: ['127.0.0.1:9003'], data: 'data', log: () => undefined });
  try {
    const db = node.client(options);
    await db.put('k', 'stored');
    return [String((await db.get('k'))?.value), ...warnings].join(' ');
  } finally {
    await node.stop();
  }
}

async function makeCalls(db: Client): Promise<readonly unknown[]> {
  const [text, counter, bytes] = [`${prefix}/text`, `${prefix}/counter`, `${prefix}/bytes`];
  const results: unknown[] = [];
  await db.put(text, 'héllo');
  results.push((await db.get(text))?.value);
  await db.put(text, '');
  results.push((await db.get(text))?.value);
  await db.delete(text);
  results.push(await db.has(text));
  await db.put(bytes, new Uint8Array(1_000_001).fill(7).subarray(1));
  results.push((await db.get<Uint8Array>(bytes))?.value.length);
  results.push((await db.add(counter, 2)).value);
  results.push((await db.update<number>(counter, (count = 0) => count + 1))?.value);
  results.push(await db.command('INCR', counter));
  for await (const found of db.watch(text, { everyMs: 10 })) {
    if (found === undefined) await db.put(text, 'watched');
    else if (results.push(found.value) > 0) break;
  }
  let onMessage: (text: string) => void = () => undefined;
  const message = new Promise<string>((resolve) => (onMessage = resolve));
  const subscription = await db.subscribe(prefix, (received) => onMessage(received.text));
  await db.publish(prefix, 'published');
  results.push(await message);
  subscription.end();
  return results;
}

async function writeThroughRedirect(url: string, index: number): Promise<unknown> {
  const db = connect(url, options);
  await db.put(`${prefix}/redirected/${index}`, 'value');
  return (await db.get(`${prefix}/redirected/${index}`))?.value;
}

async function writeToUntrusted(): Promise<ApplicationReport['untrusted']> {
  const { untrustedUrls } = input;
  const error = await connect(untrustedUrls, options)
    .put('key', 'value')
    .then(() => '', describe);
  // Each attempt ends at its probe.
  const attempts = requests.filter(({ url }) =>
    untrustedUrls.some((each) => url === `${each}/health`),
  ).length;
  return { error, attempts };
}

/** One write at a time, so that a busy machine does not make a probe time out. */
async function writeThroughFaults(): Promise<ApplicationReport['cases']> {
  const results: ApplicationReport['cases'][number][] = [];
  for (const [index, faultCase] of input.cases.entries())
    results.push(await writeThroughFault(faultCase, index));
  return results;
}

async function writeThroughFault(
  { write, url, timeoutMs }: FaultCase,
  index: number,
): Promise<ApplicationReport['cases'][number]> {
  // Some runtimes quote the URL in their errors, so a key must not be able to pass for a cause.
  const key = `${prefix}-${index}-ECONNREFUSED-ConnectionRefused`;
  // The client starts at a random node.
  const { random } = Math;
  Math.random = () => 0;
  const db = connect([url, input.nodeUrl], { ...options, timeoutMs });
  Math.random = random;
  const outcome = await writes[write](db, key).then(
    () => 'applied',
    (error: unknown) => (error instanceof StoreError ? String(error.outcome) : String(error)),
  );
  const toHealthyNode = requests.filter(
    (request) => request.url.startsWith(input.nodeUrl) && !request.isRefused,
  );
  const texts = await Promise.all(
    toHealthyNode.map(async ({ url: target, body }) =>
      target.includes('/commands') ? await new Response(body as string).text() : target,
    ),
  );
  return { outcome, failovers: texts.filter((text) => text.includes(key)).length };
}

async function useTestCluster(): Promise<unknown> {
  const cluster = await startCluster({ settings: { timing: { requestTimeoutMs: 60_000 } } });
  try {
    await cluster.kill('n3');
    // Each write reuses the last one's connection at once, and ends as `unknown` if the node has closed it.
    const db = cluster.client(undefined, options);
    for (let count = 0; count < 30; count++) await db.put('key', 'survives');
    await cluster.start('n3');
    await cluster.partition(['n1']);
    await cluster.heal();
    await cluster.stop('n1');
    return (await cluster.client('n3', options).get('key'))?.value;
  } finally {
    await cluster.close();
  }
}

function describe({ code = '-', outcome, message = '' }: Partial<StoreError>): string {
  return `${code} ${outcome ?? '-'} ${message}`;
}
