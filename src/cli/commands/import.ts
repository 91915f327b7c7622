/**
 * `mini-dynamo import [file]`: imports keys from JSON Lines in the format of `export`, or from Redis data: a snapshot (`dump.rdb`), an
 * append-only file or folder, or commands as for `redis-cli --pipe`, in the Redis protocol or as text.
 */

import { createReadStream, fstatSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename } from 'node:path';

import { pluralize } from '../../core/text/pluralize.ts';
import { escapeControls } from '../../core/text/quote-text.ts';
import { getCredentials } from '../../program/api-client/credentials.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import { programLimits } from '../../program/program-limits.ts';
import { printDiagnostic, printLine } from '../../program/terminal.ts';
import {
  toImportEntries,
  importKeys,
  restrictEntries,
  type ImportEntry,
  type ImportResult,
} from '../../tools/import-keys.ts';
import { splitJsonEntries } from '../../tools/json-entries.ts';
import { throwIfUnfinished, runLongTask, type LongTask } from '../../tools/long-task.ts';
import { packedHeadBytes, refusePackedInput } from '../../tools/packed-formats.ts';
import { RetryingClient } from '../../tools/retrying-client.ts';
import { listAofFiles } from '../../tools/redis-migration/append-only-folder.ts';
import { detectCommandText, parseCommandText } from '../../tools/redis-migration/command-text.ts';
import { DeferredExpiries } from '../../tools/redis-migration/deferred-expiries.ts';
import { requireNoCollisions } from '../../tools/redis-migration/import-collisions.ts';
import { IncrementalReader } from '../../tools/redis-migration/incremental-reader.ts';
import { KeyScope, type ScopeOptions } from '../../tools/redis-migration/key-scope.ts';
import { readPlainCommands } from '../../tools/redis-migration/plain-commands.ts';
import { readRedisFile, isRedisFile } from '../../tools/redis-migration/redis-file.ts';
import { ReplayPlan, replayHeadBytes } from '../../tools/redis-migration/replay-plan.ts';
import {
  CommandSender,
  readRespCommands,
  type RedisEntry,
} from '../../tools/redis-migration/command-sender.ts';
import { SpooledSnapshot } from '../../tools/redis-migration/spooled-snapshot.ts';
import { formatCounts, totalCount } from '../../tools/version-writer.ts';
import { peek, gunzipIfNeeded, readLines, type Chunks } from '../../tools/line-reader.ts';
import { clientCommand, chooseTarget, type ClientOptions } from '../options/client-command.ts';
import { parseInteger, withExamples } from '../options/command-options.ts';
import { withScopeOptions } from '../options/scope-options.ts';

/** Maximum number of failed entries to print. */
const printedErrorsMax = 1_000;

interface ImportOptions extends ClientOptions, ScopeOptions {
  readonly overwrite?: boolean;
  readonly skip?: boolean;
  readonly plain?: boolean;
  readonly json?: boolean;
  readonly from?: number;
}

export const importCommand = withExamples(
  withScopeOptions(clientCommand('import'))
    .description(
      'import keys from JSON Lines (such as an export), Redis commands, or an RDB or AOF file; gzip is accepted',
    )
    .argument('[file]', 'the file to import; - or no file for the standard input')
    .option(
      '--overwrite',
      'also overwrite newer values in the cluster, and restore keys that were deleted after the export; let an RDB or AOF file replace existing keys',
    )
    .option(
      '--plain',
      'send a file of Redis commands as it is, including flushes, even if it looks like an AOF',
    )
    .option('--skip', 'exit 0 even if some keys could not be written')
    .option(
      '--from <number>',
      'resume an interrupted import at this entry',
      parseInteger(1, Number.MAX_SAFE_INTEGER),
    )
    .option('--json', 'print the counts as one JSON object, for scripts')
    .action((file: string | undefined, options: ImportOptions) =>
      runLongTask((task) => importFile(task, file === '-' ? undefined : file, options)),
    ),
  [
    ['import keys.jsonl', ''],
    ['import carts.jsonl.gz --addr 10.0.0.7:9001', ''],
    ['import /var/lib/redis/dump.rdb', 'all keys of a Redis server'],
    ['import dump.rdb --db 0:3', 'database 0 of a second server, into database 3'],
    ['import /var/lib/redis/appendonlydir', 'all keys of a Redis server, from its append-only files'],
  ],
);

async function importFile(task: LongTask, file: string | undefined, options: ImportOptions): Promise<void> {
  const { from = 1 } = options;
  const scope = KeyScope.parse(options);
  const { sizeBytes, isFolder, isPipe, readChunks } = await openInput(file);
  const address = await chooseTarget(options);
  using client = new RetryingClient(address);
  await client.announce('import', options);
  using sender = new CommandSender(
    { address, login: getCredentials() },
    { waitsForQuorum: options.skip !== true },
  );
  let bytesRead = 0;
  const startPass = async (): Promise<{ readonly head: Buffer; readonly all: Chunks }> => {
    bytesRead = 0;
    const source = async function* (): AsyncGenerator<Buffer> {
      for await (const chunk of readChunks()) {
        bytesRead += chunk.length;
        yield chunk;
      }
    };
    return await peek(await gunzipIfNeeded(source()), packedHeadBytes);
  };
  const firstPass = await startPass();
  refusePackedInput(firstPass.head);
  const head = firstPass.head.subarray(0, replayHeadBytes);
  const isRedisFormat = isRedisFile(head);
  const description = { name: basename(file ?? ''), isFolder, isPlain: options.plain === true };
  const plan = isRedisFormat ? new ReplayPlan(head, description) : undefined;
  await using spool = isPipe && plan?.isPlain === false ? await spoolInput(firstPass.all, task) : undefined;
  const readAgain = async (): Promise<Chunks> => spool?.chunks() ?? (await startPass()).all;
  const progress = (): number => spool?.fractionRead ?? (sizeBytes === 0 ? 0 : bytesRead / sizeBytes);
  const warnings = new Set<string>();
  let entries: AsyncIterable<ImportEntry>;
  if (plan !== undefined) {
    const expiries = new DeferredExpiries();
    const readForCheck = async function* (chunks?: Chunks): AsyncGenerator<RedisEntry> {
      for await (const entry of readRedisFile(chunks ?? (await readAgain()), { sender, expiries, scope })) {
        task.progress(progress(), () => `${entry.number} keys checked`);
        throwIfInterrupted(task);
        yield entry;
      }
    };
    const isStreamed = isPipe && spool === undefined;
    if (!isStreamed) {
      await plan.scan(readForCheck(spool?.chunks() ?? firstPass.all));
      // A resumed import would find its own keys in the cluster.
      if (from === 1) await plan.verify(readForCheck, sender);
      if (plan.isFromRedis && options.from === undefined && options.overwrite !== true)
        await requireNoCollisions(() => plan.select(readForCheck()), sender);
      if (plan.hasFlushes)
        warnings.add('The flushes in the file were not sent. The entries that they delete were skipped.');
    }
    if (plan.isPlain) requireWholeScope(scope);
    const allChunks = isStreamed ? firstPass.all : await readAgain();
    const onWarning = (message: string): void => void warnings.add(message);
    entries = plan.isPlain
      ? readPlainCommands(readRespCommands(new IncrementalReader(allChunks)), sender)
      : plan.select(readRedisFile(allChunks, { sender, expiries, scope, onWarning }));
  } else {
    entries = readTextEntries(firstPass.all, sender, { ...description, file, scope });
  }
  const errors: string[] = [];
  const result = await importKeys({
    client,
    task,
    from,
    overwrite: options.overwrite === true,
    skipErrors: options.skip === true,
    isRedisFormat,
    entries,
    progress,
    onError: (name, reason) => void (errors.length < printedErrorsMax && errors.push(`${name}: ${reason}`)),
  });
  const { counts } = result;
  printLine(options.json === true ? formatJson(result) : formatCounts(counts));
  for (const message of [...warnings, ...errors]) printDiagnostic(escapeControls(message));
  if (counts.refused > errors.length) printDiagnostic(`… and ${counts.refused - errors.length} others`);
  throwIfUnfinished(result);
  if (!scope.isWhole && from === 1 && totalCount(counts) === 0)
    throw new CommandFailure('The input has no key in the scope. Check --db and --prefix.');
  // An incremental AOF is empty if the server has had no writes since its last AOF rewrite.
  const mayBeEmpty = isRedisFormat || from > 1 || file?.endsWith('.incr.aof') === true;
  // Empty input causes a warning, not an error, since exporting an empty cluster produces an empty file.
  if (!mayBeEmpty && totalCount(counts) === 0) printDiagnostic('The input is empty.');
  if (counts.refused === 0) return;
  const text = `${pluralize(counts.refused, 'entry was', 'entries were')} not imported.`;
  if (options.skip !== true) throw new CommandFailure(text);
  printDiagnostic(text);
}

function formatJson({ counts, next }: ImportResult): string {
  const { deleted, ...others } = counts;
  return JSON.stringify({ ...others, deleted_later: deleted, resume_from: next ?? null }, undefined, 2);
}

/** Yields the entries of a text file, which holds JSON or Redis commands. */
async function* readTextEntries(
  input: Chunks,
  sender: CommandSender,
  options: { readonly isPlain: boolean; readonly file: string | undefined; readonly scope: KeyScope },
): AsyncGenerator<ImportEntry> {
  const bytesMax = programLimits.importLineBytesMax;
  const { isCommandText, lines } = await detectCommandText(
    readLines(input, bytesMax, options.file === '-' ? undefined : options.file),
    options,
  );
  if (isCommandText) requireWholeScope(options.scope);
  yield* isCommandText
    ? readPlainCommands(parseCommandText(lines), sender)
    : restrictEntries(toImportEntries(splitJsonEntries(lines, bytesMax)), options.scope);
}

function requireWholeScope({ isWhole }: KeyScope): void {
  if (!isWhole)
    throw new UsageFailure(
      'A plain file of commands is sent as it is. --db and --prefix need JSON Lines, an RDB snapshot or an AOF.',
    );
}

/** Copies piped input to a temporary file, so that it can be read several times. */
async function spoolInput(input: Chunks, task: LongTask): Promise<SpooledSnapshot> {
  const chunks = async function* (): AsyncGenerator<Buffer> {
    for await (const chunk of input) {
      throwIfInterrupted(task);
      yield chunk;
    }
  };
  return await SpooledSnapshot.receive({ chunks: chunks() }, { folder: tmpdir(), task });
}

function throwIfInterrupted({ isInterrupted }: LongTask): void {
  if (isInterrupted) throw new CommandFailure('Interrupted. Nothing was written.');
}

interface Input {
  /** The input size in bytes; 0 if unknown. */
  readonly sizeBytes: number;
  readonly isFolder: boolean;
  /** Whether the input can be read only once. */
  readonly isPipe: boolean;
  /** Reads the input. Each call restarts from the beginning, except for a pipe. */
  readonly readChunks: () => Chunks;
}

async function openInput(file: string | undefined): Promise<Input> {
  if (file === undefined) {
    if (process.stdin.isTTY)
      throw new UsageFailure('Specify a file to import, or pipe data to the standard input.');
    if (fstatSync(process.stdin.fd).isDirectory()) throw new UsageFailure('The standard input is a folder.');
    return { sizeBytes: 0, isFolder: false, isPipe: true, readChunks: () => process.stdin };
  }
  const isFolder = (await stat(file)).isDirectory();
  const paths = isFolder ? await listAofFiles(file) : [file];
  const stats = await Promise.all(paths.map((path) => stat(path)));
  return {
    sizeBytes: stats.reduce((sum, { size }) => sum + size, 0),
    isFolder,
    isPipe: stats.some((each) => !each.isFile()),
    async *readChunks() {
      for (const path of paths) yield* createReadStream(path, { highWaterMark: 1024 * 1024 });
    },
  };
}
