/** `mini-dynamo export [file]`: writes all keys and their values, by default as one line of JSON per key. */

import { Option } from 'commander';

import { keyBytes, startsWith } from '../../core/record/key-bytes.ts';
import { toPropertyName } from '../../values/json-key.ts';
import { getCredentials } from '../../program/api-client/credentials.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import { describeCause } from '../../program/system-error.ts';
import { isStdoutOpen, printDiagnostic, printLine } from '../../program/terminal.ts';
import { ExportFile } from '../../tools/export-file.ts';
import { exportKeys } from '../../tools/export-keys.ts';
import type { ExportedPart } from '../../tools/expired-field-filter.ts';
import { formatLine } from '../../tools/json-line.ts';
import { throwIfUnfinished, runLongTask, type LongTask } from '../../tools/long-task.ts';
import { mayReadScope } from '../../tools/readable-scope.ts';
import { RetryingClient } from '../../tools/retrying-client.ts';
import { CommandWriter } from '../../tools/redis-migration/command-writer.ts';
import { encodeEmptying } from '../../tools/redis-migration/export-scope.ts';
import { KeyScope, type ScopeOptions } from '../../tools/redis-migration/key-scope.ts';
import { followerStatePrefix } from '../../tools/redis-migration/store-keys.ts';
import { withScopeOptions } from '../options/scope-options.ts';
import { clientCommand, chooseTarget, type ClientOptions } from '../options/client-command.ts';
import { withExamples, withPrivateFiles } from '../options/command-options.ts';

interface ExportOptions extends ClientOptions, ScopeOptions {
  readonly replace?: boolean;
  readonly from?: string;
  readonly json?: boolean;
  readonly format: 'json' | 'resp';
}

export const exportCommand = withExamples(
  withScopeOptions(withPrivateFiles(clientCommand('export')))
    .description('write all keys and values as JSON Lines, to a new file or the standard output')
    .argument('[file]', 'the file to create; - or no file for the standard output')
    .addOption(
      new Option('--format <format>', 'JSON Lines, or Redis commands for redis-cli --pipe')
        .choices(['json', 'resp'])
        .default('json'),
    )
    .option(
      '--replace',
      'with --format resp: begin with commands that delete the keys of --db and --prefix in Redis, or else all its keys',
    )
    .option('--from <cursor>', 'resume an interrupted export, appending to the file')
    .option('--json', 'with a file: print the counts as one JSON object, for scripts')
    .action(exportAll),
  [
    ['export keys.jsonl', ''],
    ['export --prefix cart/ | gzip > carts.jsonl.gz', ''],
    ['export --format resp | redis-cli --pipe', 'into a Redis server'],
    [
      'export back.resp --format resp --replace --db 0:3',
      'database 3, to replace database 0 of a Redis server',
    ],
  ],
);

async function exportAll(name: string | undefined, options: ExportOptions): Promise<void> {
  const file = name === '-' ? undefined : name;
  if (file === undefined && options.json === true)
    throw new UsageFailure('--json requires a file, because the keys would go to the standard output too.');
  if (options.from !== undefined && !/^[0-9a-f]{16}$/i.test(options.from)) {
    throw new UsageFailure('--from must be the cursor that an interrupted export printed.');
  }
  if (options.replace === true && (file === undefined || options.format !== 'resp'))
    throw new UsageFailure(
      '--replace needs --format resp and a file, so that Redis is emptied only after the export has succeeded.',
    );
  await runLongTask((task) => runExport(task, file, options));
}

async function runExport(task: LongTask, file: string | undefined, options: ExportOptions): Promise<void> {
  const scope = KeyScope.parse(options);
  const address = await chooseTarget(options);
  using client = new RetryingClient(address);
  await client.announce('export', options);
  const { from } = options;
  await using output =
    file === undefined ? undefined : await ExportFile.open(file, { isResumed: from !== undefined });
  const respWriter = new CommandWriter({ isResumed: from !== undefined });
  const writeText = async (
    text: string | Uint8Array,
    { isWhole }: { readonly isWhole: boolean },
  ): Promise<void> => {
    await (output?.write(text, { isWhole }) ?? writeToStdout(text)).catch((error: unknown) => {
      throw new CommandFailure(`Cannot write to ${file ?? 'the standard output'}: ${describeCause(error)}`);
    });
  };
  let unfinishedCount = 0;
  const write = async (storedPart: ExportedPart): Promise<void> => {
    const part = { ...storedPart, key: scope.toServerStoredKey(storedPart.key) ?? storedPart.key };
    const text = options.format === 'resp' ? respWriter.encode(part) : formatLine(part);
    unfinishedCount += Number((part.firstIndex ?? 0) === 0) - Number(part.isLast);
    await writeText(text, { isWhole: unfinishedCount === 0 });
  };
  if (options.replace === true && from === undefined)
    await writeText(encodeEmptying(scope), { isWhole: true });
  let failedCount = 0;
  const onRefused = (key: Uint8Array, reason: string): void => {
    failedCount++;
    printDiagnostic(`${JSON.stringify(toPropertyName(key))}: ${reason}`);
  };
  const selects = (key: Uint8Array): boolean =>
    scope.toServerStoredKey(key) !== undefined && !startsWith(keyBytes(key), followerStatePrefix);
  const redisServer = { address, login: getCredentials() };
  const prefix = scope.commonStoredPrefix;
  const result = await exportKeys({ client, redisServer, task, prefix, selects, from, onRefused, write });
  // Stop silently if a downstream program such as `head` has closed the pipe.
  if (!isStdoutOpen()) return;
  const { keyCount, wasMigrating, next, failure } = result;
  await (next === undefined ? output?.finish() : output?.suspend());
  // After a failure, the node may not answer.
  const isPartial = result.isPartial && (failure !== undefined || !(await mayReadScope(client, scope)));
  if (options.json === true) {
    const report = {
      file: next === undefined ? file : output?.path,
      exported: keyCount,
      unreadable: failedCount,
      limited_by_permissions: isPartial,
      migrating: wasMigrating,
      resume_from: next ?? null,
    };
    printLine(JSON.stringify(report, undefined, 2));
  } else printDiagnostic(`${keyCount} keys exported`);
  if (next !== undefined && output !== undefined)
    printDiagnostic(`The unfinished export is in ${output.path}.`);
  if (isPartial)
    printDiagnostic('This user lacks permission to read some keys. Only the readable keys were exported.');
  if (wasMigrating) {
    printDiagnostic(
      'Keys were migrating into key groups during the export: some may be missing or duplicated. ' +
        'Export again once "mini-dynamo settings" no longer shows the migration.',
    );
  }
  throwIfUnfinished(result);
  if (options.replace === true && (isPartial || wasMigrating))
    throw new CommandFailure(
      'Keys may be missing from the export, and loading it would delete them in Redis.',
    );
  if (options.replace === true && from === undefined && keyCount + failedCount === 0)
    throw new CommandFailure(
      'The export has no keys, so loading it would only delete keys in Redis. Check --db and --prefix.',
    );
  if (failedCount > 0)
    throw new CommandFailure(`${failedCount} keys could not be read, and are not in the export.`);
}

function writeToStdout(data: string | Uint8Array): Promise<void> {
  const { stdout } = process;
  // A pipe fails with `ENOBUFS` once its queued strings exceed about 700 MB. Buffers have no such limit, and are not on the heap.
  const bytes = typeof data === 'string' ? Buffer.from(data) : data;
  return new Promise((resolve, reject) => {
    stdout.write(bytes, (error) => (error ? reject(stdout.errored ?? error) : resolve()));
  });
}
