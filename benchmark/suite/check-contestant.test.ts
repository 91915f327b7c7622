import assert from 'node:assert/strict';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { test } from 'node:test';

import { checkContestant } from './check-contestant.ts';
import { storeHttp } from './contestants.ts';
import { withServer } from './with-server.ts';

type Store = Map<string, Buffer>;
type Lie = (store: Store, url: string, response: ServerResponse) => boolean;

/** Stores values correctly, except where `lie` answers a GET. */
async function problemsOf(
  lie: Lie,
  puts: (store: Store, url: string, value: Buffer) => void,
): Promise<readonly string[]> {
  const store: Store = new Map();
  const answer = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { method, url = '' } = request;
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk as Buffer);
    if (method === 'PUT') {
      puts(store, url, Buffer.concat(chunks));
      response.writeHead(204).end();
    } else if (!lie(store, url, response)) {
      const value = store.get(url);
      if (value === undefined) response.writeHead(404, { 'Content-Length': 0 }).end();
      else response.writeHead(200, { 'Content-Length': value.length }).end(value);
    }
  };
  return await withServer(
    (request, response) => void answer(request, response),
    (url) => {
      const server = { urls: [new URL(url)], pids: [], stop: () => Promise.resolve() };
      return checkContestant({ ...storeHttp, server });
    },
  );
}

const honest: Lie = () => false;
const keeps = (store: Store, url: string, value: Buffer): void => void store.set(url, value);

test('a correct server has no problems', async () => {
  assert.deepEqual(await problemsOf(honest, keeps), []);
});

test('a server that keeps the first value forever is detected', async () => {
  const problems = await problemsOf(honest, (store, url, value) => {
    if (!store.has(url)) store.set(url, value);
  });
  assert.ok(
    problems.some((problem) => /read of 100 bytes: another value/.test(problem)),
    problems.join('\n'),
  );
});

test('a server that returns a value for a missing key is detected', async () => {
  const problems = await problemsOf((store, url, response) => {
    if (store.has(url)) return false;
    response.writeHead(200, { 'Content-Length': 0 }).end();
    return true;
  }, keeps);
  assert.ok(
    problems.some((problem) => /read of no key/.test(problem)),
    problems.join('\n'),
  );
});

test('a server that truncates large values is detected', async () => {
  const problems = await problemsOf(honest, (store, url, value) =>
    keeps(store, url, value.subarray(0, 65_536)),
  );
  assert.deepEqual(problems.length > 0 && problems.every((problem) => /1048576 bytes/.test(problem)), true);
});
