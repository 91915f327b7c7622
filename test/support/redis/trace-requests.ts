/**
 * Traces sample Redis requests through the frontend code. For each request, prints as JSON the number of source files entered and the
 * number of transitions between files. Given a command name as an argument, it prints the functions that the request calls instead.
 *
 * Run it with `--expose-internals`, because it uses Node's built-in parser.
 */

import { readFileSync } from 'node:fs';
import { createRequire, registerHooks, stripTypeScriptTypes } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

interface Node {
  readonly type: string;
  readonly start: number;
  readonly end: number;
  readonly body: Node;
  readonly id?: { readonly name: string } | null;
  readonly key?: { readonly name?: string };
}

interface Parser {
  parse(text: string, options: object): Node;
}

interface Walker {
  ancestor(tree: Node, visitors: Record<string, (node: Node, state: unknown, parents: Node[]) => void>): void;
}

const requireInternal = createRequire(import.meta.url);
const { parse } = requireInternal('internal/deps/acorn/acorn/dist/acorn') as Parser;
const { ancestor } = requireInternal('internal/deps/acorn/acorn-walk/dist/walk') as Walker;

const frontends = new URL('../../../src/frontends/', import.meta.url).href;
/** The calls traced so far, each as `file:function`; undefined while no request is being traced. */
let trace: string[] | undefined;
Object.assign(globalThis, { enter: (name: string) => void trace?.push(name) });

/** Instruments a module's source by inserting a call to `enter` at the start of each function. */
function instrument(file: string, source: string): string {
  const insertions: [at: number, text: string][] = [];
  ancestor(parse(source, { ecmaVersion: 'latest', sourceType: 'module' }), {
    Function: (node, _state, parents) => {
      const name = node.id?.name ?? parents.at(-2)?.key?.name ?? parents.at(-2)?.id?.name ?? '=>';
      const call = `enter(${JSON.stringify(`${file}:${name}`)})`;
      const { body } = node;
      if (body.type === 'BlockStatement') insertions.push([body.start + 1, `${call};`]);
      else insertions.push([source.lastIndexOf('=>', body.start) + 2, `(${call},`], [node.end, ')']);
    },
  });
  let instrumented = source;
  for (const [at, text] of insertions.toSorted(([one], [other]) => other - one))
    instrumented = instrumented.slice(0, at) + text + instrumented.slice(at);
  return instrumented;
}

registerHooks({
  load: (url, context, next) => {
    if (!url.startsWith(frontends)) return next(url, context);
    const source = stripTypeScriptTypes(readFileSync(fileURLToPath(url), 'utf8'));
    return { format: 'module', source: instrument(url.slice(frontends.length), source), shortCircuit: true };
  },
});

// Modules that are imported from now on are instrumented.
const { multibulk, startRedisHarness } = await import('./test-harness.ts');
const cleanups: (() => unknown)[] = [];
const context = { after: (cleanup: () => unknown) => void cleanups.push(cleanup) };
const client = await (await startRedisHarness(context as never)).connect();

const requests: readonly (readonly string[])[] = [
  ['GET', 'text'],
  ['INCR', 'number'],
  ['EVAL', "return redis.call('INCR', KEYS[1])", '1', 'number'],
];
const counts: Record<string, { readonly files: number; readonly steps: number }> = {};
for (const args of requests) {
  const send = async (): Promise<void> => {
    client.send(multibulk(...args));
    await client.reply();
    // Extend the trace to the connection's check for further requests, which happens after the reply.
    await sleep(5);
  };
  // Warm up, so that one-time initialisation is excluded from the trace.
  await send();
  await send();
  // On a busy machine, a time slice or a timer may end within a request and lengthen its trace. So keep the shortest trace.
  let shortest: readonly string[] | undefined;
  for (let attempt = 0; attempt < 5; attempt++) {
    trace = [];
    await send();
    if (trace.length < (shortest?.length ?? Infinity)) shortest = trace;
    trace = undefined;
  }
  const files = (shortest ?? []).map((name) => name.split(':', 1)[0]);
  const [name = ''] = args;
  if (process.argv[2] === name) console.log(shortest?.join('\n'));
  const steps = files.filter((file, at) => at > 0 && file !== files[at - 1]).length;
  counts[name] = { files: new Set(files).size, steps };
}
if (process.argv[2] === undefined) console.log(JSON.stringify(counts));
for (const cleanup of cleanups) await cleanup();
