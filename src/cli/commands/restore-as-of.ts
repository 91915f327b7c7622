/** `mini-dynamo restore --as-of <time>`: sets some keys of a running cluster back to what they were, from the nodes' histories. */

import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import { formatDuration } from '../../core/text/format-duration.ts';
import { escapeControls } from '../../core/text/quote-text.ts';
import { HostResolver } from '../../platform/network/host-resolver.ts';
import { SystemClock } from '../../platform/system-clock.ts';
import { silentObserver } from '../../ports/observer.ts';
import { callRoute } from '../../program/api-client/typed-request.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { printDiagnostic, printLine } from '../../program/terminal.ts';
import { chooseWitnesses, type NodeHistory } from '../../tools/backup/as-of/choose-witnesses.ts';
import { formatInstant, parseInstant, toLocalTime } from '../../tools/backup/as-of/parse-instant.ts';
import type { PastScope } from '../../tools/backup/as-of/past-scope.ts';
import { ScopeRecovery } from '../../tools/backup/as-of/recover-scope.ts';
import { RecoveryReport } from '../../tools/backup/as-of/recovery-report.ts';
import { listScope } from '../../tools/backup/as-of/scope-survey.ts';
import { openBackup } from '../../tools/backup/backup-folders.ts';
import { readManifest, type BackupManifest } from '../../tools/backup/backup-manifest.ts';
import { CopyFailure } from '../../tools/backup/copy-failure.ts';
import { takeBackup } from '../../tools/backup/take-backup.ts';
import type { LongTask } from '../../tools/long-task.ts';
import type { ScopeOptions } from '../../tools/redis-migration/key-scope.ts';
import { RetryingClient } from '../../tools/retrying-client.ts';
import { planBackup, waitMinutesMax, type BackupPlan } from '../options/backup-plan.ts';
import { chooseTarget, type ClientOptions } from '../options/client-command.ts';

export interface AsOfOptions extends ClientOptions, ScopeOptions {
  readonly asOf: string;
  readonly dryRun?: boolean;
  readonly json?: boolean;
}

const progressMs = 1_000;
/** The writes begin this long after the start, so that even a node with a slow clock dates them later. */
const skewMsMax = 1_000;

interface RecoveryResult {
  readonly asOfMs: number;
  readonly report: RecoveryReport;
  /** True if the report is only a plan: after `--dry-run`, or because clients are writing. */
  readonly isDryRun: boolean;
  /** What ended the recovery early, possibly after some writes. */
  readonly failure?: CommandFailure;
}

export async function restoreAsOf(task: LongTask, scope: PastScope, options: AsOfOptions): Promise<void> {
  const { asOfMs, report, isDryRun, failure } = await recoverAsOf(task, scope, options, printDiagnostic);
  const { tallies, refused, leftCount } = report;
  const fields = {
    dry_run: isDryRun,
    as_of: new Date(asOfMs).toISOString(),
    ...tallies,
    refused: refused.count,
  };
  printLine(options.json === true ? JSON.stringify(fields, undefined, 2) : report.format({ isDryRun }));
  refused.lines.forEach(printDiagnostic);
  const repeat = `repeat this command with --as-of ${formatInstant(asOfMs)}`;
  if (failure !== undefined)
    throw new CommandFailure(
      `${failure.message}\nThe keys may be restored only in part. Keep their writers stopped, and ${repeat}\n` +
        'To undo both runs later, use the instant that the first one has printed for that.',
    );
  if (tallies.written.count > 0)
    throw new CommandFailure(`Clients are writing to these keys. Stop them, and ${repeat}`);
  if (leftCount > 0) throw new CommandFailure(`${leftCount} of the keys cannot be restored.`);
}

/** Throws `CommandFailure` only before it has written anything. `inform` gets the lines for the operator. */
export async function recoverAsOf(
  task: LongTask,
  scope: PastScope,
  options: AsOfOptions,
  inform: (line: string) => void,
): Promise<RecoveryResult> {
  const resolver = new HostResolver({ clock: new SystemClock(), observer: silentObserver });
  const plan = await planBackup({ ...options, all: true }, { skippedIds: [], resolver });
  const pages = await Promise.all(
    plan.nodes.map(async (node) => ({ node, ...(await callRoute(node, 'GET /debug/persist')) })),
  );
  const histories = pages.map(({ node, history }) => ({ node, startMs: history?.start_ms ?? undefined }));
  const startedMs = Math.max(...pages.map(({ history }) => history?.now_ms ?? Date.now()));
  const skewHasPassed = sleep(skewMsMax);
  const asOfMs = parseInstant(options.asOf, toLocalTime(startedMs));
  inform(`As of ${formatInstant(asOfMs)}, which was ${formatDuration(startedMs - asOfMs)} ago.`);
  const witnesses = chooseWitnesses(histories, { asOfMs, canSpare: plan.canSpare });

  using client = new RetryingClient(await chooseTarget(options));
  await client.announce('restore', options);
  const initialKeys = await listScope({ client, task, scope });
  await using folder = await mkdtempDisposable(join(tmpdir(), 'mini-dynamo-as-of-'));
  const past = { as_of_ms: asOfMs, prefixes: scope.prefixes };
  const { nodes, record } = await copyPast(folder.path, { plan, witnesses, past, task });
  const nodeIds = nodes.map(({ id }) => id);
  await using records = await openBackup(folder.path, nodeIds, record);
  const cachePrefixes = pages.flatMap(({ caches }) => caches.map(({ prefix }) => prefix));
  const recovery = new ScopeRecovery({
    client,
    task,
    records,
    scope,
    record,
    startedMs,
    initialKeys,
    cachePrefixes,
  });

  const planned = await recovery.plan();
  const unmatched = scope.listUnmatched();
  if (unmatched.length > 0) {
    const notice = escapeControls(
      `No key matches ${unmatched.slice(0, 5).join(', ')}, neither at that time nor now.`,
    );
    // An interrupted run may have deleted all keys of one option.
    if (planned.keyCount + planned.refused.count === 0) throw new CommandFailure(notice);
    inform(notice);
  }
  if (options.dryRun === true || planned.tallies.written.count > 0)
    return { asOfMs, report: planned, isDryRun: true };
  await skewHasPassed;
  inform(
    `To undo this recovery, ${scope.versionsOf === undefined ? '' : 'list the keys with their new versions, and '}use --as-of ${formatInstant(startedMs)}`,
  );
  const report = new RecoveryReport();
  try {
    await recovery.apply(report);
    if (report.tallies.written.count + report.refused.count === 0) await recovery.verify(report);
    return { asOfMs, report, isDryRun: false };
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error;
    return { asOfMs, report, isDryRun: false, failure: error };
  }
}

/** Has each witness copy the scope as it was, and collects the copies. Leaves out a node that fails, as long as the others are enough. */
async function copyPast(
  folder: string,
  options: {
    readonly plan: BackupPlan;
    readonly witnesses: readonly NodeHistory[];
    readonly past: Parameters<typeof takeBackup>[0]['past'];
    readonly task: LongTask;
  },
): Promise<BackupManifest> {
  const { plan, past, task } = options;
  const startMs = performance.now();
  const describe = (): string =>
    `the nodes are reading their logs, ${formatDuration(performance.now() - startMs)} so far`;
  using timers = new DisposableStack();
  timers.use(setInterval(() => task.show(describe), progressMs));
  for (let nodes = options.witnesses.map(({ node }) => node); ;) {
    try {
      await takeBackup({
        folder,
        nodes,
        past,
        isInterrupted: () => task.isInterrupted,
        writeQuorum: plan.writeQuorum,
        mustBeComplete: true,
        waitUntilMs: startMs + waitMinutesMax * 60_000,
        onWait: (reason) => printDiagnostic(`${reason} Waiting for up to ${waitMinutesMax} minutes.`),
        onNode: () => undefined,
      });
      return await readManifest(folder);
    } catch (error) {
      if (!(error instanceof CopyFailure)) throw error;
      const remaining = nodes.filter(({ name }) => !error.faults.has(name));
      const leftOut = plan.nodes.filter((node) => !remaining.includes(node)).map(({ name }) => name);
      if (remaining.length === nodes.length || !plan.canSpare(leftOut))
        throw new CommandFailure(`${error.message}\nNothing was written.`, { cause: error });
      printDiagnostic(`${error.message}\nStarting again without ${leftOut.join(' and ')}.`);
      nodes = remaining;
    }
  }
}
