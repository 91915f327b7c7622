/**
 * A seeded fuzzer for every route that accepts JSON, run against a real node with a small heap. The routes and their body schemas come from
 * `/openapi.json`. The node must not crash or return status 500, and its responses must match that document.
 *
 *   node test/e2e/json-fuzz.ts --seed 7 --rounds 50
 */

import assert from 'node:assert/strict';
import { parseArgs } from 'node:util';

import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { SimRandom } from '../../src/sim/kernel/sim-random.ts';
import { findMismatch, type ApiDocument } from '../support/frontends/openapi-conformance.ts';
import { serveArgs, ServeProcess } from './serve-process.ts';

/** The subset of JSON Schema that is used to generate request bodies. */
interface Shape {
  readonly type?: string | readonly string[];
  readonly properties?: Readonly<Record<string, Shape>>;
  readonly required?: readonly string[];
  readonly items?: Shape;
  readonly anyOf?: readonly Shape[];
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
}

const heapMebibytes = 128;
const strings = [
  'GET',
  'SET',
  'PING',
  'MGET',
  'ECHO',
  'SADD',
  'a',
  'b',
  '',
  '{g}1',
  '__proto__',
  '\ud800',
  'YQ==',
  '1',
];
const numbers = ['0', '1', '-1', '1.5', '1e400', '9007199254740993', '-0'];
const wrong = ['null', 'true', '[]', '{}', '[[]]', '{"a":null}', '""', '0', '1e999'];

/** Generates a request body that is mostly valid. A few of its values may be invalid, and at most one may be huge. */
class BodyWriter {
  readonly #random: SimRandom;
  #mayGrow: boolean;

  constructor(random: SimRandom) {
    this.#random = random;
    this.#mayGrow = random.below(3) > 0;
  }

  write(shape: Shape): string {
    const random = this.#random;
    if (random.below(12) === 0) return this.#isHuge() ? this.#hostile() : random.pick(wrong);
    if (shape.anyOf !== undefined) return this.write(random.pick(shape.anyOf));
    if (shape.enum !== undefined || 'const' in shape)
      return JSON.stringify(random.pick(shape.enum ?? [shape.const]));
    switch (random.pick([shape.type ?? 'null'].flat())) {
      case 'object':
        return this.#object(shape);
      case 'array':
        return this.#array(shape.items ?? {});
      case 'string':
        return this.#isHuge(6)
          ? `"${random.pick(['a', '\\u0001', '€']).repeat(this.#size())}"`
          : JSON.stringify(random.pick(strings));
      case 'boolean':
        return random.pick(['true', 'false']);
      case 'null':
        return 'null';
      default:
        return random.pick(numbers);
    }
  }

  #object({ properties = {}, required = [] }: Shape): string {
    const fields = Object.entries(properties).filter(
      ([name]) => required.includes(name) || name === 'key' || this.#random.below(3) === 0,
    );
    return `{${fields.map(([name, shape]) => `"${name}":${this.write(shape)}`).join()}}`;
  }

  #array(items: Shape): string {
    const isHuge = this.#isHuge();
    const some = Array.from({ length: 1 + this.#random.below(3) }, () => this.write(items));
    const more = isHuge
      ? `,${this.#random.below(2) === 0 ? this.#random.pick(wrong) : this.write(items)}`
      : '';
    return `[${some.join()}${more.repeat(Math.min(this.#size(), 2 ** 25 / (more.length + 1)))}]`;
  }

  #hostile(): string {
    const size = this.#size();
    const bodies = [
      () => '['.repeat(size) + ']'.repeat(size),
      () => `{${Array.from({ length: Math.min(size, 200_000) }, (_, at) => `"${at}x":0`).join()}}`,
      () => '9'.repeat(size),
      () => `[${'[],'.repeat(size)}0]`,
      () => `["${'\\'.repeat(size)}`,
    ];
    return this.#random.pick(bodies)();
  }

  #isHuge(oneIn = 2): boolean {
    const isHuge = this.#mayGrow && this.#random.below(oneIn) === 0;
    if (isHuge) this.#mayGrow = false;
    return isHuge;
  }

  /** Picks a size close to one of the server's limits. */
  #size(): number {
    return this.#random.pick([999, 1_001, 10_000, 30_000, 400_000, 3_000_000]);
  }
}

/** Runs `work` on one node whose heap is capped, and fails if the node does not survive it. */
export async function withSmallHeap(work: (url: string) => Promise<void>): Promise<void> {
  const settings = { n: 1, r: 1, w: 1, groups: ['{}'], timing: { requestTimeoutMs: 60_000 } };
  const cluster = await TemporaryCluster.create({ nodes: 1, settings });
  const node = new ServeProcess(serveArgs(cluster, 'n1'), {
    nodeOptions: [`--max-old-space-size=${heapMebibytes}`],
  });
  const url = `http://127.0.0.1:${cluster.node('n1').address.port}`;
  const isReady = (): Promise<boolean> =>
    fetch(`${url}/ready`).then(
      ({ ok }) => ok,
      () => false,
    );
  try {
    await node.waitUntil(isReady);
    await work(url);
    await node.waitUntil(isReady);
  } catch (cause) {
    const { stdout, stderr } = await node.end('SIGKILL');
    throw new Error(`${String(cause)}\nThe node wrote:\n${stdout.slice(-1_000)}${stderr.slice(0, 2_000)}`, {
      cause,
    });
  } finally {
    await node.end('SIGKILL');
    await cluster.remove();
  }
}

/** Sends `rounds` bodies to each route, and returns the number of responses with each status code. */
export async function fuzzJsonRoutes(
  url: string,
  seed: number,
  rounds: number,
): Promise<ReadonlyMap<number, number>> {
  const document = (await (await fetch(`${url}/openapi.json`)).json()) as ApiDocument;
  const statuses = new Map<number, number>();
  for (const [path, { post }] of Object.entries(document.paths)) {
    const shape = post?.requestBody?.content['application/json']?.schema as Shape | undefined;
    for (let round = 0; shape !== undefined && round < rounds; round++) {
      const body = new BodyWriter(new SimRandom(seed).fork(`${path} ${round}`)).write(shape);
      const what = `seed ${seed}, round ${round}, POST ${path}, ${body.length} characters: ${body.slice(0, 200)}`;
      const answer = await fetch(url + path, { method: 'POST', body }).catch(() =>
        assert.fail(`no answer to ${what}`),
      );
      const { status, headers } = answer;
      const contentType = headers.get('content-type');
      const isStream = contentType?.startsWith('text/event-stream') === true;
      const text = isStream ? ((await answer.body?.cancel()) ?? '') : await answer.text();
      assert.notEqual(status, 500, what);
      assert.equal(findMismatch(document, `POST ${path}`, { status, contentType, text }), undefined, what);
      statuses.set(status, (statuses.get(status) ?? 0) + 1);
    }
  }
  return statuses;
}

if (import.meta.main) {
  const options = {
    seed: { type: 'string', default: '1' },
    rounds: { type: 'string', default: '50' },
  } as const;
  const { seed, rounds } = parseArgs({ options }).values;
  await withSmallHeap(async (url) => console.log(await fuzzJsonRoutes(url, Number(seed), Number(rounds))));
}
