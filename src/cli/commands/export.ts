/** `mini-dynamo export [file]`: writes all keys and their values, by default as one line of JSON per key. */

import { open, stat, truncate } from 'node:fs/promises';
import { finished } from 'node:stream/promises';
import type { Writable } from 'node:stream';

import { Option } from 'commander';

import { errnoOf } from '../../platform/disk/disk-error.ts';
import { toPropertyName } from '../../frontends/values/json-key.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import { describeCause } from '../../program/system-error.ts';
import { isStdoutOpen, printDiagnostic } from '../../program/terminal.ts';
import { exportKeys } from '../../tools/export-keys.ts';
import type { ExportedPart } from '../../tools/expired-field-filter.ts';
import { formatLine } from '../../tools/json-line.ts';
import { throwIfUnfinished, runLongTask, type LongTask } from '../../tools/long-task.ts';
import { RetryingClient } from '../../tools/retrying-client.ts';
import { CommandWriter } from '../../tools/redis-migration/command-writer.ts';
import { clientCommand, chooseTarget, type ClientOptions } from '../options/client-command.ts';
import { withExamples, withPrivateFiles } from '../options/command-options.ts';

interface ExportOptions extends ClientOptions {
  readonly prefix: string;
  readonly from?: string;
  readonly format: 'json' | 'resp';
}

export const exportCommand = withExamples(
  withPrivateFiles(clientCommand('export'))
    .description('write all keys and values as JSON Lines, to a new file or the standard output')
    .argument('[file]', 'the file to create (default: the standard output)')
    .option('--prefix <text>', 'only keys with this prefix', '')
    .addOption(
      new Option('--format <format>', 'JSON Lines, or Redis commands for redis-cli --pipe')
        .choices(['json', 'resp'])
        .default('json'),
    )
    .option('--from <cursor>', 'resume an interrupted export, appending to the file')
    .action(exportAll),
  [
    ['export keys.jsonl', ''],
    ['export --prefix cart/ | gzip > carts.jsonl.gz', ''],
    ['export --format resp | redis-cli --pipe', 'into a Redis server'],
  ],
);

async function exportAll(file: string | undefined, options: ExportOptions): Promise<void> {
  if (options.from !== undefined && !/^[0-9a-f]{16}$/i.test(options.from)) {
    throw new UsageFailure('--from must be the cursor that an interrupted export printed.');
  }
  await runLongTask((task) => runExport(task, file, options));
}

async function runExport(task: LongTask, file: string | undefined, options: ExportOptions): Promise<void> {
  using client = new RetryingClient(await chooseTarget(options));
  const { prefix, from } = options;
  const output = file === undefined ? process.stdout : await openOutput(file, from !== undefined);
  let writtenBytes = file === undefined ? 0 : (await stat(file)).size;
  const respWriter = new CommandWriter();
  const write = (part: ExportedPart): Promise<void> => {
    const text = options.format === 'resp' ? respWriter.encode(part) : formatLine(part);
    return new Promise((resolve, reject) => {
      output.write(text, (error) => {
        if (error) {
          const reason = describeCause(output.errored ?? error);
          return reject(new CommandFailure(`Cannot write to ${file ?? 'the standard output'}: ${reason}`));
        }
        writtenBytes += Buffer.byteLength(text);
        resolve();
      });
    });
  };
  let failedCount = 0;
  const onRefused = (key: Uint8Array, reason: string): void => {
    failedCount++;
    printDiagnostic(`${JSON.stringify(toPropertyName(key))}: ${reason}`);
  };
  const result = await exportKeys({ client, task, prefix, from, onRefused, write });
  // Stop silently if a downstream program such as `head` has closed the pipe.
  if (!isStdoutOpen()) return;
  const { keyCount, isPartial, wasMigrating } = result;
  if (file !== undefined && output.errored === null) {
    output.end();
    await finished(output);
  } else if (file !== undefined) {
    // A full disk may have left a partial line. Remove it, since a resumed export would append its first line to that fragment.
    await truncate(file, writtenBytes);
  }
  printDiagnostic(`${keyCount} keys exported`);
  if (isPartial)
    printDiagnostic('This user lacks permission to read some keys. Only the readable keys were exported.');
  if (wasMigrating) {
    printDiagnostic(
      'Keys were migrating into key groups during the export: some may be missing or duplicated. ' +
        'Export again once "mini-dynamo settings" no longer shows the migration.',
    );
  }
  throwIfUnfinished(result);
  if (failedCount > 0)
    throw new CommandFailure(`${failedCount} keys could not be read, and are not in the export.`);
}

/** Creates a new file or, if `append`, opens the file for appending. Never overwrites existing data. */
async function openOutput(file: string, append: boolean): Promise<Writable> {
  try {
    const output = (await open(file, append ? 'a' : 'wx')).createWriteStream({ flush: true });
    // Errors are reported through the callback of the failed write.
    return output.on('error', () => undefined);
  } catch (error) {
    if (errnoOf(error) !== 'EEXIST') throw error;
    throw new CommandFailure(`${file} already exists. Choose a different file name.`, { cause: error });
  }
}
