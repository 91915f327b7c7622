/** The Redis reference and the code say the same. `node test/docs/redis.test.ts --update` rewrites the table of commands. */

import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { clientLimits } from '../../src/serving/client-limits.ts';
import { commands } from '../../src/redis/server/table/command-table.ts';
import { pipelineRefusal } from '../../src/redis/server/connection/refusals.ts';
import { argumentOverheadBytes, computeRedisLimits } from '../../src/redis/redis-limits.ts';

const file = new URL('../../docs/reference/redis-commands.md', import.meta.url);
const page = readFileSync(file, 'utf8');
const table = /(<!-- commands: .* -->\n\n)([^]*?)(\n<!-- end of commands -->)/;

test('docs/reference/redis-commands.md lists every command of the command table', () => {
  const rows = [...new Set(commands.map(({ group }) => group))].map((group) => {
    const all = commands.filter((command) => command.group === group);
    const names = all.map(({ name }) => `\`${name.toUpperCase()}\``);
    return `| ${group.replace('-', ' ')} | ${names.join(' ')} |\n`;
  });
  const expected = `| category | commands |\n|---|---|\n${rows.join('')}`;
  if (process.argv.includes('--update')) {
    writeFileSync(
      file,
      page.replace(table, (_, before: string, __, after: string) => before + expected + after),
    );
    return;
  }
  assert.equal(table.exec(page)?.[2], expected);
});

test('the Redis reference states the actual limits', () => {
  const text = page.replaceAll(/\s+/g, ' ');
  const grouped = (value: number): string => value.toLocaleString('en-US');
  for (const limit of [
    `inline commands | up to ${clientLimits.redisLineBytesMax / 1024} KiB`,
    `${grouped(clientLimits.redisArgumentsMax)} arguments, totalling`,
    `totalling ${clientLimits.redisRequestBytesMax / 1024 ** 2} MiB`,
    `reaches ${clientLimits.clientOutputBytesMax / 1024 ** 2} MiB`,
    `may take ${clientLimits.operationCpuMsMax / 1_000} s of CPU time`,
    `after ${clientLimits.blockingRunMsMax / 1_000} s without yielding`,
    `A script has ${clientLimits.scriptMemoryBytesMax / 1024 ** 2} MiB`,
    `last ${grouped(clientLimits.scriptsCachedMax)} scripts, up to ${clientLimits.scriptCacheBytesMax / 1024 ** 2} MiB`,
    `${grouped(clientLimits.scriptsCachedMax)} scripts of at most ${clientLimits.storedScriptBytesMax / 1024} KiB`,
    `a node with up to ${grouped(clientLimits.redisKeysCountedMax)} records`,
  ]) {
    assert.ok(text.includes(limit), `"${limit}" is not there`);
  }
});

test('the page on pipelines states the actual limits', () => {
  const pipelines = readFileSync(new URL('redis-pipelines.md', file), 'utf8').replaceAll(/\s+/g, ' ');
  const mebibyte = 1024 ** 2;
  const formatBudgetRow = (limit: number): string => {
    const memory = { heapBytes: (limit * mebibyte) / 2, totalBytes: limit * mebibyte };
    const { heldInputBytesMax } = computeRedisLimits(8 * mebibyte, memory);
    return `${limit.toLocaleString('en-US')} MiB | ${heldInputBytesMax / mebibyte} MiB |`;
  };
  for (const limit of [
    ...[2_304, 2_048, 1_024, 512, 256].map(formatBudgetRow),
    `up to ${clientLimits.clientPipelineMax} requests per connection`,
    `keeps sending for ${clientLimits.clientStallMs / 1_000} s`,
    `nor sends for ${clientLimits.clientReadStallMs / 1_000} seconds`,
    `may total ${clientLimits.redisRequestBytesMax / mebibyte} MiB`,
    `counts ${argumentOverheadBytes} bytes`,
    `-${pipelineRefusal.text}`,
  ]) {
    assert.ok(pipelines.includes(limit), `"${limit}" is not there`);
  }
});
